package config

import (
	"fmt"
	"time"
)

// Findings says what a node reports as wrong with its cluster.
type Findings struct {
	SourceSilence time.Duration `yaml:"source_silence"` // how long a source may always send no change; 0: for ever
	Silence       []Silence     `yaml:"silence"`
}

// Silence makes findings notes, which are neither logged nor alerted on.
type Silence struct {
	ID      string `yaml:"id"`
	Subject string `yaml:"subject"` // empty: any
	Reason  string `yaml:"reason"`
}

func (c *checker) findings(f Findings) {
	if f.SourceSilence < 0 {
		c.errorf("findings.source_silence", "%v, want 0 (never a finding) or more", f.SourceSilence)
	}
	for i, s := range f.Silence {
		if s.ID == "" || s.Reason == "" {
			c.errorf(fmt.Sprintf("findings.silence[%d]", i), "needs the id of a finding, and a reason")
		}
	}
}
