package webhooks

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/stream"
)

// The entries of version 1. They must stay readable for as long as the logs have these names.
var (
	storedState = []string{
		`{"type":"snapshot","seq":11,"offset":4,"logEpoch":"L","epoch":"e","nodes":["n1"],"subjects":[{"c":"room.7","h":[{"n":"n1","w":3}]}]}`,
		`{"type":"snapshot","seq":0,"part":1,"last":true,"events":[{"seq":10,"type":"reset","time":"2026-01-02T03:04:05Z"},` +
			`{"seq":11,"type":"occupied","channel":"room.7","time":"2026-01-02T03:04:05Z"}]}`,
		`{"type":"ack","seq":10}`,
	}
	storedChanges = []string{
		`{"type":"report","node":"n2","changes":[{"a":"unknown","w":3}]}`,
		`{"type":"report","node":"n2","first":true,"changes":[{"c":"room.7","w":3},{"c":"room.7","a":"ann","w":3,"d":{"n":1}},{"a":"ann","w":2}]}`,
		`{"type":"report","node":"n1","changes":[{"c":"room.7","r":true,"w":3}]}`,
		`{"type":"evict","node":"n2"}`,
	}
)

func TestVersion1IsRead(t *testing.T) {
	var r restorer
	for _, entry := range storedState {
		r.read([]byte(entry))
	}
	s := r.complete
	s.acknowledge(r.acked)
	for _, entry := range storedChanges {
		if err := s.apply(stream.Entry{Offset: s.at.Offset + 1, Data: []byte(entry)}); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, e := range s.backlog {
		got = append(got, fmt.Sprintf("%d %s %s/%s%s", e.Seq, e.Type, e.Channel, e.Actor, string(e.Data)))
	}
	want := []string{"11 occupied room.7/", `12 joined room.7/ann{"n":1}`, `13 left room.7/ann{"n":1}`, "14 vacated room.7/", "15 disconnected /ann"}
	if !slices.Equal(got, want) || s.at != (stream.Position{Offset: 8, Epoch: "L"}) {
		t.Errorf("events = %q at %v, want %q", got, s.at, want)
	}
	if got := fmt.Sprint(Subject{Channel: "room.7", Actor: "ann"}.partition(), Subject{Actor: "ann"}.partition()); got != "12 1" {
		t.Errorf("partitions = %s", got)
	}
}

func FuzzEntries(f *testing.F) {
	for _, state := range storedState {
		for _, change := range storedChanges {
			f.Add([]byte(state), []byte(change))
		}
	}
	f.Fuzz(func(t *testing.T, state, change []byte) {
		var r restorer
		r.read([]byte(storedState[0]))
		r.read(state)
		if r.complete == nil {
			return
		}
		_ = r.complete.apply(stream.Entry{Offset: 1, Data: change})
		if parts := r.complete.snapshot(); !parts[len(parts)-1].Last {
			t.Error("the snapshot has no end")
		}
	})
}
