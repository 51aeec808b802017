//go:build long || race

package virtual

import "flag"

// Property tests use a fixed seed. Pass -rapid.seed=0 for a random one.
func init() { _ = flag.Set("rapid.seed", "1") }
