package config

import (
	"fmt"
	"time"
)

// Findings configures which problems a node reports about its cluster.
type Findings struct {
	// SourceSilence is a minimum time: a source is reported as silent only if it has sent no change for at least this long. 0 turns the report
	// off.
	SourceSilence time.Duration `yaml:"source_silence" range:"0" zero:"never a finding"`
	Silence       []Silence     `yaml:"silence"`
}

// Silence mutes a finding, which is a problem that a node reports about its cluster. A finding that matches ID and Subject gets the severity
// "note", so it is not logged and raises no alert.
type Silence struct {
	ID      string `yaml:"id"`
	Subject string `yaml:"subject" empty:"silences the finding for all"` // the name of a node, source or relay; empty matches every subject
	Reason  string `yaml:"reason"`
}

func (c *checker) checkFindings(f Findings) {
	for i, s := range f.Silence {
		if s.ID == "" || s.Reason == "" {
			c.errorf(fmt.Sprintf("findings.silence[%d]", i), "needs the id of a finding, and a reason")
		}
	}
}
