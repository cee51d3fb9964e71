package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// coverage keeps data from overtaking a change that the publication has left out, such as the
// delete of a membership. The stream does not announce that the publication was altered, but it
// describes its tables again. So the catalog is asked before such a transaction is delivered, and
// by each probe. A stamp of the publication makes that one short query while nothing has changed.
type coverage struct {
	// requests asks [Database.compare] to look at once.
	requests chan comparison
	// checked is the last stamp for which any due alarm has been raised.
	checked atomic.Value
	// resetDue is set from an alarm until the next reset.
	resetDue atomic.Bool
	// alarmDue is set while a comparison has adopted a description, and has yet to raise its alarm.
	alarmDue atomic.Bool
}

// comparison is a request to [Database.compare].
type comparison struct {
	isOfPublication bool       // nothing else is suspected to have changed
	outcome         chan error // has room for one
}

// stampSQL is an expression that changes when the publication or its list of tables does.
func (d *Database) stampSQL() string {
	return `(SELECT pg_catalog.concat_ws('/', p.oid, p.xmin,
		(SELECT pg_catalog.sum(r.oid::int8) FROM pg_catalog.pg_publication_rel r WHERE r.prpubid = p.oid))
		FROM pg_catalog.pg_publication p WHERE p.pubname = '` + d.opts.Publication + `')`
}

// check returns when the alarm has been raised for whatever the publication with a stamp leaves
// out.
func (c *coverage) check(ctx context.Context, stamp string) error {
	if c.checked.Load() == stamp {
		return nil
	}
	err := c.await(ctx, comparison{isOfPublication: true})
	if err == nil {
		c.checked.Store(stamp)
	}
	return err
}

func (c *coverage) await(ctx context.Context, request comparison) error {
	request.outcome = make(chan error, 1)
	select {
	case c.requests <- request:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-request.outcome:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// onlyGainedTables reports whether the publication still has all that it had for the feed. That
// saves the comparison of all tables when one is added.
func (d *Database) onlyGainedTables(ctx context.Context) bool {
	followed := d.tables.all()
	rows, err := d.query(ctx, `SELECT p.oid::text || '/' || p.xmin::text, 'table ' || r.oid
		FROM pg_publication p LEFT JOIN pg_publication_rel r ON r.prpubid = p.oid WHERE p.pubname = $1`, d.opts.Publication)
	if err != nil || len(rows) == 0 || rows[0][0] != d.watch.version {
		return false
	}
	listed := map[string]bool{}
	for _, r := range rows {
		listed[r[1]] = true
	}
	for _, f := range followed {
		if strings.HasPrefix(f.told.Published, "table ") && !listed[f.told.Published] {
			return false
		}
	}
	return true
}

// checkCoverage resets the sink before the present transaction if earlier changes may be missing.
// Those include a migration that has given rows other keys, after which the sink would not
// recognize the rows that are deleted.
func (s *stream) checkCoverage() error {
	if len(s.redescribed) == 0 || s.alarm == nil || s.skip || len(s.tx.Changes) == 0 {
		return nil
	}
	state, err := s.readCatalogState(s.d.query)
	if err == nil && state.mayBeAltering { // The present transaction may not be visible yet.
		state, err = s.readCatalogState(s.d.catalog)
	}
	s.redescribed = nil
	if err == nil && (state.hasAlteredKey || s.d.coverage.alarmDue.Load()) {
		err = s.d.coverage.await(s.ctx, comparison{})
	}
	if err == nil {
		err = s.d.coverage.check(s.ctx, state.stamp)
	}
	if err != nil {
		return fmt.Errorf("postgres: check the publication: %w", err)
	}
	if reason := s.alarm.take(); reason != "" {
		s.reset(lsn(s.d.delivered.Load()), reason)
	}
	return nil
}

// catalogState is about the publication and the [stream.knownKeys].
type catalogState struct {
	stamp         string
	hasAlteredKey bool
	// mayBeAltering means that the present transaction or a later one has begun to alter a key. An
	// earlier one has ended, or its lock would have held back the present changes.
	mayBeAltering bool
}

func (s *stream) readCatalogState(run func(context.Context, string, ...string) ([][]string, error)) (catalogState, error) {
	sql := "SELECT " + s.d.stampSQL() + `, bool_or(a.xmin::text <> known.version),
			bool_or(pg_catalog.age(a.xmax) <= pg_catalog.age($4::xid))
		FROM unnest($1::oid[], $2::int2[], $3::text[]) known (rel, num, version)
		JOIN pg_catalog.pg_attribute a ON a.attrelid = known.rel AND a.attnum = known.num`
	rows, err := run(s.ctx, sql, append(s.knownKeys(), fmt.Sprint(uint32(s.tx.ID)))...)
	if err != nil {
		return catalogState{}, err
	}
	return catalogState{stamp: rows[0][0], hasAlteredKey: rows[0][1] == "t", mayBeAltering: rows[0][2] == "t"}, nil
}

// knownKeys returns three arrays with the key columns of the tables that were described again.
func (s *stream) knownKeys() []string {
	var tables, numbers, versions []uint32
	followed := s.d.tables.all()
	for oid := range s.redescribed {
		told := followed[s.d.tables.root(oid)].told
		if told == nil {
			continue
		}
		for _, c := range told.Columns {
			if slices.Contains(told.key(), c.Name) {
				tables = append(tables, told.OID)
				numbers = append(numbers, uint32(c.Num))
				versions = append(versions, parseOID(c.Version))
			}
		}
	}
	return []string{oidArray(tables), oidArray(numbers), oidArray(versions)}
}
