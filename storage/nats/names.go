package nats

import (
	"context"
	"net/url"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// ListNames passes the names of the logs with a prefix to visit, some at a time, for a node that
// removes unused logs. The prefix consists of letters, "-" and "/". A name may come twice, and its
// log may be empty.
//
// A name is one token of its subject, so the server cannot filter by a prefix.
func (s *Store) ListNames(
	ctx context.Context, prefix string, visit func([]string) error,
) error {
	// A large stream takes one request for each 100,000 subjects.
	ctx, cancel := context.WithTimeout(ctx, 30*s.opts.Timeout)
	defer cancel()
	l, err := s.connect(ctx)
	if err != nil {
		return err
	}
	str, err := l.js.Stream(ctx, l.name)
	if err != nil {
		return err
	}
	beforeName := s.subject("log", "")
	info, err := str.Info(ctx, jetstream.WithSubjectFilter(beforeName+"*"))
	if err != nil {
		return err
	}
	var names []string
	for subject := range info.State.Subjects {
		name, err := url.QueryUnescape(strings.TrimPrefix(subject, beforeName))
		if err == nil && strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	return visit(names)
}
