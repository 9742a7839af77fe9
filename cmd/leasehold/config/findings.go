package config

import (
	"fmt"
	"time"
)

// Findings configures which problems a node reports about its cluster.
type Findings struct {
	// SourceSilence is the shortest time without a change after which a source can be reported as silent.
	SourceSilence time.Duration `yaml:"source_silence" range:"0" zero:"never a finding"`
	Silence       []Silence     `yaml:"silence"`
}

// Silence lowers matching findings to notes. A note is not logged and raises no alert.
type Silence struct {
	ID      string `yaml:"id"`
	Subject string `yaml:"subject"` // the name of a node, source or relay; empty matches every subject
	Reason  string `yaml:"reason"`
}

func (c *checker) findings(f Findings) {
	for i, s := range f.Silence {
		if s.ID == "" || s.Reason == "" {
			c.errorf(fmt.Sprintf("findings.silence[%d]", i), "needs the id of a finding, and a reason")
		}
	}
}
