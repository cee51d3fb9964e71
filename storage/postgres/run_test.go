package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

const simple = `CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t REPLICA IDENTITY FULL; CREATE TABLE other (id int)`

// insert writes one row, and expects it to come next.
func (e *env) insert(id int) *feed.Tx {
	e.Helper()
	e.exec(fmt.Sprintf("INSERT INTO t VALUES (%d)", id))
	tx := e.sink.tx(e)
	expect(e, tx, fmt.Sprintf("insert public.t -> [%d]", id))
	return tx
}

// catchUp waits until the stream has all of the log that reads have seen. Without that, the feed is
// reset when it reconnects, because a crash could have lost what they read.
func (e *env) catchUp() {
	e.Helper()
	if err := e.db.Probe(e.Context()); err != nil {
		e.Fatal(err)
	}
}

func (e *env) slots() string {
	return e.value(`SELECT coalesce(string_agg(slot_name || ' ' || temporary, ', ' ORDER BY slot_name), 'none') FROM pg_replication_slots WHERE database = current_database()`)
}

// Shows S24.
func TestATemporarySlotEndsWithRun(t *testing.T) {
	t.Parallel()
	e := start(t, simple)
	e.table("t")
	e.insert(1)
	if s := e.slots(); !strings.HasSuffix(s, "true") {
		t.Errorf("slots: %s", s)
	}
	if err := e.stop(); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v", err)
	}
	if s := e.slots(); s != "none" {
		t.Errorf("slots: %s", s)
	}
	// Run can be called again. It begins with the state at the call.
	e.exec(`INSERT INTO t VALUES (2)`)
	e.run()
	e.insert(3)
}

// Shows S24.
func TestATemporarySlotIsAResetAfterALostConnection(t *testing.T) {
	t.Parallel()
	e := start(t, simple)
	e.table("t")
	e.insert(1)
	epoch := e.db.Stats().Epoch
	e.exec(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()`)
	if r := e.sink.reset(t); !strings.Contains(r.reason, "temporary slot") {
		t.Errorf("reset: %s", r.reason)
	}
	e.insert(2)
	if now := e.db.Stats().Epoch; now == epoch || now == "" {
		t.Errorf("epoch %s after %s", now, epoch)
	}
}

// After a lost connection, a feed with a durable slot goes on without a reset. Nothing is missing
// or repeated.
// Shows S24.
func TestADurableSlotGoesOnAfterALostConnection(t *testing.T) {
	t.Parallel()
	e := start(t, simple, durable)
	e.table("t")
	var last feed.Position
	for i := range 10 {
		e.exec(fmt.Sprintf(`INSERT INTO t VALUES (%d)`, 10*i))
		e.exec(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()`)
		e.exec(fmt.Sprintf(`INSERT INTO t VALUES (%d); INSERT INTO other VALUES (1)`, 10*i+1))
		for j := range 2 {
			tx := e.sink.tx(t)
			expect(t, tx, fmt.Sprintf("insert public.t -> [%d]", 10*i+j))
			if tx.Position <= last {
				t.Errorf("position %s after %s", tx.Position, last)
			}
			last = tx.Position
		}
		testenv.Eventually(t, "the feed is connected", func() bool { return e.db.Stats().Connected })
	}
	if err := e.stop(); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v", err)
	}
	if s := e.slots(); !strings.HasSuffix(s, "false") {
		t.Errorf("slots: %s", s)
	}
	if err := e.db.DropSlot(t.Context()); err != nil {
		t.Error(err)
	}
	if s := e.slots(); s != "none" {
		t.Errorf("slots: %s", s)
	}
	if e.db.Stats().Reconnects < 10 {
		t.Errorf("%+v", e.db.Stats())
	}
}

// Transactions that were delivered but not confirmed are not delivered again. Positions are the
// same for every feed.
// Shows S25.
func TestNothingComesTwiceAfterACut(t *testing.T) {
	t.Parallel()
	e := prepare(t, simple)
	p := testenv.NewProxy(t, e.url, testenv.ProxyOptions{})
	o := options(t, e.url)
	o.ReplicationURL, o.Heartbeat = p.URL, 20*time.Second // nothing is confirmed in between
	durable(&o)
	second := &env{TB: t, url: e.url, sql: e.sql, sink: &sink{}, db: open(t, o)}
	second.table("t")
	second.run()
	e.run() // with a slot of its own
	e.table("t")
	id := 0
	for range 20 {
		for range 3 {
			id++
			a := e.insert(id)
			b := second.sink.tx(t)
			expect(t, b, fmt.Sprintf("insert public.t -> [%d]", id))
			if a.Position != b.Position || a.ID != b.ID {
				t.Errorf("%s %d and %s %d", a.Position, a.ID, b.Position, b.ID)
			}
		}
		p.Cut()
	}
	if second.db.Stats().Reconnects == 0 {
		t.Error("the connection was not cut")
	}
}

