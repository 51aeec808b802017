package engine_test

import (
	"context"
	"fmt"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// scriptSpace is the only space in a script.
const scriptSpace = "s"

// scriptHost connects a model to the engine of a process.
type scriptHost struct {
	noHost
	process *process
}

func (h scriptHost) Self() clock.Replica { return h.process.engine.Self() }

func (h scriptHost) Next() clock.Version { return h.process.engine.LastVersion() + 1 }

func (h scriptHost) Write(_ context.Context, _ bool, f func(*model.Tx) error) error {
	p := h.process
	var tx model.Tx
	p.engine.HostRules().Begin(&tx)
	if err := f(&tx); err != nil {
		return err
	}
	_, err := p.engine.Write(p.script.now, scriptSpace, tx.Drafts())
	p.lastWrite = clock.Dot{Replica: p.engine.Self(), Version: p.engine.LastVersion()}
	return err
}

// attach attaches a new model to the engine.
func (p *process) attach() error {
	var m interface {
		model.Model
		Bind(model.Host) error
	}
	switch p.modelType {
	case "none":
		return nil
	case "map":
		m = new(model.Map[[]byte])
	case "register":
		m = new(model.Register[string])
	case "counter":
		m = new(model.Counter)
	default:
		return fmt.Errorf("unknown model %q", p.modelType)
	}
	if err := m.Bind(scriptHost{process: p}); err != nil {
		return err
	}
	p.model = m
	return p.engine.Attach(scriptSpace, m)
}

// write calls a method of the model. The argument is KEY or KEY=VALUE.
func (p *process) write(method, arg string) error {
	ctx := p.script.t.Context()
	key, value, _ := strings.Cut(arg, "=")
	switch p.modelType + "." + method {
	case "map.set":
		return p.model.(*model.Map[[]byte]).Set(ctx, key, []byte(value))
	case "map.delete":
		return p.model.(*model.Map[[]byte]).Delete(ctx, key)
	case "register.set":
		return p.model.(*model.Register[string]).Set(ctx, key, value)
	case "counter.add":
		return p.model.(*model.Counter).Add(ctx, key, int64(p.script.number(value)))
	case "counter.reset":
		return p.model.(*model.Counter).Reset(ctx, key)
	case "counter.delete":
		return p.model.(*model.Counter).Delete(ctx, key)
	}
	return fmt.Errorf("model %q has no command %q", p.modelType, method)
}

// read returns what a reader of the model sees, as KEY=VALUE. A register lists each of a key's concurrent values.
func (p *process) read() (pairs []string) {
	switch m := p.model.(type) {
	case *model.Map[[]byte]:
		for key, value := range m.All() {
			pairs = append(pairs, key+"="+strings.ToValidUTF8(string(value), "garbage"))
		}
	case *model.Register[string]:
		for key, siblings := range m.All() {
			for _, sibling := range siblings {
				pairs = append(pairs, key+"="+sibling.Value)
			}
		}
	case *model.Counter:
		for key, value := range m.All() {
			pairs = append(pairs, fmt.Sprintf("%s=%d", key, value))
		}
	}
	return pairs
}

func (p *process) retained() []*model.Update {
	count, _ := p.engine.RetainedSize()
	return p.engine.RetainedAfter(clock.Dot{}, count)
}

// find returns a retained update of a key.
func (p *process) find(key string) *model.Update {
	for _, u := range p.retained() {
		if string(u.Key) == key {
			return u
		}
	}
	p.script.t.Fatalf("%s: %s retains no update of %q", p.script.pos, p.label, key)
	return nil
}
