// Work applies the log on its standard input, and prints for each entry the statements that it ran and the octets that it allocated. It
// must be built with -cover -covermode=atomic. It is a program because tests cannot read their own counters.
package main

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"log"
	"os"
	"runtime"
	"runtime/coverage"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm"
)

func main() {
	var logs []*raft.Log
	must(gob.NewDecoder(os.Stdin).Decode(&logs))
	f := fsm.New(fsm.Config{})
	var before, after runtime.MemStats
	for _, l := range logs {
		f.View().Release() // as on a node that answers: the entry must copy what the view shares
		runtime.ReadMemStats(&before)
		must(coverage.ClearCounters())
		r := f.Apply(l).(fsm.Result)
		runtime.ReadMemStats(&after)
		must(r.Err)
		if r.Duplicate || r.Expected != 0 || r.UnknownEpoch || r.Superseded {
			log.Fatalf("not applied: %+v", r)
		}
		fmt.Println(steps(), after.TotalAlloc-before.TotalAlloc, r.More)
	}
}

// steps adds up the counters of all blocks of statements. Go's internal/coverage describes the format.
func steps() (sum uint64) {
	var b bytes.Buffer
	must(coverage.WriteCounters(&b))
	const version, uleb128 = 1, 2
	if header := b.Next(32); header[4] != version || header[24] != uleb128 {
		log.Fatalf("counters of an unknown format: %x", header)
	}
	var segment struct {
		Functions     uint64
		Strings, Args uint32
	}
	must(binary.Read(&b, binary.LittleEndian, &segment))
	b.Next(int(segment.Strings+segment.Args+3) &^ 3)
	next := func() uint64 {
		n, err := binary.ReadUvarint(&b)
		must(err)
		return n
	}
	for range segment.Functions {
		counters, _, _ := next(), next(), next()
		for range counters {
			sum += next()
		}
	}
	return sum
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
