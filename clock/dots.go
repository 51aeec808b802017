package clock

// Dots is an immutable list of dots. The zero value is an empty list and is the size of a pointer.
type Dots struct {
	list *[]Dot // nil if empty
}

// NewDots returns a list of the given dots, in the same order. It takes ownership of the slice.
func NewDots(dots []Dot) Dots {
	if len(dots) == 0 {
		return Dots{}
	}
	list := dots // copy, so that the empty case does not allocate
	return Dots{list: &list}
}

// Len returns the number of dots.
func (d Dots) Len() int { return len(d.All()) }

// All returns the dots, or nil if there are none. The caller must not modify the slice.
func (d Dots) All() []Dot {
	if d.list == nil {
		return nil
	}
	return *d.list
}
