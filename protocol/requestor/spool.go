package requestor

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// spool stores the messages of an answer, as frames, until the answer is complete. Up to limit octets stay in memory; more goes to a
// temporary file without a name, which disappears when the process ends.
type spool struct {
	dir        string
	limit      int
	size, most int64 // octets of all messages; most is 0 without a limit
	memory     []byte
	file       *os.File
	writer     *bufio.Writer
	scratch    []byte
}

// appendFrame appends a message from a server as a frame.
func appendFrame(dst, message []byte) ([]byte, error) {
	out, mark := dhcpv6.OpenFrame(dst)
	return dhcpv6.CloseFrame(append(out, message...), mark)
}

// add stores one message of the server's answer.
func (s *spool) add(message []byte) error {
	var err error
	if s.scratch, err = appendFrame(s.scratch[:0], message); err != nil {
		return fmt.Errorf("store the answer: %w", err)
	}
	if s.size += int64(len(s.scratch)); s.most > 0 && s.size > s.most {
		return fmt.Errorf("%w: more than %d octets", ErrTooLarge, s.most)
	}
	if s.file == nil && len(s.memory)+len(s.scratch) <= s.limit {
		s.memory = append(s.memory, s.scratch...)
		return nil
	}
	if s.file == nil {
		if err := s.open(); err != nil {
			return err
		}
	}
	if _, err := s.writer.Write(s.scratch); err != nil {
		return fmt.Errorf("store the answer: %w", err)
	}
	return nil
}

func (s *spool) open() error {
	f, err := os.CreateTemp(s.dir, "leasehold-answer-*")
	if err != nil {
		return fmt.Errorf("make a temporary file for the answer: %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return errors.Join(fmt.Errorf("remove the name of the temporary file: %w", err), f.Close())
	}
	s.file, s.writer = f, bufio.NewWriterSize(f, 64<<10)
	return nil
}

// reader reads the server's stored answer from the start.
func (s *spool) reader() (io.Reader, error) {
	if s.file == nil {
		return bytes.NewReader(s.memory), nil
	}
	if err := s.writer.Flush(); err != nil {
		return nil, fmt.Errorf("store the answer: %w", err)
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return nil, fmt.Errorf("read the stored answer: %w", err)
	}
	return io.MultiReader(bytes.NewReader(s.memory), s.file), nil
}

// close releases the temporary file with the server's answer.
func (s *spool) close() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	s.file, s.writer = nil, nil
	if err != nil {
		return fmt.Errorf("close the temporary file: %w", err)
	}
	return nil
}

// replay calls each with every stored message.
func (s *spool) replay(each func(message []byte) error) error {
	r, err := s.reader()
	if err != nil {
		return err
	}
	frames := dhcpv6.NewReader(r, make([]byte, readBuffer))
	for {
		frame, err := frames.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the stored answer: %w", err)
		}
		if err := each(frame); err != nil {
			return err
		}
	}
}
