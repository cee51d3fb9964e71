package hub

import (
	"testing"
	"time"
)

func TestDeliveriesAreSampledWithTheirTimeInTheQueue(t *testing.T) {
	var samples []time.Duration
	h := New(Options{Workers: 1, OnDelivery: func(channel string, waited time.Duration) {
		if samples = append(samples, waited); channel != "c" {
			t.Errorf("sampled channel %q", channel)
		}
	}})
	conns := fill(h, 3*sampleEvery)
	flush := func() {
		for _, c := range conns {
			h.workers[0].flush(c)
		}
	}
	_ = conns[0].Send([]byte("reply"))
	if flush(); len(samples) != 0 {
		t.Fatal("a reply was sampled")
	}
	h.started = h.started.Add(-24 * time.Hour)
	_, _ = h.Publish("c", Message{Encode: func(Form) []byte { return []byte("x") }})
	h.started = h.started.Add(-time.Hour)
	if flush(); len(samples) != 3 || samples[0].Truncate(time.Hour) != time.Hour {
		t.Errorf("samples %v, want three of an hour", samples)
	}
}