// The feed notices a dead connection even if neither side reports it.
// Shows R05 and S51.
func TestADeadConnectionIsNoticed(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	e := prepare(t, simple)
	p := testenv.NewProxy(t, e.url, testenv.ProxyOptions{})
	o := options(t, e.url)
	o.ReplicationURL, o.Heartbeat, o.Timeout = p.URL, 100*time.Millisecond, 2*time.Second
	durable(&o)
	e.db = open(t, o)
	e.table("t")
	e.run()
	e.insert(1)
	release := p.Hold(testenv.BothWays)
	e.exec(`INSERT INTO t VALUES (2)`)
	testenv.Eventually(t, "the feed is disconnected", func() bool { return !e.db.Stats().Connected })
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := e.db.Probe(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Probe = %v", err)
	}
	// The server still has the old connection; the lock is free when it is gone.
	p.Cut()
	release()
	expect(t, e.sink.tx(t), "insert public.t -> [2]")
	e.insert(3)
}

// Shows S51.
func TestAProbeReturnsOnceTheFeedHasCaughtUp(t *testing.T) {
	t.Parallel()
	e := start(t, simple, beat(time.Hour), func(o *postgres.Options) { o.Timeout = 2 * time.Hour })
	begin := time.Now()
	for range 20 {
		if err := e.db.Probe(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if d := time.Since(begin); d > 10*time.Second {
		testenv.TooSlow(t, "20 probes took %s", d)
	}
}

// An idle feed confirms log that does not concern it, so the server need not keep it.
// Shows R01.
func TestAnIdleFeedLetsGoOfTheLog(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	s := testenv.NewServer(t)
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.exec(simple)
	e.exec(`CREATE DATABASE elsewhere`)
	o := options(t, s.URL)
	o.Slot, o.Heartbeat = "idle", 50*time.Millisecond
	e.db = open(t, o)
	e.table("t")
	e.run()
	elsewhere := connect(t, strings.Replace(s.URL, "/postgres?", "/elsewhere?", 1))
	exec(t, elsewhere, `CREATE TABLE other (id int, pad text)`)
	for name, c := range map[string]func(string){"unpublished table": e.exec, "other database": func(sql string) { exec(t, elsewhere, sql) }} {
		c(`INSERT INTO other (id) SELECT i FROM generate_series(1, 200000) i`)
		end := e.value(`pg_current_wal_insert_lsn()`)
		testenv.Eventually(t, "the state of the slots", func() bool {
			// The server moves the start of the kept log when it records the running transactions,
			// which a checkpoint writes.
			e.exec(`CHECKPOINT`)
			return e.value(`(SELECT confirmed_flush_lsn >= '`+end+`' AND restart_lsn >= '`+end+`' FROM pg_replication_slots WHERE slot_name = 'idle')`) == "true"
		})
		t.Logf("%s: %s bytes kept", name, e.value(`(SELECT pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn) FROM pg_replication_slots)`))
	}
	// An idle feed writes nothing itself.
	before := e.value(`pg_current_wal_insert_lsn()`)
	beats := time.Now().Add(500 * time.Millisecond)
	testenv.Eventually(t, "the time has passed", func() bool { return time.Now().After(beats) })
	if grown := e.value(`pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '` + before + `')`); len(grown) > 3 {
		t.Errorf("the log grew by %s bytes", grown)
	}
	e.insert(1)
}

// Transactions that the sink has not received are not confirmed. A sink that blocks for longer than
// wal_sender_timeout does not cost the connection.
// Shows R02 and R04.
func TestABlockedSinkLosesNeitherChangesNorTheConnection(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	s := testenv.NewServer(t, "wal_sender_timeout=4s")
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.exec(simple)
	o := options(t, s.URL)
	o.Slot = "blocked" // the heartbeat is longer than the server's timeout
	e.db = open(t, o)
	e.table("t")
	e.run()
	block := make(chan struct{})
	e.sink.mu.Lock()
	e.sink.block = block
	e.sink.mu.Unlock()
	first := e.insert(1)
	pid := e.value(`(SELECT active_pid FROM pg_replication_slots)`)
	// more than the buffers of the connection hold
	e.exec(`INSERT INTO t SELECT i FROM generate_series(2, 50000) i`)
	until := time.Now().Add(6 * time.Second)
	testenv.Eventually(t, "the time has passed", func() bool { return time.Now().After(until) })
	var hi, lo uint64
	_, _ = fmt.Sscanf(e.value(`(SELECT confirmed_flush_lsn FROM pg_replication_slots)`), "%X/%X", &hi, &lo)
	if at := feed.Position(fmt.Sprintf("%016X", hi<<32|lo)); at >= first.Position {
		t.Errorf("%s is confirmed, the transaction ends at %s", at, first.Position)
	}
	if now := e.value(`(SELECT active_pid FROM pg_replication_slots)`); now != pid {
		t.Errorf("the connection was lost: %s, %s", pid, now)
	}
	close(block)
	if tx := e.sink.tx(t); len(tx.Changes) != 49999 {
		t.Errorf("%d changes", len(tx.Changes))
	}
}

// If the slot was dropped, moved or replaced, the feed is reset and goes on.
// Shows R06.
func TestALostOrReplacedSlotIsAReset(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]struct{ sql, reason string }{
		"dropped": {`SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()`, "the slot is gone"},
		"moved":   {`SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM pg_replication_slots WHERE database = current_database()`, "another process advanced the slot"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := prepare(t, simple)
			p := testenv.NewProxy(t, e.url, testenv.ProxyOptions{})
			o := options(t, e.url)
			o.ReplicationURL = p.URL
			durable(&o)
			e.db = open(t, o)
			e.table("t")
			e.run()
			e.insert(1)
			epoch := e.db.Stats().Epoch
			release := p.Hold(testenv.BothWays) // a new connection gets nowhere
			p.Cut()
			testenv.Eventually(t, "the state of the slots", func() bool {
				return e.value(`(SELECT active_pid IS NULL FROM pg_replication_slots WHERE database = current_database())`) == "true"
			})
			e.exec(`INSERT INTO t VALUES (2)`)
			e.exec(step.sql)
			release()
			p.Cut()
			if r := e.sink.reset(t); r.reason != step.reason {
				t.Errorf("reset: %s", r.reason)
			}
			testenv.Eventually(t, "the feed is connected", func() bool { return e.db.Stats().Connected })
			e.insert(3)
			if e.db.Stats().Epoch == epoch {
				t.Error("the epoch is the same")
			}
		})
	}
}

