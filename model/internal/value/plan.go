package value

import (
	"math"
	"reflect"
	"slices"
	"time"
)

// A plan says how the fast paths read and write a type. The package comment describes its three
// kinds: direct, mixed, and verifying.
type plan struct {
	op     op
	typ    reflect.Type
	shape  *shape
	key    *plan // key of a map
	elem   *plan // element of a map, slice, array, or pointer
	fields []planField

	zeroSize int // length of the zero value's encoding; set at the root of a direct plan

	// Not set in a direct plan.
	delegated  bool // the general decoder reads this part, so op only describes its samples
	configures bool // the program's code gets the msgpack.Decoder, and may set its options
	walked     bool // the general decoder walks the parent, and does not leave it to msgpack
	height     int  // number of levels of plans inside this one
}

type planField struct {
	name      string // in msgpack, with its header
	index     []int
	plan      *plan
	omitEmpty bool
}

// of returns this field of the struct v.
func (f *planField) of(v reflect.Value) reflect.Value {
	for _, i := range f.index {
		v = v.Field(i)
	}
	return v
}

// op is the way in which a value is stored.
type op uint8

const (
	opUnknown op = iota
	opAny
	opBool
	opInt
	opUint
	opFloat32
	opFloat64
	opString
	opTime
	opStruct
	opArray
	opByteArray
	// The rest can be nil.
	opBytes
	opStrings
	opSlice
	opStringMap
	opMap
	opPointer
)

// maxPlanDepth keeps the values that a plan reads well within maxDepth.
const maxPlanDepth = 16

// opOf returns the op for t, whose shape is s. It is opUnknown for a declared type other than a
// struct or a duration, because a program may have registered a codec for it, which cannot be
// detected reliably.
func opOf(t reflect.Type, s *shape) op {
	switch t {
	case timeType:
		return opTime
	case reflect.TypeFor[time.Duration]():
		return opInt
	case reflect.TypeFor[any]():
		return opAny
	case reflect.TypeFor[[]string]():
		return opStrings
	case reflect.TypeFor[map[string]string]():
		return opStringMap
	}

	switch k := t.Kind(); {
	case k == reflect.Struct && s.kind == reflect.Struct:
		return opStruct
	case t.PkgPath() != "":
		return opUnknown
	case k == reflect.Pointer:
		return opPointer
	case k == reflect.Bool:
		return opBool
	case k >= reflect.Int && k <= reflect.Int64:
		return opInt
	case k >= reflect.Uint && k <= reflect.Uint64:
		return opUint
	case k == reflect.Float32:
		return opFloat32
	case k == reflect.Float64:
		return opFloat64
	case k == reflect.String:
		return opString
	case k == reflect.Array && s.isBytes():
		return opByteArray
	case k == reflect.Array:
		return opArray
	case s.isBytes():
		return opBytes
	case k == reflect.Slice:
		return opSlice
	case k == reflect.Map && s.hasSimpleKeys():
		return opMap
	}
	return opUnknown
}

// addParts sets the plans of the fields, keys, and elements of p to the results of planOf.
func (p *plan) addParts(planOf func(reflect.Type, *shape) *plan) {
	switch p.op {
	case opStruct:
		for _, f := range p.shape.fields {
			name, _ := appendString(nil, f.stored, math.MaxInt)
			p.fields = append(p.fields, planField{string(name), f.index, planOf(f.typ, f.shape), f.omitEmpty})
		}
	case opPointer: // a pointer has the shape of its element
		p.elem = planOf(p.typ.Elem(), p.shape)
	case opArray, opStrings, opSlice:
		p.elem = planOf(p.typ.Elem(), p.shape.elem)
	case opStringMap, opMap:
		p.key = planOf(p.typ.Key(), p.shape.key)
		p.elem = planOf(p.typ.Elem(), p.shape.elem)
	}
}

// newDirectPlan returns the direct plan for t, whose shape is s, or nil if it has none.
//
// Don't change these conditions. A direct plan skips any registered codec that the sample does not
// reveal, and stored values don't record whether the codec ran, so they would be misread.
func newDirectPlan(t reflect.Type, s *shape) *plan {
	if !s.isPlain() {
		return nil
	}
	p := directPart(t, s, nil)
	if p == nil || !p.agreesWithPackage() {
		return nil
	}

	zero, _ := p.append(nil, reflect.New(t).Elem(), maxSize)
	p.zeroSize = len(zero)
	return p
}

