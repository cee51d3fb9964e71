package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// A step with a where is a list whose items are the keys of the visible rows that match. They are
// selected, locked, and selected again, which drops those that changed while the lock waited. The
// selection does not lock by itself: under a role, that would skip the rows that the policies for
// UPDATE forbid, and these must reject the mutation.

const (
	// maxMatches bounds the rows that the conditions of one mutation find.
	maxMatches = 1000
	// foundPrefix, followed by a position in the primary key, names a part of a key that Tidewire
	// has looked up.
	foundPrefix = "found."
)

// counted is the result of a write with a where.
type counted struct {
	Count int `json:"count"`
}

// keyByFound makes the plan take its primary key from a [foundItem].
func (p *plan) keyByFound() {
	p.key, p.keys, p.keySources = p.table.Key, nil, nil
	for i := range p.key {
		name := foundPrefix + strconv.Itoa(i)
		p.keys = append(p.keys, name)
		p.keySources = append(p.keySources, source{param: name})
	}
}

func foundItem(t *row.Table, keyed row.Row) item {
	it := item{}
	for i, c := range t.Key {
		it[foundPrefix+strconv.Itoa(i)] = row.AppendJSON(nil, t.Columns[c].Type, keyed[c])
	}
	return it
}

// keysOf returns the primary keys in the results of [foundItem]. The list is never nil.
func keysOf(items []item) []json.RawMessage {
	keys := make([]json.RawMessage, len(items))
	for i, it := range items {
		parts := make([]json.RawMessage, len(it))
		for j := range parts {
			parts[j] = it[foundPrefix+strconv.Itoa(j)]
		}
		keys[i] = parts[0]
		if len(parts) > 1 {
			keys[i], _ = json.Marshal(parts) // They are valid JSON.
		}
	}
	return keys
}

// writeMatching does a step with a where.
func (q *sequence) writeMatching(ctx context.Context, s *step) error {
	items, err := q.match(ctx, s)
	if err == nil && len(items) == 0 && !s.MayMiss {
		err = q.final(recordGone())
	}
	if err != nil {
		return s.failed(nil, err)
	}
	q.matched += len(items)
	if _, err := q.writeEach(ctx, s, items); err != nil {
		return err
	}
	q.add(mutation.Record{Of: s.Entity, Matched: keysOf(items)})
	if s.Name != "" {
		q.result[s.Name] = counted{len(items)}
	}
	return nil
}

// unlessCascaded returns the error of an item, or nil if the item is a matched row that the
// deletion of an earlier one has deleted too, as a parent does its child. A row that has only
// become hidden still rejects the mutation.
func (q *sequence) unlessCascaded(ctx context.Context, s *step, it item, cause error) error {
	refusal, refused := errors.AsType[*mutation.Refusal](cause)
	if !refused || refusal.Code != wire.CodeRecordGone || s.Where == "" || !s.change.def.Delete {
		return cause
	}
	if q.speculation != nil { // An ordinary transaction decides.
		q.decided = false
		return cause
	}
	return s.change.perform(ctx, q.tx, q.inputOf(s, it), q, func(r *run) error {
		b := &builder{t: r.table}
		b.text("SELECT ", keyList(r.table), " FROM ", b.table())
		b.where(r.table.Key, r.keyed())
		remaining, err := q.tx.Select(ctx, b.query())
		if len(remaining) > 0 {
			return cause
		}
		return err
	})
}

// match locks the rows of a step, and returns their keys in order.
func (q *sequence) match(ctx context.Context, s *step) (items []item, err error) {
	d, err := s.where.decisionIn(ctx, q.in.actor)
	if err != nil {
		return nil, err
	}
	b, err := q.bindWhere(s, d)
	if err != nil {
		return nil, invalid(q.w.name, err)
	}
	if err := q.verify(ctx, s); err != nil {
		return nil, err
	}
	found, err := q.selectMatches(ctx, d, b)
	if err == nil && len(found) > 0 && !q.w.dialect().OneWriter {
		found, err = q.lockMatches(ctx, s, d, b, found)
	}
	for _, keyed := range found {
		items = append(items, foundItem(d.table, keyed))
	}
	return items, err
}

func (q *sequence) bindWhere(s *step, d *decision) (*query.Bound, error) {
	values := map[string]json.RawMessage{}
	for _, p := range d.q.InputParams() {
		if reference, found := s.where.references[p.Name]; found {
			values[p.Name] = q.columns[reference]
			continue
		}
		v := q.in.given[p.Name]
		if v == nil || string(v) == "null" {
			return nil, fmt.Errorf("%s is missing or null, and it chooses the rows", p.Name)
		}
		values[p.Name] = v
	}
	text, err := json.Marshal(values)
	if err != nil {
		return nil, err
	}
	b, err := d.bind(text, q.in.actor)
	if err != nil {
		return nil, err
	}
	return atTime(b, q.in.at), nil
}