// Servers before version 18 can never decode changes that were made without a publication. So the
// slot is made again.
// Shows R20.
func TestAMissingPublicationIsAReset(t *testing.T) {
	t.Parallel()
	e := start(t, simple, durable, beat(50*time.Millisecond))
	e.table("t")
	e.insert(1)
	e.exec(`DROP PUBLICATION tidewire`)
	e.exec(`INSERT INTO t VALUES (2)`)
	for {
		r := e.sink.reset(t)
		if r.reason == "the publication was missing" || e.value("current_setting('server_version_num')") > "18" {
			break
		}
	}
	testenv.Eventually(t, "the feed is connected", func() bool { return e.db.Stats().Connected })
	e.table("t")
	for id := 3; ; id++ { // resets for the table that left the publication may still come
		e.exec(fmt.Sprintf("INSERT INTO t VALUES (%d)", id))
		if e.sink.await(t).tx != nil {
			return
		}
		e.table("t")
	}
}

// A slot that the server has invalidated is made again.
// Shows R06.
func TestAnInvalidatedSlotIsMadeAgain(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := testenv.NewServer(t, "max_slot_wal_keep_size=1MB", "max_wal_size=32MB", "min_wal_size=32MB")
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.exec(simple)
	p := testenv.NewProxy(t, e.url, testenv.ProxyOptions{})
	o := options(t, s.URL)
	o.Slot, o.ReplicationURL = "lost", p.URL
	e.db = open(t, o)
	e.table("t")
	e.run()
	e.insert(1)
	release := p.Hold(testenv.BothWays)
	p.Cut()
	testenv.Eventually(t, "the state of the slots", func() bool { return e.value(`(SELECT active_pid IS NULL FROM pg_replication_slots)`) == "true" })
	testenv.Eventually(t, "the state of the slots", func() bool {
		e.exec(`INSERT INTO other SELECT i FROM generate_series(1, 100000) i`)
		e.exec(`SELECT pg_switch_wal()`)
		e.exec(`CHECKPOINT`)
		return e.value(`(SELECT wal_status FROM pg_replication_slots)`) == "lost"
	})
	direct := options(t, s.URL)
	direct.Slot = o.Slot
	if find(t, open(t, direct).Check(t.Context()), postgres.CodeSlotLost).Fatal {
		t.Error("a lost slot is made again")
	}
	release()
	p.Cut()
	if r := e.sink.reset(t); r.reason != "the server has removed WAL that the slot needs" {
		t.Errorf("reset: %s", r.reason)
	}
	e.insert(2)
}

