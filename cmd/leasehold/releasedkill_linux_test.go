package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestReleasedDataSurvivesKills kills a node while the node converts its data. For each of several system calls, the test kills the node at the first
// call, then in a new run at the second call, and so on.
func TestReleasedDataSurvivesKills(t *testing.T) {
	if _, err := exec.LookPath("strace"); err != nil || !slowtest.Whole() {
		t.Skip("needs strace and LEASEHOLD_WHOLE: make verify runs it")
	}
	t.Parallel()
	for _, call := range []string{"fsync", "fdatasync", "unlinkat"} {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			nth := 1
			for killConversion(t, call, nth) {
				nth++
			}
			if t.Logf("%d kills", nth-1); nth == 1 {
				t.Error("the node was never killed")
			}
		})
	}
}

// killConversion starts a node with old data, and kills it when it makes the given system call for the nth time. It then starts the node again, and checks
// that the node has all leases. It reports whether the kill came before the end of the conversion.
func killConversion(t *testing.T, call string, nth int) (isKilled bool) {
	const dir = "testdata/stored/d53de8c6"
	killer := filepath.Join(t.TempDir(), "killer")
	script := fmt.Sprintf("#!/bin/sh\nexec strace -D -f -o /dev/null -e trace=%s -e inject=%[1]s:signal=KILL:when=%d %s \"$@\"\n", call, nth, clitest.Binary(t))
	errtest.Must(t, programtest.Write(killer, []byte(script)))
	c, err := localcluster.New(localcluster.Config{Binary: killer, Dir: t.TempDir(), Nodes: 1, Set: []string{"cluster.await_agents=1s"}})
	errtest.Must(t, err)
	defer func() { errtest.Must(t, c.Close()) }()
	n := c.Nodes[0]
	errtest.Must(t, os.CopyFS(n.DataDir(), os.DirFS(filepath.Join(dir, "data"))))
	errtest.Must(t, n.Start())
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the node is killed, or has converted its data", func() bool {
		hasEnded := !n.Running()
		log, err := n.Log()
		errtest.Must(t, err)
		isKilled = !strings.Contains(log, "converted the data")
		return hasEnded || !isKilled
	})
	errtest.Must(t, n.Kill())
	n.Replace(clitest.Binary(t))
	errtest.Must(t, c.Start(clitest.Deadline(t, time.Minute)))
	var printed []json.RawMessage
	for _, line := range clitest.JSONLines(t, n, "bindings") {
		printed = append(printed, json.RawMessage(line))
	}
	requireMembers(t, filepath.Join(dir, "bindings.json"), printed...)
	return isKilled
}
