package fsm

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/leasehold/leasehold/fsm/store"
)

const (
	zstdLevel  = 15      // the first format level whose snapshots have a compressed store
	zstdWindow = 1 << 20 // the compression window, in octets. It is large enough, because repeated data is in neighbouring records
)

// newZstdWriter returns a Zstandard encoder that uses at most the given number of processors. The encoder adds no checksum, because snapshot blocks and log
// entries have their own checksums.
func newZstdWriter(w io.Writer, processors int) (*zstd.Encoder, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(zstdWindow),
		zstd.WithEncoderConcurrency(processors), zstd.WithEncoderCRC(false))
}

// compressed wraps a view of the store, so that its snapshot is written as a Zstandard stream.
type compressed struct{ view *store.View }

// WriteTo compresses the store into w. It returns the size before compression.
func (c compressed) WriteTo(w io.Writer) (int64, error) {
	z, err := newZstdWriter(w, 1)
	if err != nil {
		return 0, err
	}
	n, err := c.view.WriteTo(z)
	if err != nil {
		return n, err
	}
	return n, z.Close()
}

// restoreCompressed builds a store from the output of compressed.WriteTo. The decoder's goroutines decompress while the calling goroutine builds the store.
func restoreCompressed(r io.Reader) (*store.Store, error) {
	z, err := zstd.NewReader(r, zstd.WithDecoderMaxWindow(zstdWindow))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	s, err := store.Restore(z)
	if err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(z, make([]byte, 1)); !errors.Is(err, io.EOF) {
		return nil, errors.Join(fmt.Errorf("%w: octets follow", ErrCorrupt), err)
	}
	return s, nil
}
