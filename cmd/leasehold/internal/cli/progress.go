package cli

import (
	"os"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"

	"github.com/leasehold/leasehold/feed"
)

// progressThrottle is the shortest time between two redraws of a progress bar.
const progressThrottle = 100 * time.Millisecond

// NewProgress returns a progress bar that also shows the rate. It returns nil if f is not a terminal.
func NewProgress(f *os.File) feed.Progress {
	if !term.IsTerminal(int(f.Fd())) {
		return nil
	}
	return &progress{file: f}
}

// progress draws one bar for each stage of the work.
type progress struct {
	file *os.File
	mu   sync.Mutex
	bar  *progressbar.ProgressBar
}

// Stage begins a progress bar on the terminal; a total below 0 makes a spinner.
func (p *progress) Stage(name, unit string, total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		_ = p.bar.Finish() // it does not matter if the terminal is gone
	}
	p.bar = progressbar.NewOptions64(total, progressbar.OptionSetDescription(name), progressbar.OptionSetItsString(unit), progressbar.OptionShowIts(),
		progressbar.OptionShowCount(), progressbar.OptionSetWriter(p.file), progressbar.OptionThrottle(progressThrottle),
		progressbar.OptionClearOnFinish(), progressbar.OptionSetWidth(30))
}

// Add moves the progress bar on.
func (p *progress) Add(n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		_ = p.bar.Add64(n) // it does not matter if the terminal is gone
	}
}
