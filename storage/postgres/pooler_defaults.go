package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/base/finding"
)

// A pooler can prepare its sessions with SET, as PgBouncer's connect_query does. In a session,
// those settings look like the ones that another client has left. So if the first session has any,
// Open holds it and asks for another, until the pooler opens a new one. That has the pooler's
// settings alone. If the pool is full or large, what most sessions have takes their place, as far
// as it is harmless. Like the settings of the URL, they then apply within each transaction.

const (
	codePoolerSettings = "PG_POOLER_SETTINGS"

	maxSamples = 8
	// samplingHold is how long a request for another session waits before the pool counts as full.
	samplingHold = time.Second
)

// evidence says how certain it is that a setting is the pooler's. SQL names the values by number.
type evidence byte

const (
	onlySession  evidence = '1' // no second session could be seen
	mostSessions evidence = '2'
	newSession   evidence = '3'
)

// sampleSQL selects the settings of a session, each with the [evidence] that it needs. Those that
// could skip a check or lose a commit need a new session. Custom settings, which policies may
// trust, are not listed by PostgreSQL and never adopted.
const sampleSQL = `SELECT name, pg_catalog.current_setting(name), CASE
		WHEN name = 'search_path' THEN CASE WHEN pg_catalog.current_schema() IS NULL THEN 3 ELSE 1 END
		WHEN context = 'user' AND name ~ '_timeout$|_mem$|_cost$|^(enable|jit|max_parallel|lc)_|Style$' OR name IN ('TimeZone', 'jit',
			'plan_cache_mode', 'effective_cache_size', 'default_text_search_config', 'default_tablespace') THEN 2
		WHEN name = 'default_transaction_isolation' AND setting IN ('repeatable read', 'serializable') AND reset_val <> 'serializable' THEN 2
		ELSE 3 END
	FROM pg_catalog.pg_settings WHERE source = 'session' AND setting <> reset_val AND name NOT IN ('transaction_isolation',
		'transaction_read_only', 'transaction_deferrable', 'application_name', 'client_encoding', 'temp_buffers', 'row_security')
	UNION ALL SELECT 'role', rolname, CASE WHEN rolsuper OR rolbypassrls THEN 3 ELSE 2 END
	FROM pg_catalog.pg_roles WHERE rolname = pg_catalog.current_setting('role')`

// sample is one session of the pool.
type sample struct {
	process     string
	began, seen string // by the server's clock, in a form that sorts
	settings    map[setting]evidence
}

// takeSample leaves a transaction open, so that the next sample is of another session.
func (p *pooler) takeSample(ctx context.Context, conn *pgconn.PgConn) (sample, error) {
	rows, err := script(ctx, conn, "BEGIN; "+sampleSQL)
	if err != nil {
		return sample{}, err
	}
	s := sample{settings: map[setting]evidence{}}
	for _, r := range rows {
		name := strings.ToLower(r[0])
		if _, given := p.settings[name]; !given {
			s.settings[setting{name, r[1]}] = evidence(r[2][0])
		}
	}
	const sortable = ` AT TIME ZONE 'UTC', 'YYYYMMDDHH24MISSUS')`
	rows, err = script(ctx, conn, "SELECT "+p.ownRole+"; SELECT pid, to_char(backend_start"+sortable+", to_char(clock_timestamp()"+sortable+
		" FROM pg_catalog.pg_stat_activity WHERE pid = pg_catalog.pg_backend_pid()")
	if err != nil {
		return sample{}, err
	}
	s.process = rows[0][0]
	s.began = rows[0][1]
	s.seen = rows[0][2]
	return s, nil
}

// heldSessions are the connections whose samples have been taken. It is safe for concurrent use.
type heldSessions struct {
	mu       sync.Mutex // held while transactions end; guards below
	conns    []*pgconn.PgConn
	released bool
}

// add reports whether the earlier sessions are still held.
func (h *heldSessions) add(conn *pgconn.PgConn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conns = append(h.conns, conn)
	return !h.released
}

func (h *heldSessions) release(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, conn := range h.conns {
		endTransaction(ctx, conn)
	}
	h.conns = nil
	h.released = true
}

// sampleSessions returns different sessions, or only a new one.
func (p *pooler) sampleSessions(ctx context.Context, first *pgconn.PgConn, config *pgconn.Config) ([]sample, evidence, error) {
	var held heldSessions
	var opened []*pgconn.PgConn
	defer func() {
		held.release(ctx)
		for _, conn := range opened {
			_ = conn.Close(ctx) // Its transaction has ended.
		}
	}()
	last, err := p.takeSample(ctx, first)
	held.add(first)
	if err != nil || len(last.settings) == 0 {
		return nil, onlySession, err
	}
	// A request that waits at a full pool is served by the release. Cancelling it could make the
	// pooler close a session, so that is left for session mode, where a release frees nothing.
	asking, cancel := context.WithTimeout(ctx, 5*samplingHold)
	defer cancel()
	samples, known := []sample{last}, onlySession
	for holding := true; holding && len(opened)+1 < maxSamples; {
		conn, err := pgconn.ConnectConfig(asking, config)
		if err != nil { // The pooler may admit no more clients.
			break
		}
		opened = append(opened, conn)
		timer := time.AfterFunc(samplingHold, func() { held.release(ctx) })
		next, err := p.takeSample(asking, conn)
		timer.Stop()
		holding = held.add(conn)
		if err != nil {
			break
		}
		if next.began > last.seen {
			return []sample{next}, newSession, nil
		}
		if !slices.ContainsFunc(samples, func(s sample) bool { return s.process == next.process }) {
			samples = append(samples, next)
			known = mostSessions
		}
		last = next
	}
	return samples, known, nil
}

// commonSettings divides the settings that most samples have by whether the evidence is enough.
func commonSettings(samples []sample, known evidence) (adopted, ignored map[string]string) {
	adopted, ignored = map[string]string{}, map[string]string{}
	counts := map[setting]int{}
	for _, sample := range samples {
		for s, needed := range sample.settings {
			counts[s]++
			switch {
			case counts[s] != len(samples)/2+1:
			case known >= needed:
				adopted[s.name] = s.value
			default:
				ignored[s.name] = s.value
			}
		}
	}
	return adopted, ignored
}

func (p *pooler) findings() (found []finding.Finding) {
	report := func(settings map[string]string, consequence string) {
		var list []string
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			list = append(list, fmt.Sprintf("%s = %q", name, settings[name]))
		}
		if list != nil {
			found = append(found, finding.Warn(codePoolerSettings, "database", "at the start, the pooler's sessions had "+strings.Join(list, ", ")+consequence,
				"put the values that Tidewire needs in the database URL, or move them from connect_query to ALTER ROLE … SET"))
		}
	}
	report(p.adopted, ", which Tidewire takes for the pooler's configuration and uses")
	report(p.ignored, ", which Tidewire does not use, because another client may have left that")
	return found
}
