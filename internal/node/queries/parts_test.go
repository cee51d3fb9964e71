package queries

import (
	"encoding/json"
	"testing"
	"unicode/utf8"
)

func FuzzPartsJoinToTheFrame(f *testing.F) {
	f.Add(`{"a":"é😀\"\\",`+"\n\t"+`"b":1}`, uint8(0))
	f.Add(`{"text":"😀😀😀😀😀😀😀😀😀😀😀😀"}`, uint8(41))
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		if !utf8.ValidString(text) {
			return
		}
		joined := ""
		for from := 0; from < len(text); {
			message, end := appendPart(nil, "q", []byte(text), from, int(size))
			var part struct {
				Text        string
				First, Last bool
			}
			err := json.Unmarshal(message, &part)
			if err != nil || !utf8.Valid(message) || part.First != (from == 0) || part.Last != (end == len(text)) {
				t.Fatalf("the part from %d is %s: %v", from, message, err)
			}
			joined += part.Text
			from = end
		}
		if joined != text {
			t.Errorf("the parts join to %q, want %q", joined, text)
		}
	})
}

func TestBudgetCountsASharedFrameOnce(t *testing.T) {
	var b transferBudget
	first, second := lease{frameID{version: 1}, 150}, lease{frameID{version: 2}, 10}
	for i, step := range []struct {
		release *lease
		take    lease
		want    bool
	}{
		{nil, first, true}, // one frame always fits
		{nil, first, true},
		{nil, second, false},
		{&first, second, false},
		{&first, second, true},
		{nil, first, false},
	} {
		if step.release != nil {
			b.release(*step.release)
		}
		if got := b.take(step.take, 100); got != step.want {
			t.Errorf("step %d: take = %v, want %v", i, got, step.want)
		}
	}
}
