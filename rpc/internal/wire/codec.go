package wire

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// Codec is the gRPC codec for protobuf messages. The messages in proto/chord/v1 have generated encoders, which are
// about three times as fast as the reflection-based ones of package proto, and allocate less. All other messages, such
// as those of the health and reflection services, use package proto.
type Codec struct{}

var _ encoding.CodecV2 = Codec{}

// generated is a message with a generated encoder.
type generated interface {
	SizeVT() int
	MarshalToSizedBufferVT(buf []byte) (int, error)
	UnmarshalVT(buf []byte) error
}

// Message is a message that is encoded and decoded without generated code.
type Message interface {
	AppendTo(buf []byte) []byte
	Decode(data []byte) error // must not retain data
}

// Name implements encoding.CodecV2. The wire format is standard protobuf.
func (Codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (Codec) Marshal(v any) (mem.BufferSlice, error) {
	return EncodeIn(v, func(int) mem.BufferPool { return mem.DefaultBufferPool() })
}

// measure returns the encoded size of a message, and a function that encodes it into a buffer of that size.
func measure(v any) (size int, encode func(buf []byte) error, err error) {
	switch m := v.(type) {
	case Message:
		data := m.AppendTo(nil)
		return len(data), func(buf []byte) error {
			copy(buf, data)
			return nil
		}, nil
	case generated:
		return m.SizeVT(), func(buf []byte) error {
			_, err := m.MarshalToSizedBufferVT(buf)
			return err
		}, nil
	case proto.Message:
		return proto.Size(m), func(buf []byte) error {
			_, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(buf[:0], m)
			return err
		}, nil
	}
	return 0, nil, fmt.Errorf("marshal %T: not a protobuf message", v)
}

// EncodeIn encodes a message into a buffer from the pool that poolFor returns for the message's size. A message that is
// too small for pooling gets an ordinary buffer. poolFor is then called with 0, and its result is ignored.
func EncodeIn(v any, poolFor func(size int) mem.BufferPool) (mem.BufferSlice, error) {
	size, encode, err := measure(v)
	if err != nil {
		return nil, err
	}
	if mem.IsBelowBufferPoolingThreshold(size) {
		poolFor(0)
		buf := make([]byte, size)
		if err := encode(buf); err != nil {
			return nil, err
		}
		return mem.BufferSlice{mem.SliceBuffer(buf)}, nil
	}
	pool := poolFor(size)
	buf := pool.Get(size)
	if err := encode((*buf)[:size]); err != nil {
		pool.Put(buf)
		return nil, err
	}
	return mem.BufferSlice{mem.NewBuffer(buf, pool)}, nil
}

// Append appends the encoding of a message to buf, and returns the extended buffer.
func Append(buf []byte, v any) ([]byte, error) {
	if m, ok := v.(Message); ok {
		return m.AppendTo(buf), nil
	}
	size, encode, err := measure(v)
	if err != nil {
		return buf, err
	}
	n := len(buf)
	buf = slices.Grow(buf, size)[:n+size]
	return buf, encode(buf[n:])
}

// Unmarshal implements encoding.CodecV2.
func (Codec) Unmarshal(data mem.BufferSlice, v any) error {
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	return Decode(buf.ReadOnlyData(), v)
}

// Decode decodes data into the message v, which does not retain data.
func Decode(data []byte, v any) error {
	switch m := v.(type) {
	case Message:
		return m.Decode(data)
	case generated:
		return m.UnmarshalVT(data)
	case proto.Message:
		return proto.Unmarshal(data, m)
	}
	return fmt.Errorf("unmarshal %T: not a protobuf message", v)
}

// DecodeOwned is like Decode, but v may retain data, which the caller must not use again. That saves a copy of a large
// value.
func DecodeOwned(data []byte, v any) error {
	if batch, ok := v.(interface{ decode([]byte, bool) error }); ok {
		return batch.decode(data, true)
	}
	return Decode(data, v)
}
