//go:build long || race

package sealed_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sealed"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// unorderedProto writes the entries of a message's maps in random order.
type unorderedProto struct{}

func (unorderedProto) Append(b []byte, v any) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend(b, v.(proto.Message))
}

func (unorderedProto) Decode(b []byte) (any, error) {
	v := new(structpb.Struct)
	return v, proto.Unmarshal(b, v)
}

// rotatedOptions returns a message whose encoding has the same bytes for any shift, but reordered.
func rotatedOptions(shift int) *structpb.Struct {
	const n = 30
	v := &structpb.Struct{Fields: make(map[string]*structpb.Value)}
	for i := range n {
		v.Fields[fmt.Sprint("option", i)] = structpb.NewNumberValue(float64((i + shift) % n))
	}
	return v
}

func TestEqualProtobufMessagesMatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		node := gossiptest.Start(t, "a").Node("a")
		plain := &model.Map[any]{Codec: unorderedProto{}}
		fixture.Must(t, node.Attach("plain", plain))
		checkMessagesMatch(t, node, plain)

		keys, err := sealed.NewKeyring(bytes.Repeat([]byte{1}, 32))
		fixture.Must(t, err)
		secret, err := sealed.Attach[any](node, "secret", keys, unorderedProto{})
		fixture.Must(t, err)
		checkMessagesMatch(t, node, secret)
	})
}

// A messageMap is a plain or sealed map whose edits have type E.
type messageMap[E any] interface {
	Set(ctx context.Context, key string, value any) error
	CompareAndSet(ctx context.Context, key string, old, value any) error
	Edit(ctx context.Context, f func(E) error) error
}

func checkMessagesMatch[E interface{ Set(string, any) error }](t *testing.T, node *gossip.Node, m messageMap[E]) {
	ctx := t.Context()
	fixture.Must(t, m.Set(ctx, "k", rotatedOptions(0)))
	before := node.Token()

	same := rotatedOptions(0)
	_ = same.String() // fills more caches than encoding does
	fixture.Must(t, m.Edit(ctx, func(e E) error { return e.Set("k", same) }))
	fixture.Must(t, m.CompareAndSet(ctx, "k", same, same))
	if node.Token() != before {
		t.Errorf("%T wrote an unchanged message", m)
	}

	fixture.Must(t, m.CompareAndSet(ctx, "k", same, rotatedOptions(1)))
	if err := m.CompareAndSet(ctx, "k", same, same); !errors.Is(err, model.ErrChanged) {
		t.Errorf("%T: CompareAndSet of a replaced message = %v, want ErrChanged", m, err)
	}
}
