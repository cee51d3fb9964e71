package redis

import (
	"context"
	"strings"

	"github.com/redis/rueidis"
)

// ListNames passes the names of the logs with a prefix to visit, some at a time, for a node that
// removes unused logs. The prefix consists of letters, "-" and "/". A name may come twice, and its
// log may be empty.
//
// It asks every server of a Redis Cluster.
func (s *Store) ListNames(
	ctx context.Context, prefix string, visit func([]string) error,
) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	for _, server := range client.Nodes() {
		if err := s.scanNames(ctx, server, prefix, visit); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) scanNames(ctx context.Context, server rueidis.Client, prefix string, visit func([]string) error) error {
	const beforeName = "}:entries:"
	pattern := s.opts.Prefix + ":{*" + beforeName + prefix + "*"
	for cursor := uint64(0); ; {
		limited, cancel := context.WithTimeout(ctx, s.opts.Timeout)
		page, err := server.Do(limited, server.B().Scan().Cursor(cursor).Match(pattern).Count(1000).Build()).AsScanEntry()
		cancel()
		if err != nil {
			return err
		}
		var names []string
		for _, key := range page.Elements {
			if _, name, _ := strings.Cut(key, beforeName); strings.HasPrefix(name, prefix) {
				names = append(names, name)
			}
		}
		if err := visit(names); err != nil || page.Cursor == 0 {
			return err
		}
		cursor = page.Cursor
	}
}
