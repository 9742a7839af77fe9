package waittest

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		Until(t, "a second has passed", func() bool { return time.Since(began) >= time.Second })
		if took := time.Since(began); took < time.Second || took > time.Second+longestPause {
			t.Errorf("a condition that is true after a second was noticed after %v", took)
		}
		began = time.Now()
		if met := Poll(func() bool { return false }); met || time.Since(began) < Timeout {
			t.Errorf("a false condition: Poll returned %v after %v", met, time.Since(began))
		}
	})
}