// One process reads the slot; another stands by and takes over.
// Shows S25.
func TestAStandbyTakesTheSlotOver(t *testing.T) {
	t.Parallel()
	e := prepare(t, simple)
	o := options(t, e.url)
	o.Heartbeat = 100 * time.Millisecond
	durable(&o)
	e.db = open(t, o)
	e.table("t")
	e.run()
	other := &env{TB: t, url: e.url, sql: e.sql, sink: &sink{}, db: open(t, o)}
	other.table("t")
	stop := run(t, other.db, other.sink)
	testenv.Eventually(t, "the feed stands by", func() bool { return other.db.Stats().StandingBy })
	for i := range 5 {
		e.insert(i)
	}
	if n := len(other.sink.rest()); n != 0 {
		t.Errorf("the standby was told %d things", n)
	}
	if err := e.stop(); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	other.sink.reset(t)
	other.insert(10)
	// A standby can be cancelled, and leaves nothing behind.
	third := open(t, o)
	stopThird := run(t, third, &sink{})
	testenv.Eventually(t, "the feed stands by", func() bool { return third.Stats().StandingBy })
	if err := stopThird(); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	// The lock ends with the server's process. Any of the feeds may take it first.
	e.exec(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()`)
	other.insert(11)
	if err := stop(); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// The server is killed, and started again.
// Shows S24.
func TestTheFeedOutlivesAKilledServer(t *testing.T) {
	t.Parallel()
	for _, slot := range []string{"", "killed"} {
		t.Run("slot "+slot, func(t *testing.T) {
			t.Parallel()
			s := testenv.NewServer(t)
			e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
			e.exec(simple)
			o := options(t, s.URL)
			o.Slot = slot
			e.db = open(t, o)
			def := e.table("t")
			e.run()
			e.insert(1)
			for i := range 3 {
				e.catchUp()
				if i == 1 {
					s.Stop()
				} else {
					s.Kill()
				}
				testenv.Eventually(t, "the feed is disconnected", func() bool { return !e.db.Stats().Connected })
				s.Start()
				e.sql = connect(t, s.URL)
				if slot == "" {
					e.sink.reset(t)
				} else {
					testenv.Eventually(t, "the feed is connected", func() bool { return e.db.Stats().Connected })
				}
				e.insert(2 + i)
				if rows, _ := e.snapshot(def); len(rows) != 2+i {
					t.Errorf("%d rows", len(rows))
				}
			}
		})
	}
}

// A read may see a commit that is not flushed, and that a crash then loses. Everything is read
// again.
// Shows R46.
func TestACrashThatLosesWhatWasReadIsAReset(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := testenv.NewServer(t, "wal_writer_delay=10s")
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.exec(simple)
	o := options(t, s.URL)
	o.Slot = "crash"
	e.db = open(t, o)
	def := e.table("t")
	e.run()
	e.insert(1)
	e.exec(`SET synchronous_commit = off; INSERT INTO t VALUES (2)`)
	if rows, _ := e.snapshot(def); len(rows) != 2 {
		t.Fatalf("rows %v", rows)
	}
	s.Kill()
	s.Start()
	e.sql = connect(t, s.URL)
	if r := e.sink.reset(t); r.reason != "the server may have lost commits that were read" {
		t.Errorf("reset: %s", r.reason)
	}
	if rows, _ := e.snapshot(def); len(rows) != 1 {
		t.Errorf("rows %v: the commit was not lost, so the test shows nothing", rows)
	}
	e.insert(3)
}

// A slot that waits for an open transaction says so, and Run can be cancelled meanwhile.
// Shows R07.
func TestASlotThatWaitsForATransactionSaysSo(t *testing.T) {
	t.Parallel()
	e := prepare(t, simple)
	e.table("t")
	long := connect(t, e.url)
	exec(t, long, `BEGIN; INSERT INTO other VALUES (1)`)
	stop := run(t, e.db, e.sink)
	testenv.Eventually(t, "the state of the sessions", func() bool {
		return e.value(`(SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'CREATE_REPLICATION_SLOT%' AND datname = current_database())`) == "1"
	})
	if err := stop(); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v", err)
	}
	testenv.Eventually(t, "the state of the slots", func() bool { return e.slots() == "none" })
	e.stop = run(t, e.db, e.sink)
	testenv.Eventually(t, "the state of the slots", func() bool { return !strings.HasPrefix(e.slots(), "none") })
	if n := len(e.sink.rest()); n != 0 {
		t.Errorf("%d events", n)
	}
	exec(t, long, `COMMIT`)
	e.sink.reset(t)
	e.insert(1)
}

// Shows S22.
func TestRunIsCalledOnce(t *testing.T) {
	t.Parallel()
	e := start(t, simple)
	if err := e.db.Run(t.Context(), e.sink); !errors.Is(err, postgres.ErrRunning) {
		t.Errorf("Run = %v", err)
	}
}

// Run returns when it is cancelled while there is no server.
// Shows S22.
func TestRunEndsWhenCancelledWithoutAServer(t *testing.T) {
	t.Parallel()
	s := testenv.NewServer(t)
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.db = open(t, options(t, s.URL))
	e.run()
	s.Kill()
	testenv.Eventually(t, "the feed reconnects", func() bool { return e.db.Stats().Reconnects > 1 })
	if err := e.stop(); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v", err)
	}
}

// A table joins the feed after the transactions that have written to it have ended, because their
// earlier changes would not come.
// Shows R20.
func TestATableJoinsOnceItsEarlierWritersHaveEnded(t *testing.T) {
	t.Parallel()
	e := start(t, simple)
	writer := connect(t, e.url)
	exec(t, writer, `BEGIN; INSERT INTO t VALUES (1)`)
	joined := make(chan *row.Table)
	go func() { joined <- e.table("t") }()
	waited := time.Now().Add(1500 * time.Millisecond)
	testenv.Eventually(t, "the time has passed", func() bool {
		select {
		case <-joined:
			t.Fatal("the table has joined")
		default:
		}
		return time.Now().After(waited)
	})
	exec(t, writer, `INSERT INTO t VALUES (2); COMMIT`)
	def := <-joined
	if rows, _ := e.snapshot(def); len(rows) != 2 {
		t.Errorf("rows %v", rows)
	}
	if n := len(e.sink.rest()); n != 0 {
		t.Errorf("%d events", n)
	}
	e.insert(3)
}

// A table that joins the feed while it is written to misses nothing: earlier changes are in the
// read.
// Shows R20.
func TestATableThatJoinsWhileItIsWrittenMissesNothing(t *testing.T) {
	t.Parallel()
	e := start(t, `CREATE TABLE seed (id int PRIMARY KEY)`, func(o *postgres.Options) { o.Tables = []feedName{named("seed")} })
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	writer := connect(t, e.url)
	for i := range 12 {
		e.exec(fmt.Sprintf(`CREATE TABLE j%d (id int PRIMARY KEY)`, i))
	}
	go func() {
		defer close(done)
		for n := 0; ctx.Err() == nil; n++ {
			var sql strings.Builder
			sql.WriteString("BEGIN;")
			for i := range 12 {
				fmt.Fprintf(&sql, "INSERT INTO j%d VALUES (%d);", i, n)
			}
			sql.WriteString("COMMIT")
			_, _ = writer.PgConn().Exec(context.Background(), sql.String()).ReadAll()
		}
	}()
	type joined struct {
		rows  int
		fence feed.Fence
	}
	var tables []joined
	for i := range 12 {
		def := e.table(fmt.Sprintf("j%d", i))
		rows, fence := e.snapshot(def)
		tables = append(tables, joined{len(rows), fence})
	}
	cancel()
	<-done
	if err := e.db.Probe(t.Context()); err != nil {
		t.Fatal(err)
	}
	events := e.sink.rest()
	for i, j := range tables {
		n := j.rows
		for _, ev := range events {
			for _, c := range ev.tx.Changes {
				if c.Table.Table == fmt.Sprintf("j%d", i) && !j.fence.Includes(ev.tx) {
					n++
				}
			}
		}
		if want := e.value(fmt.Sprintf("(SELECT count(*) FROM j%d)", i)); fmt.Sprint(n) != want {
			t.Errorf("j%d: %d rows, want %s", i, n, want)
		}
	}
}

// Run waits for transactions that were committed before the stream begins and are not visible yet,
// because they are not in the stream.
// Shows R46.
func TestTheStreamWaitsForEarlierCommitsToBecomeVisible(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := testenv.NewServer(t)
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.exec(simple)
	o := options(t, s.URL)
	o.Slot = "settle"
	e.db = open(t, o)
	def := e.table("t")
	e.run()
	if err := e.stop(); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	e.exec(`ALTER SYSTEM SET synchronous_standby_names = 'nobody'`)
	e.exec(`SELECT pg_reload_conf()`)
	testenv.Eventually(t, "the setting applies", func() bool { return e.value("current_setting('synchronous_standby_names')") == "nobody" })
	writer := connect(t, s.URL)
	committed := make(chan error, 1)
	go func() {
		_, err := writer.Exec(context.Background(), `INSERT INTO t VALUES (1)`)
		committed <- err
	}()
	testenv.Eventually(t, "the state of the sessions", func() bool {
		return e.value(`(SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep')`) == "1"
	})
	e.stop = run(t, e.db, e.sink)
	until := time.Now().Add(500 * time.Millisecond)
	testenv.Eventually(t, "the time has passed", func() bool { return time.Now().After(until) })
	if n := len(e.sink.rest()); n != 0 {
		t.Errorf("the stream has begun: %d", n)
	}
	e.exec(`ALTER SYSTEM RESET synchronous_standby_names`)
	e.exec(`SELECT pg_reload_conf()`)
	e.sink.reset(t)
	if rows, _ := e.snapshot(def); len(rows) != 1 {
		t.Errorf("rows %v", rows)
	}
	if err := <-committed; err != nil {
		t.Error(err)
	}
	e.insert(2)
}

