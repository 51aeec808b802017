package bridge

import "syscall/js"

// Call calls a function of the page. It converts the arguments with [js.ValueOf].
func Call(name string, args ...any) { js.Global().Get("device").Call(name, args...) }

// Export gives the page a function that takes arity strings, and returns a promise of f's result.
// Missing arguments are empty.
func Export(name string, arity int, f func(args []string) error) {
	exported := js.FuncOf(func(_ js.Value, values []js.Value) any {
		args := make([]string, arity)
		for i := range min(arity, len(values)) {
			args[i] = values[i].String()
		}
		return promise(func() error { return f(args) })
	})
	js.Global().Get("device").Set(name, exported)
}

// promise runs f in a goroutine, because a call from JavaScript that blocks would freeze the page.
func promise(f func() error) js.Value {
	result := js.Global().Get("Promise").Call("withResolvers")
	go func() {
		if err := f(); err != nil {
			result.Call("reject", js.Global().Get("Error").New(err.Error()))
			return
		}
		result.Call("resolve")
	}()
	return result.Get("promise")
}
