//go:build long

package docs

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// ProtoCodec stores protobuf messages. M is a pointer to a generated type.
type ProtoCodec[M proto.Message] struct{}

func (ProtoCodec[M]) Append(b []byte, m M) ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, m)
}

func (ProtoCodec[M]) Decode(b []byte) (M, error) {
	var zero M
	m := zero.ProtoReflect().New().Interface().(M)
	return m, proto.Unmarshal(b, m)
}

func TestProtoCodecMatchesManual(t *testing.T) {
	source, err := os.ReadFile("protobuf_test.go")
	must(t, err)

	if !slices.ContainsFunc(readPages(t)[guideDir+"/data-types.md"].samples, func(s sample) bool {
		_, code, ok := strings.Cut(s.code, "type ProtoCodec")
		return ok && strings.Contains(string(source), code)
	}) {
		t.Error("ProtoCodec in data-types.md differs from its copy in protobuf_test.go")
	}
}

func TestProtoCodec(t *testing.T) {
	want := &structpb.Struct{Fields: make(map[string]*structpb.Value)}
	for i := range 30 {
		want.Fields[fmt.Sprint("option", i)] = structpb.NewNumberValue(float64(i))
	}

	codec, err := model.DefaultCodec[*structpb.Struct]()
	must(t, err)
	if _, err := codec.Append(nil, want); err == nil || !strings.Contains(err.Error(), "set a Codec") {
		t.Errorf("the default codec returns %v for a oneof, want advice to set a Codec", err)
	}

	codec = ProtoCodec[*structpb.Struct]{}
	stored, err := codec.Append(nil, want)
	must(t, err)
	got, err := codec.Decode(stored)
	if err != nil || !proto.Equal(got, want) {
		t.Fatalf("Decode = %v, %v; want %v", got, err, want)
	}
	if again, err := codec.Append(nil, got); err != nil || !bytes.Equal(again, stored) {
		t.Errorf("an equal message encodes as %x, %v; want %x", again, err, stored)
	}
}
