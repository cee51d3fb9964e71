package live

import (
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/layout"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// ruleInputs is what the access rules of a plan read. It tells a row that moves or is deleted from
// one that may have been revoked, and errs towards the latter.
type ruleInputs struct {
	own    *row.Table // whose rows the window holds
	tables []plans.RuleInput
	// unknown means that the rules are a function or policies that the database evaluates.
	unknown bool
}

// maxExamined bounds the changes of a transaction that are compared with the inputs.
const maxExamined = 256

func ruleInputsOf(tp *template, q *query.Query) *ruleInputs {
	r := &ruleInputs{own: q.Table, unknown: tp.policy != nil || q.Role != ""}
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
			r.tables = append(r.tables, input)
		}
	}
	return r
}

// apply reports whether the plan has any rule.
func (r *ruleInputs) apply() bool { return r.unknown || len(r.tables) > 0 }

// mayRevoke reports whether a transaction may take access away from a result. held returns the rows
// that the result had before, which stand in for old rows that the feed lacks.
func (r *ruleInputs) mayRevoke(tx *feed.Tx, held func(key row.Value) *image) bool {
	if r.unknown || len(tx.Changes) > maxExamined {
		return r.apply()
	}
	for i := range tx.Changes {
		ch := &tx.Changes[i]
		for _, input := range r.tables {
			if input.Table.Identity() == ch.Table.Identity() && r.changes(input, ch, held) {
				return true
			}
		}
	}
	return false
}

func (r *ruleInputs) changes(input plans.RuleInput, ch *feed.Change, held func(key row.Value) *image) bool {
	switch ch.Op {
	case feed.Insert:
		return input.Denies
	case feed.Delete:
		return input.Grants
	}
	order, fits := layout.Of(input.Table, ch.Table)
	if ch.Op != feed.Update || !fits {
		return true
	}
	old, now := order.Apply(ch.Old), order.Apply(ch.New)
	if old != nil && old.Complete(input.Columns) {
		return input.Columns.Differs(old, now)
	}
	if input.Table != r.own {
		return true
	}
	if img := held(r.own.KeyOf(now)); img != nil {
		return !img.row.Complete(input.Columns) || input.Columns.Differs(img.row, now)
	}
	return input.Grants || input.Included
}
