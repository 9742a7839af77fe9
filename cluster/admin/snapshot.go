package admin

import (
	"errors"
	"io"

	"google.golang.org/grpc"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// snapshotPiece is the number of snapshot octets in one message.
const snapshotPiece = 256 << 10

// SaveSnapshot streams a snapshot of this node's state to the client. Apart from the connection's buffers, only one chunk of the
// snapshot (256 KiB) is in memory at a time.
func (s *Service) SaveSnapshot(r *adminv1.SaveSnapshotRequest, stream grpc.ServerStreamingServer[adminv1.SaveSnapshotResponse]) error {
	from, err := s.node.Snapshot(stream.Context(), r.GetConsistent())
	if err != nil {
		return err
	}
	var p sendProgress
	sent := make(chan error, 1)
	go func() { // a stalled Send returns only when the call ends, so the call must not wait for this goroutine
		err := sendPieces(&p, stream, from)
		sent <- errors.Join(err, from.Close())
	}()
	return s.watch(&p, sent)
}

func sendPieces(p *sendProgress, stream grpc.ServerStreamingServer[adminv1.SaveSnapshotResponse], from io.Reader) error {
	for {
		piece := make([]byte, snapshotPiece) // a new buffer: gRPC may still read the previous one
		n, err := io.ReadFull(from, piece)
		last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !last {
			return err
		}
		if n > 0 {
			if err := send(p, stream, &adminv1.SaveSnapshotResponse{Data: piece[:n]}); err != nil {
				return err
			}
		}
		if last {
			return nil
		}
	}
}
