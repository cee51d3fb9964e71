package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/layout"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// ruleInputs is what the access rules of a plan read. It tells a row that moves or is deleted from
// one that may have been revoked, and errs towards the latter.
type ruleInputs struct {
	q      *query.Query
	tables []plans.RuleInput
	// unknown means that the rules are a function, or policies whose inputs were not found.
	unknown bool
}

// maxExamined bounds the changes of a transaction that are compared with the inputs.
const maxExamined = 256

func ruleInputsOf(tp *template, q *query.Query) *ruleInputs {
	r := &ruleInputs{q: q, unknown: tp.policy != nil}
	r.tables = plans.Of(q).RuleInputs()
	for _, n := range q.AllNested() {
		if plans.Of(n).Proof != nil { // Only a shared plan has proofs, and it takes its viewers' rules.
			continue
		}
		if plans.Of(n).Inherited { // The join takes the place of the rule.
			r.tables = append(r.tables, plans.RuleInput{Table: n.Query.Table, Columns: n.Query.Filter, Included: true})
		}
		for _, input := range plans.Of(n.Query).RuleInputs() {
			input.Included = true
			input.Subject = false
			r.tables = append(r.tables, input)
		}
	}
	return r
}

// addPolicies adds what the policies of one table read, if PostgreSQL evaluates them. watched has
// the other tables of the query and of its policies.
func (r *ruleInputs) addPolicies(p *rlsplan.Plan, watched []watchedTable) {
	r.unknown = r.unknown || p.Own.Table == row.Name{} || r.q.Definition.SQL != ""
	isOwn := p.Own.Table == r.q.Table.Identity() && !r.q.Definition.Derived()
	if isOwn {
		input := r.inputOf(r.q.Table, p.Own)
		input.Subject = true
		r.tables = append(r.tables, input)
	}
	for _, w := range watched {
		if w.table.Identity() == p.Own.Table {
			input := r.inputOf(w.table, p.Own)
			input.Included = true
			r.tables = append(r.tables, input)
		}
		for _, d := range p.Depends {
			if w.table.Identity() == d.Table {
				input := r.inputOf(w.table, d)
				input.Grants = true
				input.Denies = true
				input.Included = !isOwn
				r.tables = append(r.tables, input)
			}
		}
	}
}

func (r *ruleInputs) inputOf(t *row.Table, d rlsplan.Dependency) plans.RuleInput {
	if t.Identity() == r.q.Table.Identity() && !r.q.Definition.Derived() {
		t = r.q.Table // Held rows have this layout.
	}
	input := plans.RuleInput{Table: t}
	for i, c := range t.Columns {
		if d.Columns == nil || slices.Contains(d.Columns, c.Name) {
			input.Columns = input.Columns.With(i)
		}
	}
	return input
}

// apply reports whether the plan has any rule.
func (r *ruleInputs) apply() bool { return r.unknown || len(r.tables) > 0 || r.q.Role != "" }

// anyRisk is the risk of changes about which nothing is known.
func (r *ruleInputs) anyRisk() risk {
	if r.apply() {
		return risk{scope: anyRow}
	}
	return risk{}
}

// riskOf says what a transaction may take away from a result. had returns the version of a row that
// the result had before, or nil. It stands in for old rows that the feed lacks.
func (r *ruleInputs) riskOf(tx *feed.Tx, had func(key row.Value) row.Row) (all risk) {
	if r.unknown || len(tx.Changes) > maxExamined {
		return r.anyRisk()
	}
	for i := 0; i < len(tx.Changes) && all.scope != anyRow; i++ {
		ch := &tx.Changes[i]
		for _, input := range r.tables {
			if input.Table.Identity() == ch.Table.Identity() {
				all.add(r.riskOfChange(input, ch, had))
			}
		}
	}
	return all
}

func (r *ruleInputs) riskOfChange(input plans.RuleInput, ch *feed.Change, had func(key row.Value) row.Row) risk {
	worst := risk{scope: anyRow}
	if input.Included {
		worst.scope = includedRows
	}
	if ch.Op == feed.Insert && !input.Denies || ch.Op == feed.Delete && !input.Grants {
		return risk{}
	}
	order, fits := layout.Of(input.Table, ch.Table)
	if ch.Op != feed.Update || !fits {
		return worst
	}
	old, now := order.Apply(ch.Old), order.Apply(ch.New)
	oldIsKnown := old != nil && old.Complete(input.Columns)
	if input.Table == r.q.Table {
		held := had(input.Table.KeyOf(now))
		if held == nil && input.Subject {
			return risk{}
		}
		if held != nil && !oldIsKnown {
			old = held
			oldIsKnown = r.holds(held, input.Columns)
		}
	}
	switch {
	case oldIsKnown && !input.Columns.Differs(old, now):
		return risk{}
	case input.Subject:
		return risk{moved: []feed.Change{*ch}}
	}
	return worst
}

// holds reports whether a row of the result has the values of some columns. Those that only a
// policy reads are not selected, and appear as NULL.
func (r *ruleInputs) holds(held row.Row, columns row.Mask) bool {
	for i := range held {
		if columns.Has(i) && !r.q.Reads.Has(i) {
			return false
		}
	}
	return held.Complete(columns)
}
