// Package latency records durations in Prometheus histograms.
package latency

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Histogram has one label, whose values must be declared names and never a client's choice. A nil
// histogram records nothing.
type Histogram struct{ *prometheus.HistogramVec }

// New returns a histogram with classic buckets from 0.1 ms to 10 s, and native ones.
func New(name, help, label string) *Histogram {
	return &Histogram{prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: name, Help: help, NativeHistogramBucketFactor: 1.2, NativeHistogramMaxBucketNumber: 160,
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
	}, []string{label})}
}

// Since records the time since began.
func (h *Histogram) Since(label string, began time.Time) { h.Observe(label, time.Since(began)) }

// Observe records a duration.
func (h *Histogram) Observe(label string, d time.Duration) {
	if h == nil {
		return
	}
	if series, err := h.GetMetricWithLabelValues(label); err == nil { // a name that is not UTF-8 has none
		series.Observe(d.Seconds())
	}
}
