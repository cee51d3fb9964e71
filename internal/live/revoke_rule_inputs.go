package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// ruleInputs is what the access rules of a plan read. It tells a row that moves or is deleted from
// one that may have been revoked, and errs towards the latter.
type ruleInputs struct {
	q      *query.Query
	tables []query.RuleInput
	// unknown means that the rules are policies whose inputs were not found.
	unknown bool
	policed bool // the rows also pass a [Policy]
	// proofs are the tables of the own rule whose rows an entry holds as it holds includes.
	proofs []row.Name
}

// evidence is what a result knows about a transaction, beyond its changes.
type evidence struct {
	// had returns the version of a row of the table that the result had before, or nil. It stands
	// in for old rows that the feed lacks.
	table *row.Table
	had   func(key row.Value) row.Row
	// sameInnerRows means that the transaction has not changed the other rows by which the result's
	// own rule decides, and sameIncludes that it has not changed its includes or proofs.
	sameInnerRows, sameIncludes bool
}

func (e evidence) rulesOut(input query.RuleInput, proofs []row.Name) bool {
	if input.Subject {
		return false
	}
	if input.Included || slices.Contains(proofs, input.Table.Identity()) {
		return e.sameIncludes
	}
	return e.sameInnerRows
}

// maxExamined bounds the changes of a transaction that are compared with the inputs.
const maxExamined = 256

func ruleInputsOf(tp *template, q *query.Query) *ruleInputs {
	r := &ruleInputs{q: q, policed: tp.policy != nil}
	r.tables = q.RuleInputs()
	for _, n := range q.AllNested() {
		if n.Proof != nil { // Only a shared plan has proofs, and it takes its viewers' rules.
			continue
		}
		if n.Inherited { // The join takes the place of the rule.
			r.tables = append(r.tables, query.RuleInput{Table: n.Query.Table, Columns: n.Query.Filter, Included: true})
		}
		for _, input := range n.Query.RuleInputs() {
			input.Included = true
			input.Subject = false
			r.tables = append(r.tables, input)
		}
	}
	return r
}

// addProofs takes the proved form of the query, which may be nil.
func (r *ruleInputs) addProofs(p *query.Proved) {
	if p == nil {
		return
	}
	for _, n := range p.Includes.AllNested() {
		if proof := n.Proof; proof != nil && proof.Grant != nil {
			r.proofs = append(r.proofs, n.Query.Table.Identity())
		}
	}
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

func (r *ruleInputs) inputOf(t *row.Table, d rlsplan.Dependency) query.RuleInput {
	if t.Identity() == r.q.Table.Identity() && !r.q.Definition.Derived() {
		t = r.q.Table // Held rows have this layout.
	}
	input := query.RuleInput{Table: t}
	for i, c := range t.Columns {
		if d.Columns == nil || slices.Contains(d.Columns, c.Name) {
			input.Columns = input.Columns.With(i)
		}
	}
	return input
}

// apply reports whether the plan has any rule.
func (r *ruleInputs) apply() bool {
	return r.unknown || r.policed || len(r.tables) > 0 || r.q.Role != ""
}

// anyRisk is the risk of changes about which nothing is known.
func (r *ruleInputs) anyRisk() risk {
	if r.apply() {
		return risk{scope: anyRow}
	}
	return risk{}
}

// subject returns the table whose rows the query selects or aggregates.
func (r *ruleInputs) subject() *row.Table {
	for _, input := range r.tables {
		if input.Subject {
			return input.Table
		}
	}
	return r.q.Table
}

// riskToDeparted says what a transaction may take away from some rows that have left a result, or
// from their includes. The result itself still hears of its inner rows.
func (r *ruleInputs) riskToDeparted(tx *feed.Tx, rows map[row.Value]row.Row) risk {
	if len(tx.Changes) > maxExamined {
		return r.anyRisk()
	}
	had := func(key row.Value) row.Row { return rows[key] }
	return r.riskOf(tx.Changes, evidence{table: r.subject(), had: had, sameInnerRows: true})
}

// riskOf says what some changes may take away from a result.
func (r *ruleInputs) riskOf(changes []feed.Change, known evidence) (all risk) {
	if r.unknown {
		return r.anyRisk()
	}
	for i := 0; i < len(changes) && all.scope != anyRow; i++ {
		ch := &changes[i]
		for _, input := range r.tables {
			if input.Table.Identity() == ch.Table.Identity() && !known.rulesOut(input, r.proofs) {
				all.add(r.riskOfChange(input, ch, known))
			}
		}
		if r.policed && ch.Op != feed.Delete && r.q.Table.Identity() == ch.Table.Identity() {
			all.add(r.riskUnderPolicy(ch, known))
		}
	}
	return all
}

func (r *ruleInputs) riskUnderPolicy(ch *feed.Change, known evidence) risk {
	own := r.q.Table
	order, fits := layout.Of(own, ch.Table)
	if !fits || ch.New == nil {
		return risk{scope: anyRow}
	}
	now := order.Apply(ch.New)
	if known.had(own.KeyOf(now)) == nil {
		return risk{}
	}
	return risk{rewritten: []PolicyRow{{own, now}}}
}

func (r *ruleInputs) riskOfChange(input query.RuleInput, ch *feed.Change, known evidence) risk {
	worst := risk{scope: anyRow}
	if input.Included {
		worst.scope = includedRows
	}
	op := ch.Op
	if op == feed.Insert && input.Subject && input.Table == known.table {
		op = feed.Update // It may replace a row of the result.
	}
	if op == feed.Insert && !input.Denies || op == feed.Delete && !input.Grants {
		return risk{}
	}
	order, fits := layout.Of(input.Table, ch.Table)
	if op != feed.Update || !fits {
		return worst
	}
	old, now := order.Apply(ch.Old), order.Apply(ch.New)
	oldIsKnown := old != nil && old.Complete(input.Columns)
	if input.Table == known.table {
		held := known.had(input.Table.KeyOf(now))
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
// policy reads are not selected, and appear as NULL. The source rows of totals come from the feed.
func (r *ruleInputs) holds(held row.Row, columns row.Mask) bool {
	for i := range held {
		if columns.Has(i) && !r.q.Reads.Has(i) && !r.q.Definition.Derived() {
			return false
		}
	}
	return held.Complete(columns)
}
