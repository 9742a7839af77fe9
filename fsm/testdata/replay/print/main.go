// Print reads logs from its standard input, and prints the digests of those whose level this version has.
package main

import (
	"encoding/gob"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/testdata/replay"
)

func main() {
	for in := gob.NewDecoder(os.Stdin); ; {
		var l replay.Log
		if err := in.Decode(&l); err == io.EOF {
			return
		} else if err != nil {
			log.Fatalf("read a log: %v", err)
		}
		if l.Level > fsm.MaxLevel {
			continue
		}
		d, err := l.Run(0)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(strings.TrimSpace(fmt.Sprintln(l.Name, d.Log, d.State, d.Readers, d.Local)))
	}
}
