package feed

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// request is a FeedRequest that is already encoded. It refers to the body of a batch without copying it.
type request struct {
	header []byte
	body   mem.Buffer
}

// codec is gRPC's protobuf codec, except that it sends a *request without encoding it again.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

// Marshal gives gRPC its own reference to the body of a batch. gRPC frees the reference when it has sent the body.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	r, ok := v.(*request)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	r.body.Ref()
	return mem.BufferSlice{mem.SliceBuffer(r.header), r.body}, nil
}
