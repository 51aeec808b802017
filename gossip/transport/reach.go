package transport

// Prober is a [Linker] that reports which of its links cannot be opened.
type Prober interface {
	Linker
	// Unreached returns the sorted names of the peers that were requested with Link and whose
	// latest connection attempt failed.
	Unreached() []string
}
