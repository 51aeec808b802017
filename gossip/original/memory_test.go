package original_test

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

// distinctMembers returns n object members with distinct keys, each followed by a comma.
func distinctMembers(n int) string {
	var b []byte
	for i := range n {
		b = append(strconv.AppendInt(append(b, '"'), int64(i), 36), `":1,`...)
	}
	return string(b)
}

func TestLineMemoryIsBounded(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, func(t *testing.T) {
		const size = 2 << 20 // larger than an update may be; allocation is proportional to it
		const tooLarge = "larger than MaxUpdate"
		fill := func(s string) string { return strings.Repeat(s, (size-100)/len(s)) }
		members := distinctMembers(size/9 - 100)
		for name, tt := range map[string]struct {
			model      handle
			line, want string
		}{
			"elements of an update": {new(original.Map[any]), `[["k",1],1,"X"` + fill(",0") + "]", tooLarge},
			"elements of a change":  {new(original.Events), `[["k"` + fill(",0") + `],1,"X"]`, tooLarge},
			"columns":               {new(original.Doc), `[["k",{` + members + `"":1}],1,"X"]`, tooLarge},
			"repeated columns":      {new(original.Doc), `[["held",{` + fill(`"":0,`) + `"":1}],1,"X"]`, tooLarge},
			"tie":                   {new(original.Map[any]), `[["held","` + fill("x") + `"],5,"X"]`, tooLarge},
			"source in a tie":       {new(original.Doc), `[["held",{"b":1}],5,"` + fill("x") + `"]`, tooLarge},
			"source of an event":    {new(original.Events), `[["k"],1,"` + fill("\u2028") + `\n"]`, tooLarge},
			"invalid source":        {new(original.Map[any]), `[["k",1],1,"` + fill("\xff") + `"]`, "UTF-8"},
			"escapes":               {new(original.Map[any]), `[["` + fill(`\\u0041\ud83d`) + `",1],1,"X"]`, tooLarge},
			"row without columns":   {new(original.Doc), `[["` + fill("\x7f") + `",1],1,"X"]`, ""},
			"timestamp":             {new(original.Map[any]), `[["k",1],` + fill("9") + `,"X"]`, ""},
			"nesting":               {new(original.Map[any]), fill("["), "not JSON"},
			"nesting in a header":   {new(original.Map[any]), `{"meta":` + fill("["), "depth"},
			"fields of a header":    {new(original.Map[any]), `{` + fill("\"\xff\":0,") + `"clock":{}}`, ""},
			"invalid id":            {new(original.Map[any]), `{"id":"` + fill("\xff") + `","clock":{}}`, ""},
			"metadata":              {new(original.Map[any]), `{"meta":[` + fill("0,") + `0],"clock":{}}`, ""},
			"largest clock":         {new(original.Map[any]), `{"meta":"` + strings.Repeat("x", 11<<20) + `","clock":{` + distinctMembers(499_999) + `"":1}}`, ""},
			"too many sources":      {new(original.Map[any]), `{"clock":{` + distinctMembers(500_000) + `"":1}}`, "500001 sources"},
			"too long":              {new(original.Map[any]), strings.Repeat("x", 2*original.MaxLine), "more than"},
		} {
			m := attach(t, tt.model)
			if _, err := exchange(t, m, original.SyncConfig{}, peerHeader, `[["held",{"a":1}],5,"W"]`, syncLine); err != nil {
				t.Fatal(err)
			}
			in := tt.line + "\n" + syncLine
			if tt.line[0] == '[' {
				in = peerHeader + "\n" + in
			}
			var err error
			used := testutil.Allocated(func() {
				err = m.Sync(t.Context(), stream{strings.NewReader(in), io.Discard}, original.SyncConfig{Header: acceptAll})
			})
			if got := fmt.Sprint(err); (err == nil) != (tt.want == "") || !strings.Contains(got, tt.want) || len(got) > 1000 {
				t.Errorf("%s: got %.300s, want a short error with %q", name, got, tt.want)
			}
			factor := float64(used) / float64(len(in))
			t.Logf("%s: %.1f", name, factor)
			if factor > 8 {
				t.Errorf("%s: allocated %.1f times the %d bytes of input, want at most 8", name, factor, len(in))
			}
		}
	})
}
