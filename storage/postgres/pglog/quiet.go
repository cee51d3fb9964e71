package pglog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/stream"
)

var _ stream.QuietAppender = (*Store)(nil)

// quietPage is how many entries a quiet append brings along for the watchers. They read any more
// separately.
const quietPage = 256

// quietInsertSQL adds an entry behind the head of a log as tidewire.append does, but sends no
// notification. It adds nothing to a log without a head. It is not a stored function, so that
// existing schemas need no migration.
var quietInsertSQL = `INSERT INTO tidewire.entries
	SELECT tidewire.hold(ARRAY[$1::bytea]), $1, (h.e).n + 1, (h.e).epoch, tidewire.first(h.e, t.now), $3, $4, $5,
		(h.e).total + length($6::bytea), t.now, NULL, $6
	FROM (SELECT e FROM tidewire.entries e WHERE e.name = $1 ORDER BY e.n DESC LIMIT 1) h,
		(SELECT ` + nowSQL("$2") + ` AS now) t
	RETURNING epoch || tidewire.timeline(), n`

// AppendQuietly implements [stream.QuietAppender]. One transaction appends the entry, reads what
// this process's watchers lack of the log, and reads the other heads.
func (s *Store) AppendQuietly(ctx context.Context, name string, data []byte, retain stream.Retention, others []string) (stream.Position, []stream.Head, error) {
	opts := stream.AppendOptions{Retain: retain}
	if err := stream.Check(name, data, opts); err != nil {
		return stream.Position{}, nil, err
	}
	for _, other := range others {
		if err := stream.CheckName(other); err != nil {
			return stream.Position{}, nil, err
		}
	}
	var result quietResult
	var b pgx.Batch
	s.queueInsert(&b, name, data, retain, &result)
	s.queueUnseen(&b, name, &result)
	s.queueHeads(&b, others, &result)
	bounded, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	err := s.conns.pool.Do(bounded, func(conn *pgx.Conn) error { return conn.SendBatch(bounded, &b).Close() })
	if sqlState(err) == "25006" { // the server has become read-only
		s.conns.pool.Reset()
	}
	if err != nil {
		return stream.Position{}, nil, fmt.Errorf("pglog: appending: %w", err)
	}
	if result.at.Offset == 0 { // The first entry of a log needs an epoch, which Append provides.
		appended, err := s.Append(ctx, name, data, opts)
		return appended.Position, result.heads, err
	}
	for _, e := range result.unseen {
		s.tails.Push(name, result.at.Epoch, e)
	}
	return result.at, result.heads, s.tails.Await(ctx, name, result.at)
}

// quietResult is what the statements of a quiet append return.
type quietResult struct {
	at     stream.Position // zero if the log has no head
	unseen []stream.Entry
	heads  []stream.Head
}

func (s *Store) queueInsert(b *pgx.Batch, name string, data []byte, r stream.Retention, result *quietResult) {
	// The lock has a statement of its own, so that the insert's snapshot has the newest head.
	b.Queue(s.sql(s.writing("SELECT tidewire.hold(ARRAY[$1::bytea])")), []byte(name))
	insert := b.Queue(s.sql(quietInsertSQL), []byte(name), s.now(),
		int64(max(r.Count, 0)), max(r.Age.Microseconds(), 0), max(r.Bytes, 0), append([]byte{}, data...))
	insert.QueryRow(func(row pgx.Row) error {
		err := row.Scan(&result.at.Epoch, &result.at.Offset)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
}

func (s *Store) queueUnseen(b *pgx.Batch, name string, result *quietResult) {
	seen, watched := s.tails.Seen(name)
	if !watched {
		return
	}
	read := b.Queue(s.sql("SELECT n, at, data FROM tidewire.read($1, "+nowSQL("$2")+", $3, $4, $5) WHERE n IS NOT NULL"),
		[]byte(name), s.now(), int64(seen.Offset), quietPage, int64(stream.MaxPageBytes))
	read.Query(func(rows pgx.Rows) (err error) {
		result.unseen, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (e stream.Entry, err error) {
			var at int64
			err = row.Scan(&e.Offset, &at, &e.Data)
			e.Time = time.UnixMicro(at)
			return e, err
		})
		return err
	})
}

func (s *Store) queueHeads(b *pgx.Batch, logs []string, result *quietResult) {
	if len(logs) == 0 {
		return
	}
	names := make([][]byte, len(logs))
	for i, name := range logs {
		names[i] = []byte(name)
	}
	read := b.Queue(s.sql("SELECT * FROM tidewire.heads($1, "+nowSQL("$2")+")"), names, s.now())
	read.Query(func(rows pgx.Rows) (err error) {
		result.heads, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (h stream.Head, err error) {
			err = row.Scan(&h.Epoch, &h.Offset, &h.First)
			return h, err
		})
		return err
	})
}
