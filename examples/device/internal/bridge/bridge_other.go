//go:build !js

package bridge

// Call does nothing outside a browser.
func Call(name string, args ...any) {}

// Export does nothing outside a browser.
func Export(name string, arity int, f func(args []string) error) {}