func (q *sequence) selectMatches(ctx context.Context, d *decision, b *query.Bound) ([]row.Row, error) {
	room := maxMatches - q.matched
	inner := b.SQL(query.Read{Limit: room + 1})
	sql := "SELECT " + keyList(d.table) + " FROM (" + inner.SQL + ") AS matched ORDER BY " + columnList(d.table, d.table.Key)
	reader := d.within(q.tx, q.in.actor)
	rows, err := reader.Select(ctx, feed.Select{Table: d.table, SQL: sql, Args: inner.Args})
	switch {
	case reader.raisedAsRole:
		return nil, sqlrole.Error{Err: err}
	case len(rows) > room:
		return nil, q.final(mutation.Refuse("TOO_MANY_ROWS", fmt.Sprintf("%s matches more than %d rows, so none was changed", q.w.name, maxMatches)))
	}
	return rows, err
}

// lockMatches returns those of the found rows that still match when they are locked.
func (q *sequence) lockMatches(ctx context.Context, s *step, d *decision, b *query.Bound, found []row.Row) ([]row.Row, error) {
	err := s.change.perform(ctx, q.tx, q.in, q, func(r *run) error {
		// The condition may have been compiled for an earlier layout of the table.
		keys := make([]row.Row, len(found))
		for i, keyed := range found {
			r.in.given = foundItem(d.table, keyed)
			keys[i] = r.keyed()
		}
		return r.lockFound(ctx, keys)
	})
	if err != nil {
		return nil, err
	}
	locked := map[string]bool{}
	for _, keyed := range found {
		locked[string(d.table.AppendKey(nil, keyed))] = true
	}
	matching, err := q.selectMatches(ctx, d, b)
	return slices.DeleteFunc(matching, func(keyed row.Row) bool { return !locked[string(d.table.AppendKey(nil, keyed))] }), err
}

// preparedWhere is a condition as it applies to one actor. It is in the context under its *matcher.
type preparedWhere struct {
	decision *decision
	err      error
}

// prepareWhere prepares the conditions of a call before its transaction, because that may need
// connections and guards. An error waits there, so that a repetition still gets its stored answer.
func (a *audience) prepareWhere(ctx context.Context) context.Context {
	isOpen := func(v *exposure.View, suffices func(*query.Admission) bool) bool {
		s := &scope{keepsFilters: true}
		a.addView(ctx, s, v, query.AdmissionForm{})
		return len(s.open) > 0 || slices.ContainsFunc(s.conditional, func(v *view) bool {
			return v.whereDecides && v.guard == exposure.Allowed && suffices(v.Admission)
		})
	}
	isAllowed := func(v *exposure.View) bool {
		s := &scope{keepsFilters: true}
		a.addView(ctx, s, v, query.AdmissionForm{})
		// A guard that needs the input of a row cannot be asked here.
		return len(s.open) > 0 || slices.ContainsFunc(s.conditional, func(v *view) bool {
			return v.guard == exposure.Allowed || len(v.GuardInput) > 0
		})
	}
	for _, m := range a.w.matchers() {
		var p preparedWhere
		p.err = m.checkExposure(ctx, a.shown, isOpen, isAllowed)
		if errors.Is(p.err, errExposes) {
			p.err = a.withoutQuery(p.err)
		}
		if p.err == nil {
			p.decision, p.err = m.decisionIn(ctx, a.attributes())
		}
		ctx = context.WithValue(ctx, m, p)
	}
	return ctx
}

// withoutQuery rejects a where that needs a query which the actor does not get. If a guard has
// failed to answer, the client tries again.
func (a *audience) withoutQuery(cause error) error {
	for _, verdict := range a.verdicts {
		if verdict == exposure.Undecided {
			return mutation.Unavailable(cause)
		}
	}
	return &mutation.Refusal{Code: wire.CodeWriteForbidden, Message: "the user cannot query what the mutation's where reads", Err: cause}
}

func (m *matcher) decisionIn(ctx context.Context, actor json.RawMessage) (*decision, error) {
	if p, prepared := ctx.Value(m).(preparedWhere); prepared {
		return p.decision, p.err
	}
	d, err := m.decider.decisionFor(ctx, actor)
	if refused, ok := errors.AsType[*sqlrole.RefusedRole](err); ok {
		return nil, forbidden(refused.Error())
	}
	return d, err
}
