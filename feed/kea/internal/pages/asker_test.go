package pages

import (
	"testing"
	"time"
)

func TestKeysTakeAShareOfKeasTime(t *testing.T) {
	var b keysBudget
	start, spent := time.Now(), time.Duration(0)
	for now := start; now.Sub(start) < time.Minute; now = now.Add(time.Millisecond) {
		if left := b.keysLeft(now); left > 0 {
			b.spend(now, now.Add(left))
			now, spent = now.Add(left), spent+left
		}
	}
	if share := time.Minute / keysShare; spent < share-time.Second || spent > share+time.Second {
		t.Errorf("keys took %v of a minute", spent)
	}
}
