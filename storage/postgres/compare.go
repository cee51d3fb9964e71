package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// compare compares the catalog with what the feed knows about its tables. It does so at every
// heartbeat, and soon after the stream has described a table again. If rows have changed without a
// change in the stream, it raises the alarm.
func (d *Database) compare(ctx context.Context, alarm *alarm, wake chan<- struct{}) {
	t := time.NewTicker(d.opts.Heartbeat)
	defer t.Stop()
	var soon <-chan time.Time
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-d.look:
			// wait a little, because every TRUNCATE and ANALYZE makes the stream describe the table
			// again
			if soon == nil {
				soon = time.After(d.opts.Heartbeat / 20)
			}
		case <-soon:
			soon = nil
			err = d.compareOnce(ctx, alarm, wake)
		case <-t.C:
			err = d.compareOnce(ctx, alarm, wake)
		case request := <-d.coverage.requests:
			if !request.isOfPublication || !d.onlyGainedTables(ctx) {
				err = d.compareOnce(ctx, alarm, wake)
			}
			request.outcome <- err
		}
		if err != nil && ctx.Err() == nil {
			d.log.Warn("cannot check for schema changes", "error", err)
		}
	}
}

func (d *Database) compareOnce(ctx context.Context, alarm *alarm, wake chan<- struct{}) error {
	defer d.coverage.alarmDue.Store(false)
	reason, err := d.moved(ctx)
	if err != nil {
		return err
	}
	// This comes after the tables, so that none is found unfit later because of a change that this
	// has seen.
	other, err := d.republished(ctx)
	reason = cmp.Or(reason, other)
	if reason != "" { // the reason is found only once, so the alarm must keep it
		// The catalog shows an ATTACH PARTITION shortly before every session of the server reads
		// the partition.
		backoff.Sleep(ctx, d.opts.Heartbeat/20)
		d.coverage.resetDue.Store(true)
		alarm.set(reason)
		select {
		case wake <- struct{}{}: // the server answers the status, which wakes the reader
		default:
		}
	}
	return err
}

// moved compares all tables of the feed with the catalog, and adopts the new descriptions.
func (d *Database) moved(ctx context.Context) (reason string, err error) {
	if err := d.tables.hold(ctx); err != nil {
		return "", err
	}
	defer d.tables.release()
	before := d.tables.all()
	if len(before) == 0 {
		return "", nil
	}
	oids := make([]uint32, 0, len(before))
	for oid := range before {
		oids = append(oids, oid)
	}
	slices.Sort(oids)
	found, err := d.describe(ctx, `c.oid = ANY ($2::oid[])`, oidArray(oids))
	if err != nil {
		return "", err
	}
	for _, oid := range oids {
		var now *description
		if i := slices.IndexFunc(found, func(x *description) bool { return x.OID == oid }); i >= 0 {
			now = found[i]
		}
		f := before[oid]
		what := moved(f.told, f.last, now)
		for _, leaf := range f.passed {
			if what == "" && !slices.ContainsFunc(now.Nodes, func(n node) bool { return n.OID == leaf }) {
				what = "had a partition for a while"
			}
		}
		if what != "" && reason == "" {
			reason = "table " + f.last.name().String() + " " + what
			d.coverage.alarmDue.Store(true)
		}
		d.unblock(ctx, now)
		d.adopt(oid, f.last, now)
		d.tables.tell(oid, now, f.passed)
	}
	return reason, nil
}

// adopt adopts the new description of a table. A table that can no longer be followed leaves the
// feed.
func (d *Database) adopt(oid uint32, before, now *description) {
	switch {
	case now == nil || now.unfitAfter(before) != "" || now.Published == "" || before.name() != now.name():
		d.tables.remove(oid)
	case !now.same(before):
		d.tables.put(now)
	}
}

// same reports whether two descriptions are equal.
func (x *description) same(o *description) bool {
	return x.Identity == o.Identity && x.ViaRoot == o.ViaRoot && x.RowSecurity == o.RowSecurity &&
		slices.Equal(x.Nodes, o.Nodes) && x.layout().equal(o.layout())
}

// refresh adopts the current description of one table of the feed. It returns what happened to the
// table, as moved does.
func (d *Database) refresh(ctx context.Context, oid uint32) (what string, err error) {
	if err := d.tables.hold(ctx); err != nil {
		return "", err
	}
	defer d.tables.release()
	before := d.tables.all()[oid].last
	if before == nil {
		return "", nil
	}
	found, err := d.describe(ctx, `c.oid = $2::oid`, oidText(oid))
	if err != nil {
		return "", err
	}
	var now *description
	if len(found) > 0 {
		now = found[0]
	}
	d.unblock(ctx, now)
	d.adopt(oid, before, now)
	return moved(before, before, now), nil
}

// Probe implements [feed.Database]. It commits a message, and waits until the stream has delivered
// that transaction or one with a later id, which has also committed after the probe began. It does
// not use the message's position, which on some services is unrelated to those of the stream.
//
// A probe writes nothing if the stream is at the end of the log, so an idle database stays idle.
func (d *Database) Probe(ctx context.Context) error {
	conn, err := d.pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("postgres: probe: %w", err)
	}
	resets := d.Stats().Resets
	at := lsn(d.delivered.Load())
	rows, err := script(ctx, conn.PgConn(), d.ownScript(`SELECT CASE WHEN pg_current_wal_insert_lsn() = '`+at.String()+`'::pg_lsn THEN '0'
		WHEN pg_logical_emit_message(true, 'tidewire', '') IS NOT NULL THEN pg_current_xact_id() END, `+
		d.stampSQL()+`, `+setLocal("synchronous_commit", "'local'")))
	conn.Release()
	if err != nil {
		return fmt.Errorf("postgres: probe: %w", err)
	}
	xid, err := strconv.ParseUint(rows[0][0], 10, 64)
	if err != nil {
		return fmt.Errorf("postgres: probe: %w", err)
	}
	if xid != 0 { // A reset may be about to lower the position.
		at = 0
	}
	defer time.AfterFunc(probeLate, d.pulse.doubt).Stop()
	if err := d.coverage.check(ctx, rows[0][1]); err != nil {
		return fmt.Errorf("postgres: probe: check the publication: %w", err)
	}
	wait := backoff.Backoff{Initial: time.Millisecond, Max: probeEvery}
	for attempt := 1; !d.hasDelivered(at) || d.deliveredXID.Load() < xid; attempt++ {
		if d.Stats().Resets != resets { // The new stream may begin after the message.
			return d.Probe(ctx)
		}
		if !backoff.Sleep(ctx, wait.Delay(attempt)) {
			return fmt.Errorf("postgres: probe: the stream has not caught up: %w", ctx.Err())
		}
	}
	return nil
}

// hasDelivered reports whether the sink has received everything before a place in the log. Without
// a stream the position says nothing: it may be that of a server that has failed.
func (d *Database) hasDelivered(at lsn) bool {
	return d.Stats().Connected && !d.coverage.resetDue.Load() && d.delivered.Load() >= uint64(at)
}

// probeEvery is the longest time between two looks of a probe.
const probeEvery = 5 * time.Millisecond

func oidText(oid uint32) string { return strconv.FormatUint(uint64(oid), 10) }

func parseOID(s string) uint32 {
	n, _ := strconv.ParseUint(s, 10, 32)
	return uint32(n)
}

func columnOIDs(columns []relationColumn) []uint32 {
	out := make([]uint32, len(columns))
	for i, c := range columns {
		out[i] = c.oid
	}
	return out
}
