package pglog

import (
	"context"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/stream"
)

// Run does what the store needs until ctx ends. It has then stopped every goroutine. An error of
// [ErrConfig] ends it early; a server that is away does not.
func (s *Store) Run(ctx context.Context) error {
	if s.running.Swap(true) {
		return errors.New("pglog: Run was called twice")
	}
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	defer close(s.closing)
	tasks.Go(func() { s.write(ctx) })
	for range askers {
		tasks.Go(func() { s.answer(ctx) })
	}
	tasks.Go(func() { s.tails.Run(ctx) })
	tasks.Go(func() { s.clean(ctx) })
	if s.opts.Beside != nil {
		<-ctx.Done()
		return nil
	}
	return s.conns.follow(ctx)
}

// askers is how many statements ask for heads at once.
const askers = 2

// heard takes a notification: name, epoch, offset, time, and the data if they fit.
func (s *Store) heard(text string) {
	f := strings.Split(text, " ")
	if len(f) < 4 {
		return
	}
	name, err := base64.StdEncoding.DecodeString(f[0])
	if err != nil {
		return
	}
	if len(f) == 4 {
		s.tails.Heard(string(name))
		return
	}
	offset, err1 := strconv.ParseUint(f[2], 10, 64)
	at, err2 := strconv.ParseInt(f[3], 10, 64)
	data, err3 := base64.StdEncoding.DecodeString(strings.TrimPrefix(f[4], "="))
	if errors.Join(err1, err2, err3) == nil {
		s.tails.Push(string(name), f[1], stream.Entry{Offset: offset, Time: time.UnixMicro(at), Data: data})
	}
}

// compare looks whether the watched logs have more than their watchers know.
func (s *Store) compare(ctx context.Context) error {
	const most = 1000
	for names := s.tails.Watched(); len(names) > 0; names = names[min(most, len(names)):] {
		some := names[:min(most, len(names))]
		args := make([][]byte, len(some))
		for i, name := range some {
			args[i] = []byte(name)
		}
		heads, err := s.heads(ctx, args)
		if err != nil {
			return err
		}
		for i, name := range some {
			s.tails.Check(name, heads[i])
		}
	}
	return nil
}

// Housekeeping.
const (
	cleanInterval = 10 * time.Second
	turnPeriod    = 2 * time.Minute
	idleLog       = 7 * 24 * time.Hour
	sweepLogs     = 500
)

// clean empties the young tables in turn and deletes what is over, until ctx ends. Every process
// that uses the schema does it; they do not get in each other's way.
func (s *Store) clean(ctx context.Context) {
	tick := time.NewTicker(cleanInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if err := s.cleanOnce(ctx, turnPeriod); err != nil && ctx.Err() == nil && s.conns.up.Load() {
			s.log.Warn("cluster engine cleanup failed", "error", err)
		}
	}
}

func (s *Store) cleanOnce(ctx context.Context, period time.Duration) error {
	// Mostly there is nothing to do, which one statement finds out.
	var due bool
	err := s.scanRow(ctx, `SELECT EXISTS (SELECT FROM tidewire.state WHERE one = 1 AND since <= clock_timestamp() - $1::interval)
		OR EXISTS (SELECT FROM tidewire.due WHERE at <= (SELECT `+nowSQL("$2")+`)) OR tidewire.used($3) > $3`, []any{period, s.now(), s.opts.MaxBytes}, &due)
	if err != nil || !due && !s.full.Load() {
		return err
	}
	if err := s.turn(ctx, period); err != nil {
		return err
	}
	if err := s.makeRoom(ctx); err != nil {
		return err
	}
	for n := sweepLogs; n == sweepLogs; {
		err := s.scanRow(ctx, s.writing("SELECT tidewire.sweep("+nowSQL("$1")+", $2, $3, $4)"),
			[]any{s.now(), stream.KeyWindow.Microseconds(), idleLog.Microseconds(), sweepLogs}, &n)
		if err != nil {
			return err
		}
	}
	return nil
}

// usedSQL leaves the records of rows out of a size that is over the bound. It counts them as
// tidewire.used does. A record is the newest entry of its log, so it is never shed.
const usedSQL = `SELECT CASE WHEN size <= $1 THEN size ELSE size - (
		SELECT coalesce(sum(length(data) + 300), 0) FROM tidewire.entries
		WHERE name > '` + logs.RecordPrefix + `' AND name < '` + logs.RecordPrefix + `~') END
	FROM tidewire.used($1) size`

// makeRoom holds the tables to their size: the logs with the most data lose the older half of it.
// Each is a transaction of its own, as appends lock logs in another order.
func (s *Store) makeRoom(ctx context.Context) error {
	const most = 100
	var size int64
	used := func() error {
		return s.scanRow(ctx, usedSQL, []any{s.opts.MaxBytes}, &size)
	}
	if err := used(); err != nil {
		return err
	}
	if size > s.opts.MaxBytes {
		largest := map[string]int64{}
		var name []byte
		var bytes int64
		if err := s.eachRow(ctx, "SELECT * FROM tidewire.largest($1)", []any{most}, []any{&name, &bytes}, func() error {
			largest[string(name)] = bytes
			return nil
		}); err != nil {
			return err
		}
		for name, bytes := range largest {
			shed := s.writing("SELECT tidewire.shed($1, " + nowSQL("$2") + ", $3)")
			if err := s.change(ctx, "making room", shed, []byte(name), s.now(), max(bytes/2, 1)); err != nil {
				return err
			}
		}
		if err := used(); err != nil {
			return err
		}
	}
	if full := size > s.opts.MaxBytes; s.full.Swap(full) != full && full {
		s.log.Warn("cluster engine is full; evicting the oldest entries of the largest logs and rejecting client appends", "bytes", size)
	}
	return nil
}

func (s *Store) turn(ctx context.Context, period time.Duration) error {
	var done string
	err := s.scanRow(ctx, s.writing("SELECT tidewire.turn("+nowSQL("$1")+", $2, $3)"),
		[]any{s.now(), stream.KeyWindow.Microseconds(), period}, &done)
	if sqlState(err) == "55P03" { // the table is in use
		return nil
	}
	return err
}

// sqlState returns the code of an error of the server, or "".
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
