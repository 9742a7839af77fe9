package leasefile

import (
	"io/fs"
	"os"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Past is what one run that follows Kea's lease file leaves to the next run in the same process. After a restart of the agent it is empty.
type Past struct {
	memory    uint64 // see feed.Statement; 0: there was no run
	compacted bool   // for this and the next three fields see FollowRun
	aside     []fs.FileInfo
	rotated   bool
	stated    int64
	replaced  bool
	file      fs.FileInfo // the current lease file then; nil: it was not followed to the end
	read      scan.Position
}

// leave keeps what this run knows of Kea's lease file for the next run.
func (s *FollowRun) leave() {
	past := s.Config.Past
	if past == nil || s.memory == 0 {
		return
	}
	*past = Past{memory: s.memory, compacted: s.compacted, aside: s.aside, rotated: s.rotated, stated: s.stated, replaced: s.replaced}
	if s.Tail != nil && s.Tail.Broken == nil {
		last := s.Tail.Files[len(s.Tail.Files)-1]
		past.file, past.read = last.info, last.Next
	}
}

// recall takes over the memory of the run before, if that run followed the current lease file to its end. Otherwise nobody saw whether Kea
// copied all leases into this file.
func (s *FollowRun) recall(current *FileCursor) {
	past := s.Config.Past
	if past == nil || past.memory == 0 {
		return
	}
	if past.file == nil || !os.SameFile(past.file, current.info) {
		return
	}
	if rewritten, err := current.rewrittenBefore(past.read); err == nil && !rewritten {
		s.memory, s.compacted, s.aside, s.rotated = past.memory, past.compacted, past.aside, past.rotated
	}
}
