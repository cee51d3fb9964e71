package live

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
)

// Reason is why an entry shows a row or does not.
type Reason string

// The reasons.
const (
	Shown     Reason = "shown"
	NoRow     Reason = "no row"    // the table has no row with the key
	Computed  Reason = "computed"  // the result's rows are groups or come from SQL, and none has the key
	Predicate Reason = "predicate" // the row does not match: Steps say why
	Denied    Reason = "policy"    // the policy hides it
	Undecided Reason = "failure"   // the policy could not decide
	Beyond    Reason = "limit"     // the row stands behind the last row shown
	Underway  Reason = "under way" // the database has the row, and the entry has not received it yet
)

// Explanation says why an entry shows a row or does not.
type Explanation struct {
	Reason  Reason   `json:"reason"`
	Index   int      `json:"index"`            // the row's place in the list, or -1
	Leaves  []string `json:"leaves,omitempty"` // conditions of the predicate, without values
	Error   string   `json:"error,omitempty"`  // the error of the policy
	Version uint64   `json:"version"`          // of the window
	// Guard says why the actor cannot subscribe, whatever Reason says. The engine leaves it empty.
	Guard string `json:"guard,omitempty"`
	// Steps are the tests that decided whether the row matches, through all subqueries.
	Steps []query.Step `json:"steps,omitempty"`
	// Costs say why the memory and the work of this result grow with the size of the tenant, if so.
	Costs []string `json:"costs,omitempty"`
}

// Explain says why an entry shows a row or does not. The key has the form that it has in a [Frame].
// Explain reads the row from the database. Its answer is for operators, not for subscribers.
func (e *Engine) Explain(ctx context.Context, en *Entry, key json.RawMessage) (Explanation, error) {
	en.mu.Lock()
	p, q, bound := en.plan, en.plan.q, en.bound
	en.mu.Unlock()
	if d := p.delegation; d != nil && d.denial != nil {
		return Explanation{Reason: Predicate, Index: -1, Version: en.Version(), Steps: []query.Step{{Text: d.denial.Error()}}}, nil
	}
	key = quoteTextKey(q.Table, key)
	if q.Definition.Derived() {
		x, err := en.explainDerived(key)
		x.Steps = append(p.grantSteps(), x.Steps...)
		x.Costs = costsOf(en)
		return x, err
	}
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	x, matches := Explanation{Index: -1, Reason: NoRow, Costs: costsOf(en)}, false
	r, err := e.readRow(p.readContext(ctx), q.Table, key, func(s feed.Snapshot, r row.Row) (err error) {
		matches, x.Steps, err = en.traceSecured(ctx, s, p, bound, r)
		return err
	})
	if err != nil {
		return Explanation{}, err
	}
	x.Steps = append(p.grantSteps(), x.Steps...)
	if r == nil {
		x.Version = en.Version()
		return x, nil
	}
	en.logMu.Lock()
	w := en.win
	x.Version = en.version
	limited, held := false, false
	if w != nil {
		limited = !w.Complete
		held = w.Get(q.Table.KeyOf(r)) != nil
		for i := range w.Shown() {
			if w.Slots[i].Image.Key == q.Table.KeyOf(r) {
				x.Index = i
			}
		}
	}
	en.logMu.Unlock()
	visible, failure := en.allows(q.Table, r)
	switch {
	case x.Index >= 0:
		x.Reason = Shown
	case !matches:
		x.Reason, x.Leaves = Predicate, bound.Explain(r)
	case failure != nil:
		x.Reason, x.Error = Undecided, failure.Error()
	case !visible:
		x.Reason = Denied
	case held || limited:
		x.Reason = Beyond
	default:
		x.Reason = Underway
	}
	return x, nil
}

// quoteTextKey makes a string of a key such as 42, if the key's only column has text.
func quoteTextKey(t *row.Table, key json.RawMessage) json.RawMessage {
	isText := len(t.Key) == 1 && t.Columns[t.Key[0]].Type.Kind == row.Text
	if !isText || bytes.HasPrefix(key, []byte(`"`)) || string(key) == "null" {
		return key
	}
	quoted, _ := json.Marshal(string(key)) // A string always encodes.
	return quoted
}

