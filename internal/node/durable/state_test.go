package durable

import (
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var exported = cmp.AllowUnexported(state{}, producer{})

// Stored entries must open in every later release, so this one never changes.
func TestAnEntryOfVersion1Opens(t *testing.T) {
	t.Parallel()
	entry, _ := hex.DecodeString("0102070be807d00fb817003c" + "0a746578742f706c61696e" + "023039" + "01" + "0177" + "0305" + "6869")
	want := state{
		phase: closedByClient, start: 7, size: 11, created: time.UnixMilli(1000), written: time.UnixMilli(2000), deadline: time.UnixMilli(3000),
		sliding: time.Minute, contentType: "text/plain", seq: "09", producers: []producer{{"w", 3, 5}},
	}
	got, data, err := decode(entry)
	if diff := cmp.Diff(want, got, exported); err != nil || diff != "" || string(data) != "hi" {
		t.Errorf("decode = %q, %v, with the state (-want +got):\n%s", data, err, diff)
	}
	entry[0] = fragmentVersion + 1
	if _, _, err := decode(entry); err == nil {
		t.Error("an entry of a later version was accepted")
	}
}

func TestTheLargestStateFits(t *testing.T) {
	t.Parallel()
	far := time.Now().Add(maxTTL)
	s := state{
		start: maxNumber, size: maxNumber, created: far, written: far, deadline: far, expiresAt: far, sliding: maxTTL,
		contentType: strings.Repeat("x", maxContentTypeBytes), seq: strings.Repeat("x", maxTokenBytes),
	}
	for range maxProducers {
		s.producers = append(s.producers, producer{s.seq, maxNumber, maxNumber})
	}
	entry := s.encode(nil)
	if _, _, err := decode(entry); err != nil || len(entry) > stateBytes {
		t.Errorf("the state has %d bytes, at most %d are reserved; decode: %v", len(entry), stateBytes, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add((&state{contentType: jsonType, producers: []producer{{"w", 1, 2}}}).encode([]byte("1,2")))
	f.Fuzz(func(t *testing.T, entry []byte) {
		first, data, err := decode(entry)
		if err != nil {
			return
		}
		second, again, err := decode(first.encode(data))
		if diff := cmp.Diff(first, second, exported); err != nil || diff != "" || string(data) != string(again) {
			t.Errorf("the entry changes when it is encoded again: %v\n%s", err, diff)
		}
	})
}
