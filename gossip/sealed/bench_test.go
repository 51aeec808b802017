//go:build long || race

package sealed

import (
	"fmt"
	"testing"
)

func BenchmarkValue(b *testing.B) {
	keys, err := newKeySet([][]byte{make([]byte, 32)})
	if err != nil {
		b.Fatal(err)
	}
	for _, size := range []int{100, 64 << 10} {
		p := plaintext{encodingRaw, make([]byte, size)}
		box, err := keys.seal("secrets", "key", p)
		if err != nil {
			b.Fatal(err)
		}
		run := func(name string, f func() error) {
			b.Run(fmt.Sprintf("%s/%d", name, size), func(b *testing.B) {
				b.ReportAllocs()
				b.SetBytes(int64(size))
				for b.Loop() {
					if err := f(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		run("seal", func() error { _, err := keys.seal("secrets", "key", p); return err })
		run("open", func() error { _, err := keys.open("secrets", "key", box); return err })
	}
}
