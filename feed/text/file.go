package text

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"time"
)

// File is an open text file to which another program may append. A plain file, as a DHCP server writes it, is read directly. A file with a byte-order mark,
// or the data of a pipe, is converted by ReadAll and kept in memory. A File is not safe for concurrent use.
type File struct {
	*os.File
	decoded  *bytes.Reader // the converted text; nil if the file is read directly
	size     int64         // the file's size when it was converted
	modified time.Time
}

// Open opens a text file for reading.
func Open(name string) (*File, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return &File{File: f}, nil
}

// OpenAdvice returns advice for the operator about an error of Open, or "" if there is no advice. The caller appends the advice to the error
// message. The argument server is the name of the DHCP server that writes the lease file. The argument setting is the configuration key with
// which that server sets the file's path.
func OpenAdvice(err error, server, setting string) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Sprintf(" (is it the file that %s writes? See %s in its configuration, or its command line)", server, setting)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Sprintf(" (run the agent as the user of %s, or in its group)", server)
	}
	return ""
}

// ReadAt reads at an offset of the converted text. A read at offset 0 checks the file's encoding again, in case the file was overwritten.
func (f *File) ReadAt(b []byte, offset int64) (int, error) {
	if offset == 0 || f.decoded != nil {
		if err := f.decode(); err != nil {
			return 0, err
		}
	}
	if f.decoded == nil {
		return f.File.ReadAt(b, offset)
	}
	return f.decoded.ReadAt(b, offset)
}

// decode converts the file to UTF-8 and keeps the result in memory. It does nothing if the file needs no conversion, or has not changed since the last
// conversion.
func (f *File) decode() error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	pipe := !info.Mode().IsRegular() // a pipe can be read only once
	if f.decoded != nil && (pipe || info.Size() == f.size && info.ModTime().Equal(f.modified)) {
		return nil
	}
	f.decoded, f.size, f.modified = nil, info.Size(), info.ModTime()
	var in io.Reader = f.File
	if !pipe {
		var beginning [4096]byte
		n, _ := f.File.ReadAt(beginning[:], 0) // an error can be ignored here, because the caller's next read of the file will get it again
		if !hasMark(beginning[:n]) {
			return CheckBeginning(beginning[:n])
		}
		in = io.NewSectionReader(f.File, 0, math.MaxInt64)
	}
	text, err := ReadAll(in, math.MaxInt64-1)
	if err != nil {
		return err
	}
	f.decoded = bytes.NewReader(text)
	return nil
}

func hasMark(beginning []byte) bool {
	return bytes.HasPrefix(beginning, []byte(Mark)) || bytes.HasPrefix(beginning, []byte("\xff\xfe")) || bytes.HasPrefix(beginning, []byte("\xfe\xff"))
}
