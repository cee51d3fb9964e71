package pglog

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/logbatch"
)

// namesSQL skips through the index, so its cost does not depend on the length of the logs.
const namesSQL = `WITH RECURSIVE found(name) AS (
		SELECT $1::bytea
		UNION ALL
		SELECT (SELECT e.name FROM tidewire.entries e WHERE e.name > f.name ORDER BY e.name LIMIT 1) FROM found f WHERE f.name < $2)
	SELECT name FROM found WHERE name > $1 AND name < $2 LIMIT 1000`

// ListNames passes the names of the logs with a prefix to visit, some at a time, for a node that
// removes unused logs. The prefix consists of letters, "-" and "/". A name may come twice, and its
// log may be empty.
func (s *Store) ListNames(
	ctx context.Context, prefix string, visit func([]string) error,
) error {
	return logbatch.Paged(s.namesBetween)(ctx, prefix, visit)
}

// namesBetween returns one page for logbatch.Paged.
func (s *Store) namesBetween(ctx context.Context, after, before string) (names []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	var name []byte
	err := s.eachRow(ctx, namesSQL, []any{[]byte(after), []byte(before)}, []any{&name}, func() error {
		names = append(names, string(name))
		return nil
	}, s.reads)
	return names, err
}
