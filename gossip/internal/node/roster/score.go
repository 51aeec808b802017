package roster

import "github.com/zeebo/xxh3"

// Scorer returns the function that ranks members as owners of a key, the highest score first. Its results
// must never change, because nodes of different releases have to agree.
func Scorer(key string) func(member string) uint64 {
	seed := xxh3.HashString(key)
	return func(member string) uint64 { return xxh3.HashStringSeed(member, seed) }
}
