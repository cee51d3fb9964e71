package app

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/testenv"
)

// SharedSession is PgBouncer in transaction mode with a pool of one session, which a second client
// keeps changing. The test fails if that client ever finds the session other than it left it. Code
// that waits for a second connection while it holds one hangs.
type SharedSession struct {
	// URL leads through the pooler. It accepts the parameters search_path and options.
	URL string

	t    testing.TB
	opts SharedSessionOptions

	mu    sync.Mutex // held during a turn; guards below
	conn  *pgconn.PgConn
	turns int
	left  string // the state after the last turn
}

// SharedSessionOptions adds to what the second client does. The zero value is ready to use.
type SharedSessionOptions struct {
	// Leave has further statements that end each turn, such as SET ROLE.
	Leave string
	// Custom names further custom settings to compare, since PostgreSQL cannot list them.
	Custom []string
}

// leftovers are what the second client leaves in turn: those of a dump, a framework and a report.
var leftovers = []string{
	`SET search_path = ''; SET row_security = off; SET statement_timeout = 0; SET check_function_bodies = off; SET array_nulls = off`,
	`SET search_path = elsewhere; SET statement_timeout = '7min'; SET bytea_output = escape; SET synchronous_commit = off;
		SET quote_all_identifiers = on; CREATE TEMPORARY TABLE neighbours_own (n int)`,
	`SET default_transaction_read_only = on; SET default_transaction_isolation = serializable; SET IntervalStyle = iso_8601;
		SET extra_float_digits = -5; SET lock_timeout = '9min'`,
}

// NewSharedSession starts the pooler and the second client for the URL of a database.
func NewSharedSession(t testing.TB, database string, opts SharedSessionOptions) *SharedSession {
	t.Helper()
	s := &SharedSession{t: t, opts: opts}
	s.URL = testenv.PgBouncer(t, database, "transaction", "default_pool_size = 1", "ignore_startup_parameters = search_path, options")
	var err error
	s.conn, err = pgconn.Connect(t.Context(), s.URL)
	check(t, err)
	s.Turn()
	Run(t, func(ctx context.Context) error {
		for backoff.Sleep(t.Context(), 20*time.Millisecond) && !t.Failed() {
			s.Turn()
		}
		<-ctx.Done()
		return s.conn.Close(context.Background())
	})
	return s
}

// Turn has the second client compare the session and change it, as it also does by itself. Call it
// after the last step of a test.
func (s *SharedSession) Turn() {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	s.turns++
	sql := fmt.Sprintf("BEGIN READ WRITE; %[1]s; RESET ROLE; RESET ALL; DISCARD TEMP; SET neighbour.turn = %d; %s; %s; %[1]s; COMMIT",
		s.stateSQL(), s.turns, leftovers[s.turns%len(leftovers)], s.opts.Leave)
	results, err := s.conn.Exec(ctx, sql).ReadAll()
	if s.t.Context().Err() != nil { // A node that stops may cut a transaction, which ends the session.
		return
	}
	if err != nil {
		s.t.Errorf("the second client of the pool: %v", err)
		return
	}
	if found := string(results[1].Rows[0][0]); s.turns > 1 && found != s.left {
		s.t.Errorf("the second client of the pool finds its session as\n%s\nbut left it as\n%s", found, s.left)
	}
	s.left = string(results[len(results)-2].Rows[0][0])
}

// stateSQL leaves out the settings that PgBouncer itself switches for each client.
func (s *SharedSession) stateSQL() string {
	sql := `SELECT concat_ws(' ', pg_backend_pid(), current_user, current_setting('neighbour.turn', true),
		ARRAY(SELECT name || '=' || setting FROM pg_settings WHERE source = 'session'
			AND name !~ '^(transaction_|application_name|client_encoding|TimeZone|DateStyle|standard_conforming)' ORDER BY name),
		ARRAY(SELECT relname FROM pg_class WHERE relnamespace = pg_my_temp_schema() ORDER BY 1),
		ARRAY(SELECT name FROM pg_prepared_statements)`
	for _, name := range s.opts.Custom {
		sql += fmt.Sprintf(", concat('%[1]s=', current_setting('%[1]s', true))", name)
	}
	return sql + ")"
}
