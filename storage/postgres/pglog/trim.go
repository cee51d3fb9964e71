package pglog

import (
	"context"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/stream"
)

var _ stream.OffsetTrimmer = (*Store)(nil)

// TrimThrough implements [stream.OffsetTrimmer].
func (s *Store) TrimThrough(ctx context.Context, name string, through stream.Position) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	// A batch is one transaction. It takes the locks of tidewire.trim, then raises the floor of the
	// head row. It is not a stored function, so that existing schemas need no migration.
	var b pgx.Batch
	b.Queue(s.sql("SELECT pg_advisory_xact_lock_shared(tidewire.lock_key('turn'))"))
	b.Queue(s.sql("SELECT tidewire.hold(ARRAY[$1::bytea])"), []byte(name))
	for _, part := range []string{"a", "b", "kept"} {
		b.Queue(s.sql(`UPDATE tidewire.`+part+` e SET floor = greatest(e.floor, $2::bigint + 1)
			WHERE e.name = $1 AND e.n = (SELECT h.n FROM tidewire.entries h WHERE h.name = $1 ORDER BY h.n DESC LIMIT 1)
			AND e.n >= $2 AND $3::text IN ('', e.epoch || (SELECT tidewire.timeline()))`),
			[]byte(name), int64(min(through.Offset, math.MaxInt64-1)), through.Epoch)
	}
	b.Queue(s.sql("UPDATE tidewire.due SET at = 0 WHERE name = $1"), []byte(name)) // for the next sweep
	err := s.conns.pool.Do(ctx, func(conn *pgx.Conn) error { return conn.SendBatch(ctx, &b).Close() })
	if err != nil {
		return fmt.Errorf("pglog: trimming: %w", err)
	}
	return nil
}
