// Package doorbell watches a file, and notifies the caller when another program changes the file.
//
// It uses the kernel's notifications for the file's folder. In some cases the kernel sends none: on a network file system, for a symbolic link to
// a file elsewhere, or when the limit of watches is reached. So each wait also has a timeout, after which the caller must check the file.
package doorbell

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"
)

// Wakeup is the reason why Wait has returned.
type Wakeup int

// The reasons why Wait returns.
const (
	Late    Wakeup = iota // the timeout has expired
	Changed               // the watched file has changed, or another file whose name starts with that file's name
	Rung                  // a value arrived on the channel that was given to Wait
)

// Bell watches one file. It also watches files in the same folder whose names start with that file's name. These are usually rotated files, or
// temporary files that will replace the watched file. A Bell is not safe for concurrent use.
type Bell struct {
	folder  string
	name    string
	logger  *slog.Logger
	watcher *fsnotify.Watcher // nil if no watcher could be created, because the kernel's limit is reached
	watched fs.FileInfo       // the folder that is watched; nil: none
	warned  bool              // whether the failure to watch the folder was already logged
}

// New returns a Bell for the file at path. Neither the file nor its folder has to exist yet. A nil logger logs nothing.
func New(path string, logger *slog.Logger) *Bell {
	logger = cmp.Or(logger, slog.New(slog.DiscardHandler))
	b := &Bell{folder: filepath.Dir(path), name: filepath.Base(path), logger: logger}
	b.watch()
	return b
}

// Close ends the watch on the file.
func (b *Bell) Close() error {
	if b.watcher == nil {
		return nil
	}
	return b.watcher.Close()
}

// warnOnce logs that the folder cannot be watched. It logs again only after a watch has worked.
func (b *Bell) warnOnce(err error) {
	if !b.warned {
		b.logger.Warn("cannot watch a file for changes; checking it at intervals", "file", filepath.Join(b.folder, b.name), "error", err)
	}
	b.warned = true
}

// watch starts to watch the folder, unless the folder at that path is already watched.
func (b *Bell) watch() {
	if b.watcher == nil {
		watcher, err := fsnotify.NewWatcher()
		if err != nil {
			b.warnOnce(err)
			return
		}
		b.watcher = watcher
	}
	now, err := os.Stat(b.folder)
	switch {
	case err != nil:
		b.watched = nil // the reader of the file reports the error
		return
	case b.watched != nil && os.SameFile(now, b.watched):
		return
	}
	b.watched = nil
	// Remove the watch of an earlier folder at this path, or its events would continue. An error means that there is no such watch.
	_ = b.watcher.Remove(b.folder)
	if err := b.watcher.Add(b.folder); err != nil {
		b.warnOnce(err)
		return
	}
	b.watched, b.warned = now, false
}

// Wait blocks until the file may have changed, a value arrives on the channel ring, or the timeout (the last argument) expires. It returns an
// error only when ctx ends; the error is context.Cause(ctx).
func (b *Bell) Wait(ctx context.Context, ring <-chan struct{}, most time.Duration) (Wakeup, error) {
	var events <-chan fsnotify.Event
	var failures <-chan error
	if b.watcher != nil {
		events, failures = b.watcher.Events, b.watcher.Errors
	}
	timer := time.NewTimer(most)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return Late, context.Cause(ctx)
		case <-ring:
			return Rung, nil
		case <-timer.C:
			b.watch() // the folder may be another one by now
			return Late, nil
		case e := <-events:
			if b.concerns(e) {
				return Changed, nil
			}
		case err := <-failures:
			if !errors.Is(err, fsnotify.ErrEventOverflow) { // then only events were lost
				b.warnOnce(err)
			}
			return Changed, nil
		}
	}
}

// concerns reports whether an event is about the file, about a file whose name starts with the file's name, or about the folder itself.
func (b *Bell) concerns(e fsnotify.Event) bool {
	if filepath.Clean(e.Name) != b.folder {
		return strings.HasPrefix(filepath.Base(e.Name), b.name)
	}
	if e.Has(fsnotify.Remove) || e.Has(fsnotify.Rename) {
		b.watched = nil
	}
	return true
}
