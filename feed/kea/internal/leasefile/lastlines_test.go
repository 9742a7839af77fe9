package leasefile

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestLastLinesAgreeWithAMap(t *testing.T) {
	var lines lastLines
	model, random := map[[16]byte]place{}, rand.New(rand.NewPCG(1, 1))
	for p := range place(10 * blockLen) {
		var address [16]byte // the random addresses include the one with only zeros
		binary.BigEndian.PutUint16(address[random.IntN(2)*14:], uint16(random.IntN(3*blockLen)))
		line := lines.at(lines.numberOf(address))
		if line.address != address || line.place != model[address] {
			t.Fatalf("%x has the line %+v, want %d", address, line, model[address])
		}
		line.place, model[address] = p+1, p+1
	}
	if got := lines.appendPlaces(nil); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(maps.Values(model))) {
		t.Errorf("%d places, which are not the %d of the model", len(got), len(model))
	}
}
