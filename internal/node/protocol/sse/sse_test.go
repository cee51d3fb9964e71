package sse

import (
	"fmt"
	"testing"
)

func FuzzParseID(f *testing.F) {
	for _, id := range []string{"7@k2x.1", "07@a@b", "@", "-1@a", "7"} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		offset, epoch, err := parseID(id)
		if err != nil {
			return
		}
		if o, e, err := parseID(fmt.Sprintf("%d@%s", offset, epoch)); err != nil || o != offset || e != epoch {
			t.Errorf("%q: got %d, %q, %v; want %d, %q", id, o, e, err, offset, epoch)
		}
	})
}
