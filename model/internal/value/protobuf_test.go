//go:build long

package value_test

import (
	"reflect"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

// opaqueMessage has the layout that protoc-gen-go gives a message in the opaque style.
type opaqueMessage struct {
	state           *int `protogen:"opaque.v1"`
	xxx_hidden_Port int32
	XXX_presence    [1]uint32
	sizeCache       int32
}

func TestOpaqueMessageIsRefused(t *testing.T) {
	t.Parallel()
	m := &opaqueMessage{xxx_hidden_Port: 80, XXX_presence: [1]uint32{1}}
	const remedy = "set a Codec"
	checkRejected(t, m, "opaque protobuf", remedy)
	checkRejected(t, fieldOf[[]*opaqueMessage]{[]*opaqueMessage{m}}, "F[0]", remedy)
	checkRejected(t, struct{ *opaqueMessage }{m}, remedy)
	checkRejected(t, map[string]any{"m": m}, remedy)
	checkRejected(t, fieldOf[shape]{square{1}}, remedy) // as in a oneof

	checkReadsAs(t, &opaqueMessage{state: new(1)}, &opaqueMessage{})
}

func TestOpaqueMessageWithRegisteredCodec(t *testing.T) {
	type message opaqueMessage
	msgpack.Register(new(message), func(e *msgpack.Encoder, v reflect.Value) error {
		return e.EncodeInt32(v.Interface().(*message).xxx_hidden_Port)
	}, func(d *msgpack.Decoder, v reflect.Value) error {
		port, err := d.DecodeInt32()
		v.Set(reflect.ValueOf(&message{xxx_hidden_Port: port}))
		return err
	})

	checkReadsAs(t, &message{xxx_hidden_Port: 80, sizeCache: 2}, &message{xxx_hidden_Port: 80})
}
