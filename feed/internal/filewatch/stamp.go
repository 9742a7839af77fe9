// Package filewatch lets a source check cheaply whether the files of its DHCP server have changed since it read them.
package filewatch

import (
	"io/fs"
	"os"
	"time"
)

// The resolution of modification times: two writes within this time may get the same modification time. Some file systems have a resolution of
// one or two seconds. The others use the kernel's tick.
const (
	coarseGrain = 2 * time.Second
	fineGrain   = 50 * time.Millisecond
)

// Block is the smallest block of a file system, in octets. A write that fills the disk ends at a multiple of it.
const Block = 1024

// Stamp describes a file that was read. The zero value fits no file.
type Stamp struct {
	Info fs.FileInfo
	Read time.Time // when the read began
}

// Fits reports whether the file is certainly unchanged since the read. now is its current description.
func (s Stamp) Fits(now fs.FileInfo) bool {
	if s.Info == nil || !os.SameFile(s.Info, now) || s.Info.Size() != now.Size() || !s.Info.ModTime().Equal(now.ModTime()) {
		return false
	}
	grain := fineGrain
	if now.ModTime().Nanosecond() == 0 {
		grain = coarseGrain
	}
	// A time in the future comes from another clock. A write gives the file another time, until this machine's clock gets there.
	return s.Read.Sub(now.ModTime()) > grain || time.Until(now.ModTime()) > time.Minute
}

// A generated configuration can have thousands of files. So Files.Changed keeps a minimum interval between two checks. The interval grows by the duration
// pause for every filesPerPause files.
const (
	filesPerPause = 16
	pause         = 10 * time.Millisecond
)

// Files is the files and folders of a configuration. The zero value has none.
type Files struct {
	stamps  map[string]Stamp // by path; a Stamp has no Info if the path was not found
	checked time.Time
}

// Add records a path. Call it before reading the path.
func (f *Files) Add(path string) {
	if f.stamps == nil {
		f.stamps = map[string]Stamp{}
	}
	s := Stamp{Read: time.Now()}
	s.Info, _ = os.Stat(path) // the reader reports the error
	f.stamps[path] = s
}

// Changed reports whether one of the paths may have changed since Add.
func (f *Files) Changed() bool {
	if time.Since(f.checked) < time.Duration(len(f.stamps)/filesPerPause)*pause {
		return false
	}
	f.checked = time.Now()
	for path, s := range f.stamps {
		if now, err := os.Stat(path); err != nil && s.Info != nil || err == nil && !s.Fits(now) {
			return true
		}
	}
	return false
}