// Transaction ids have 32 bits in the stream and 64 bits in snapshots. Here they pass the end of an
// epoch.
// Shows S14.
func TestTransactionIDsWrapAround(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	s := testenv.NewServer(t, "autovacuum=off")
	exec(t, connect(t, s.URL), `VACUUM FREEZE`) // otherwise the rows of the catalog would be in the future
	s.Stop()
	s.Exec("dd", "if=/dev/zero", "of=data/pg_xact/0FFF", "bs=8192", "count=32")
	s.Exec("pg_resetwal", "-D", "data", "-e", "5", "-x", "4294966996", "-u", "4294966000")
	s.Start()
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.exec(`CREATE TABLE t (id int PRIMARY KEY)`)
	o := options(t, s.URL)
	o.Slot = "wrap"
	e.db = open(t, o)
	def := e.table("t")
	e.run()
	const epoch = 1 << 32
	var last uint64
	over := 0
	for id := 1; over < 20; id++ {
		before, fence := e.snapshot(def)
		tx := e.insert(id)
		after, next := e.snapshot(def)
		if len(before) != id-1 || fence.Includes(tx) || len(after) != id || !next.Includes(tx) {
			t.Fatalf("transaction %d: included %v of %d rows, then %v of %d", tx.ID, fence.Includes(tx), len(before), next.Includes(tx), len(after))
		}
		if tx.ID <= last || tx.ID < 5*epoch {
			t.Fatalf("transaction %d after %d", tx.ID, last)
		}
		if last = tx.ID; last >= 6*epoch {
			over++
			e.catchUp()
			reconnects := e.db.Stats().Reconnects
			e.exec(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots`)
			e.exec(`CHECKPOINT`) // The server may write to its log at any time.
			testenv.Eventually(t, "the feed has reconnected", func() bool {
				stats := e.db.Stats()
				return stats.Reconnects > reconnects && stats.Connected
			})
		}
	}
}

// Whoever stops does not wait for a server that is silent.
func TestCloseDoesNotWaitForASilentServer(t *testing.T) {
	t.Parallel()
	server := testenv.NewServer(t)
	db, err := postgres.Open(t.Context(), options(t, server.URL))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.CheckSQL(t.Context(), "SELECT 1"); err != nil {
		t.Fatal(err)
	}
	server.Freeze()
	defer server.Thaw()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := db.CheckSQL(ctx, "SELECT 1"); err == nil {
		t.Error("a silent server has answered")
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		db.Close()
	}()
	select {
	case <-closed:
	case <-time.After(5 * time.Second):
		testenv.TooSlow(t, "Close waits for the server")
		<-closed
	}
}