// directPart returns a part of a direct plan, or nil. path lists the types that enclose t.
func directPart(t reflect.Type, s *shape, path []reflect.Type) *plan {
	p := &plan{op: opOf(t, s), typ: t, shape: s}
	if p.op == opUnknown || len(path) == maxPlanDepth || slices.Contains(path, t) {
		return nil
	}
	if p.op == opStruct && t.PkgPath() != "" && !isUnregistered(t) {
		return nil
	}

	complete := true
	p.addParts(func(in reflect.Type, s *shape) (part *plan) {
		if complete {
			part = directPart(in, s, append(path, t))
			complete = part != nil
		}
		return part
	})
	if !complete {
		return nil
	}
	return p
}

// newMixedPlan returns the mixed plan for t, whose shape is s, or nil if it would not help.
func newMixedPlan(t reflect.Type, s *shape) *plan {
	if s.has.recursive {
		return nil
	}
	return mixedPlanner{}.root(t, s)
}

// newVerifyingPlan returns the verifying plan for t, whose shape is s. It returns nil if the values
// of t need no check, or must be checked as a whole.
func newVerifyingPlan(t reflect.Type, s *shape) *plan {
	if !s.has.irregular || s.has.entangled || s.has.walked {
		return nil
	}
	if isGeneric(reflect.Zero(t).Interface()) { // sortAndVerify has a shortcut for these
		return nil
	}
	return mixedPlanner{verifying: true}.root(t, s)
}

// mixedPlanner makes the parts of a mixed or verifying plan, and remembers them by type.
type mixedPlanner struct {
	known map[reflect.Type]*plan

	// verifying makes the planner also use samples to rule out registered decoders for scalars,
	// arrays, and containers of type any. A plan for reading must not do that, because it would
	// skip the decoders that the samples don't reveal.
	verifying bool
}

// root returns the plan for a whole value, or nil if it would delegate all of it.
func (m mixedPlanner) root(t reflect.Type, s *shape) *plan {
	m.known = make(map[reflect.Type]*plan)
	p := m.plan(t, s)
	if p.delegated {
		return nil
	}
	return p
}

func (m mixedPlanner) plan(t reflect.Type, s *shape) *plan {
	if p := m.known[t]; p != nil {
		return p
	}

	// Record the fallback first, because a recursive type uses it for its nested occurrences.
	isRegistered := s.kind == reflect.Struct && !s.layout.clashes && !isUnregistered(s.typ)
	unknown := &plan{typ: t, shape: s, delegated: true, configures: s.has.configures || isRegistered}
	m.known[t] = unknown

	p := &plan{op: opOf(t, s), typ: t, shape: s}
	if p.op == opUnknown || (p.op == opStruct && !isOrdinaryStruct(s)) {
		return unknown
	}

	// The msgpack package writes the strings and booleans in these without any registered encoder.
	hasBareParts := p.op == opStrings || p.op == opStringMap || (p.op == opMap && s.boolMap)
	p.addParts(func(t reflect.Type, s *shape) *plan {
		part := *m.plan(t, s)
		part.delegated = part.delegated && !hasBareParts
		part.walked = p.shape.has.walked
		unknown.configures = unknown.configures || part.configures
		p.height = max(p.height, part.height+1)
		return &part
	})
	p.configures = unknown.configures
	samplesAny := m.verifying && p.elem != nil && p.elem.op == opAny
	if p.height >= maxPlanDepth || p.key.lacksSample() || (p.elem.lacksSample() && !samplesAny) {
		return unknown
	}

	switch p.op {
	case opAny, opStruct:
	case opPointer, opSlice, opStrings, opMap, opStringMap:
		if samplesAny { // the built-in decoders cannot fill these in place
			p.delegated = !p.readsSamplesAlike()
		} else {
			p.delegated = p.elem.delegated || !p.seemsUnregistered()
		}
	default:
		p.delegated = !m.verifying || !p.readsSamplesAlike()
	}
	m.known[t] = p
	return p
}

// isOrdinaryStruct reports whether the msgpack package reads each field of s by its name, and
// independently of the others.
func isOrdinaryStruct(s *shape) bool {
	shadows := slices.ContainsFunc(s.fields, func(f *shapeField) bool { return f.shadows })
	return !s.asArray && !s.invalid && !s.layout.clashes && !shadows && hasOrdinaryFields(s.typ)
}

// hasOrdinaryFields reports whether the struct t, and each that it embeds, has no unusual tag,
// embedded pointer, or registered codec.
func hasOrdinaryFields(t reflect.Type) bool {
	for f := range t.Fields() {
		switch tag := tagOf(f); {
		case tag.unusual:
			return false
		case !f.Anonymous || tag.name == "-":
		case isEmbedded(f, tag):
			if f.Type.Kind() == reflect.Pointer || !hasOrdinaryFields(f.Type) {
				return false
			}
		case !f.IsExported():
			return false
		}
	}
	return isUnregistered(t)
}
