package mlwire

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"
)

func BenchmarkCheckList(b *testing.B) {
	const members = 500
	var list List
	for i := range members {
		list.Add(News{Name: fmt.Sprint("node-", i), Addr: netip.MustParseAddrPort("127.0.0.1:7946"), Meta: make([]byte, 32)})
	}
	msg := list.Encode()
	b.ReportAllocs()
	for b.Loop() {
		if err := checkStream(bytes.NewReader(msg), members, typePushPull); err != nil {
			b.Fatal(err)
		}
	}
}
