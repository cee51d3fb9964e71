package durable

import (
	"context"
	"slices"
	"time"
)

// Info describes an open stream for operators.
type Info struct {
	Name     string    `json:"name"`
	Bytes    uint64    `json:"bytes"`
	MaxBytes int64     `json:"maxBytes"`
	Created  time.Time `json:"created"`
	// Written is the time of the last append, or of the last renewal of the lease.
	Written time.Time `json:"written"`
	Leased  bool      `json:"leased"`
	// Subscribers counts the sessions on this node that follow the stream.
	Subscribers int `json:"subscribers"`
}

// Open describes the first open streams, by name, that this node has lately written or read.
func (s *Streams) Open(ctx context.Context, chosen func(name string) bool, limit int) []Info {
	ctx, cancel := context.WithTimeout(ctx, s.StoreTimeout)
	defer cancel()
	names := s.tails.names(func(name string, _ *openTail) bool { return chosen(name) })
	slices.Sort(names)
	var list []Info
	for _, name := range names {
		if len(list) == limit {
			break
		}
		if info, ok := s.find(name).describe(ctx); ok {
			list = append(list, info)
		}
	}
	return list
}

// describe asks the store, because another node may have closed the stream. If that fails, it
// describes what this node knows.
func (t target) describe(ctx context.Context) (info Info, isOpen bool) {
	name := t.subject.Name
	if t.declared == nil {
		return info, false
	}
	_, _ = t.load(ctx)
	end, isOpen := t.streams.tails.get(name)
	s := &end.state
	return Info{
		Name: name, Bytes: s.size, MaxBytes: t.declared.MaxBytes, Created: s.created.UTC(), Written: s.written.UTC(),
		Leased: s.leased, Subscribers: t.streams.Hub.Subscribers(channelOf(name)),
	}, isOpen
}
