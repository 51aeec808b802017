package value

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// mixedPlanner makes the plans of a mixedDecoder, and remembers them by type. A part gets opGeneral
// if directReader cannot read it, or if the program may have registered a decoder for it.
//
// Planning must wait for the first read. It makes the msgpack package choose its decoders, after
// which that package ignores registrations.
type mixedPlanner map[reflect.Type]*plan

// plan returns the plan for t, whose shape is s.
func (m mixedPlanner) plan(t reflect.Type, s *shape) *plan {
	if p := m[t]; p != nil {
		return p
	}

	// A recursive type finds this plan where it contains itself.
	m[t] = &plan{op: opGeneral, typ: t, shape: s, size: t.Size(), mixed: true}

	p := m.directPlan(t, s)
	if p == nil || p.height >= maxPlanDepth {
		return m[t]
	}
	if !p.hasSample() || (p.agreesOnSample() && !seemsRegistered(p)) {
		m[t] = p
	}
	return m[t]
}

// directPlan returns a plan for t other than opGeneral, or nil if there is none.
func (m mixedPlanner) directPlan(t reflect.Type, s *shape) *plan {
	p := &plan{typ: t, shape: s, size: t.Size()}
	switch k := t.Kind(); {
	case t == timeType, t == reflect.TypeFor[time.Duration]():
		return newPlan(t, s, nil)
	case t == reflect.TypeFor[any]():
		p.op = opAny
		p.mixed = true
		return p
	case k != reflect.Pointer && s.kind == reflect.Invalid:
		return unmarshalerPlan(p)
	case k == reflect.Struct:
		return m.structPlan(p)
	case t.PkgPath() != "": // a sample would miss a decoder that changes only some values
		return nil
	case k == reflect.Pointer, s.elem != nil && !s.isBytes():
		return m.containerPlan(p)
	case s.has.irregular:
		return nil
	}
	return newPlan(t, s, nil)
}

// part returns the plan for a part of parent, and records its properties in parent.
func (m mixedPlanner) part(parent *plan, t reflect.Type, s *shape) *plan {
	p := *m.plan(t, s)
	p.walked = parent.shape.has.walked
	parent.mixed = parent.mixed || p.mixed
	parent.height = max(parent.height, p.height+1)
	return &p
}

// structPlan completes the plan for a struct, or returns nil.
func (m mixedPlanner) structPlan(p *plan) *plan {
	s := p.shape
	shadows := slices.ContainsFunc(s.fields, func(f *shapeField) bool { return f.shadows })
	if s.asArray || s.invalid || s.layout.clashes || shadows || !isOrdinaryStruct(p.typ) {
		return nil
	}

	p.op = opStruct
	for _, f := range s.fields {
		p.addField(f, m.part(p, f.typ, f.shape))
	}
	return p
}

// containerPlan completes the plan for a pointer, array, slice, or map. It returns nil if the
// keys or elements have no sample, because a decoder for the container would then go unnoticed.
func (m mixedPlanner) containerPlan(p *plan) *plan {
	t, s := p.typ, p.shape
	p.op = containerOp(t)
	if t.Kind() == reflect.Map {
		p.key = m.part(p, t.Key(), s.key)
		if !s.hasSimpleKeys() || !p.key.hasSample() {
			return nil
		}
	}

	if p.op != opPointer { // a pointer has the shape of its element
		s = s.elem
	}
	p.elem = m.part(p, t.Elem(), s)
	if !p.elem.hasSample() {
		return nil
	}
	return p
}

// unmarshalerPlan completes the plan for a type that the msgpack package reads by calling
// UnmarshalBinary or UnmarshalText. It returns nil for any other type.
func unmarshalerPlan(p *plan) *plan {
	if p.shape.has.walked {
		return nil
	}

	// Only the package's own decoder for pointer methods gives this error.
	zero := reflect.Zero(p.typ)
	if probe(nil, zero) != fmt.Sprintf("msgpack: Decode(nonaddressable %T)", zero.Interface()) {
		return nil
	}

	p.mixed = true
	p.op = opText
	if implementsAny(p.typ, bytesDecoders[:1]) {
		p.op = opBinary
	}
	return p
}

// isOrdinaryStruct reports whether the msgpack package reads each field of t independently, and
// into a fixed offset.
func isOrdinaryStruct(t reflect.Type) bool {
	for f := range t.Fields() {
		switch tag := tagOf(f); {
		case tag.unusual:
			return false
		case !f.Anonymous || tag.name == "-":
		case isEmbedded(f, tag):
			if f.Type.Kind() == reflect.Pointer || !isOrdinaryStruct(f.Type) {
				return false
			}
		case !f.IsExported():
			return false
		}
	}
	return hasBuiltinDecoder(t)
}

// hasBuiltinDecoder reports whether the struct t is known to have no registered decoder. The msgpack
// package inlines only such a struct where it is embedded, and then ignores the field's alias.
func hasBuiltinDecoder(t reflect.Type) bool {
	defer recoverAsError(new(error)) // StructOf cannot embed every type

	const alias = "aliasToFindRegistrations"
	outer := reflect.StructOf([]reflect.StructField{{
		Name: "EmbeddedToFindRegistrations", Type: t, Anonymous: true,
		Tag: `msgpack:",alias:` + alias + `"`,
	}})
	b := append([]byte{msgpcode.FixedMapLow + 1}, encodeName(alias)...)
	return probe(b, reflect.New(outer).Elem()) == fmt.Sprintf("msgpack: unknown field %q", alias)
}

// probe returns the text of the msgpack package's error for decoding b into v, or "" if it panics.
func probe(b []byte, v reflect.Value) string {
	defer recoverAsError(new(error))

	dec := msgpack.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields(true)
	return fmt.Sprint(dec.DecodeValue(v))
}