// costsOf returns [Explanation.Costs].
func costsOf(en *Entry) (costs []string) {
	for _, g := range en.Query().RuleCost().Growing {
		costs = append(costs, g.String())
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	fellBack := false
	switch kind := en.strategy().(type) {
	case gated:
		fellBack = kind.viewer.inner.gate == nil || kind.viewer.inner.gate.Wide
	case *dependent:
		fellBack = kind.proved != en.plan.proved
	case aggregated:
		fellBack = kind.proved != en.plan.proved
	}
	if fellBack {
		costs = append(costs, fmt.Sprintf("this result has fallen back to following all that its actor may see: "+
			"over %d rows of a rule's table belong to one row, too many included rows are hidden, "+
			"old rows are unknown, or the change feed was down", query.MaxProofRows))
	}
	return costs
}

// readRow reads the row with a key, and calls found in its snapshot. It returns nil if there is
// none.
func (e *Engine) readRow(ctx context.Context, t *row.Table, key json.RawMessage, found func(feed.Snapshot, row.Row) error) (r row.Row, err error) {
	parts := []json.RawMessage{key}
	if len(t.Key) > 1 {
		if err := json.Unmarshal(key, &parts); err != nil || len(parts) != len(t.Key) {
			return nil, fmt.Errorf("%w: a key of %s is an array of %d values", query.ErrInput, t.Name, len(t.Key))
		}
	}
	in := map[string]json.RawMessage{}
	var where []string
	for i, c := range t.Key {
		name := fmt.Sprint("k", i)
		if t.ExactKey.Has(c) {
			name = fmt.Sprint(query.KeyParam, i)
		}
		in[name] = parts[i]
		where = append(where, sqltext.Quote(t.Columns[c].Name)+" = $"+name)
	}
	q, err := query.Compile(query.Definition{Name: "explain", Columns: []string{}, From: t.Identity().String(), Where: strings.Join(where, " AND ")}, t)
	if err != nil {
		return nil, err
	}
	raw, err := json.Marshal(in)
	if err != nil {
		return nil, fmt.Errorf("%w: a key is JSON: %w", query.ErrInput, err)
	}
	input, err := q.Input(raw, nil)
	if err != nil {
		return nil, err
	}
	bound, err := q.Bind(input)
	if err != nil {
		return nil, err
	}
	err = e.opts.Database.Read(ctx, func(s feed.Snapshot) error {
		rows, err := selectRows(ctx, s, bound, 1, nil)
		if len(rows) > 0 {
			r = rows[0]
			return found(s, r)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRead, err)
	}
	return r, nil
}

// traceSecured is trace with the steps of row-level security. Where PostgreSQL evaluates policies,
// it is asked whether the actor's role gets the row.
func (en *Entry) traceSecured(ctx context.Context, s feed.Snapshot, p *plan, b *query.Bound, r row.Row) (bool, []query.Step, error) {
	var steps []query.Step
	for _, line := range p.q.RowSecurity {
		steps = append(steps, query.Step{Text: line, Holds: true})
	}
	snapshot, switches := s.(sqlrole.Snapshot)
	asRole := switches && p.q.AsRole()
	if asRole {
		if err := snapshot.Assume(ctx, new(p.delegation.config.Identity(en.actor))); err != nil {
			return false, nil, err
		}
	}
	matches, traced, err := trace(ctx, s, b, r)
	steps = append(steps, traced...)
	if err != nil || !matches || !asRole {
		return matches, steps, err
	}
	found, err := s.Select(ctx, selectByKeys(b, []row.Row{r}))
	verdict := query.Step{Text: "PostgreSQL shows the row to the role " + p.q.Role, Holds: len(found) > 0}
	return verdict.Holds, append(steps, verdict), err
}

// trace decides a row in a snapshot. A database without SQL lets pass what only SQL can decide.
func trace(ctx context.Context, s feed.Snapshot, b *query.Bound, r row.Row) (bool, []query.Step, error) {
	return b.Trace(r, func(t *row.Table, stmt query.Statement) (row.Row, error) {
		rows, err := s.Select(ctx, feed.Select{
			Table: t, SQL: stmt.SQL, Args: stmt.Args, Limit: 1,
			Match: func(row.Row) bool { return true }, Less: func(_, _ row.Row) bool { return false },
		})
		if len(rows) == 0 {
			return nil, err
		}
		return rows[0], err
	})
}

// explainDerived looks for a key in a result whose rows exist in no table.
func (en *Entry) explainDerived(key json.RawMessage) (Explanation, error) {
	want, err := row.CanonicalJSON(key)
	if err != nil {
		return Explanation{}, fmt.Errorf("%w: a key is JSON: %w", query.ErrInput, err)
	}
	en.logMu.Lock()
	defer en.logMu.Unlock()
	for i, s := range en.win.Slots[:en.win.Shown()] {
		if have, _ := row.CanonicalJSON(en.win.Query.Table.AppendKey(nil, s.Image.Row)); bytes.Equal(have, want) {
			return Explanation{Reason: Shown, Index: i, Version: en.version}, nil
		}
	}
	hint := query.Step{Text: "the database computes this result: explain a row behind it with a query of that row's entity"}
	return Explanation{Reason: Computed, Index: -1, Version: en.version, Steps: []query.Step{hint}}, nil
}

// grantSteps names the missing grant for which a plan reads a table as empty, if there is one.
func (p *plan) grantSteps() []query.Step {
	if p.catalog == nil || p.catalog.secured == nil || p.catalog.secured.withheld == nil {
		return nil
	}
	return []query.Step{{Text: p.catalog.secured.ungranted.Error()}}
}
