package write

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
)

// With MayHide, the entity's visible is no part of the rules for the new row. It judges the masked
// row instead: the new one with the listed columns at their old values. That costs nothing unless
// the update or a trigger changes another column that visible reads.

// hides reports whether the write may take its row out of the entity's visible.
func (w *Write) hides() bool {
	return len(w.def.MayHide) > 0 && strings.TrimSpace(w.entity.Visible) != ""
}

// compileMayHide checks the listed columns, after the rules have been compiled.
func (w *Write) compileMayHide(p *plan) error {
	isSteered := func(s source) bool { return s.fromClient() || strings.HasPrefix(s.param, stepPrefix) }
	for _, name := range w.def.MayHide {
		c := p.table.Column(name)
		isChosen := func(s set) bool { return s.column == c && slices.ContainsFunc(s.leaves(), isSteered) }
		switch {
		case c < 0:
			return misdeclared("may_hide: table %s has no column %q", p.table.Name, name)
		case slices.Contains(p.table.Key, c):
			return misdeclared("may_hide: column %s is the key, which does not change", name)
		case slices.ContainsFunc(p.sets, isChosen) && !(w.hasUpdateCheck() && p.proposed.Filter.Has(c)):
			return misdeclared("may_hide: the client chooses %s, and could give the row to anybody: limit that column in the entity's update_check", name)
		}
		p.masked = append(p.masked, c)
	}
	return nil
}

// checkMaskedProposal judges the masked row before the update, when it cannot authorize itself.
func (r *run) checkMaskedProposal(ctx context.Context, old row.Row, columns []int, values []row.Value) (err error) {
	if !r.w.hides() {
		return nil
	}
	given := map[int]row.Value{}
	for i, c := range columns {
		if !slices.Contains(r.masked, c) {
			given[c] = values[i]
		}
	}
	r.judgedVisible, err = r.requireVisible(ctx, r.sets, old, given)
	return err
}

// checkMaskedRow judges the masked row again, if triggers have made it another.
func (r *run) checkMaskedRow(ctx context.Context, old, stored row.Row) error {
	if !r.w.hides() || stored == nil {
		return nil
	}
	masked := slices.Clone(stored)
	given := map[int]row.Value{}
	for c, column := range r.table.Columns {
		if slices.Contains(r.masked, c) {
			masked[c] = old[c]
		}
		if !column.Computed && (r.visible.Filter.Has(c) || slices.Contains(r.masked, c)) {
			given[c] = masked[c]
		}
	}
	if !r.visible.Filter.Differs(r.judgedVisible, masked) {
		return nil
	}
	readsOwnTable := func(t *row.Table) bool { return t.Identity() == r.table.Identity() }
	if slices.ContainsFunc(r.visible.InnerTables(), readsOwnTable) { // By now the row could authorize itself.
		return r.newRowFails(r.ruleDenial(), masked)
	}
	if err := r.requireAlone(); err != nil {
		return err
	}
	_, err := r.requireVisible(ctx, nil, nil, given)
	return err
}

// requireVisible returns the stored row with some other values, if that is visible. amounts says
// which values are added. known is the stored row if it has passed already, and otherwise nil.
func (r *run) requireVisible(ctx context.Context, amounts []set, known row.Row, given map[int]row.Value) (row.Row, error) {
	o, err := r.loadOrigins(ctx)
	if err != nil {
		return nil, err
	}
	judge := *r
	judge.plan = &plan{table: r.table, key: r.key, sets: amounts, proposed: r.visible}
	judge.strictness = r.strictness
	c := &precheck{proposal: proposal{plan: judge.plan, origins: o, key: r.keyValues(), given: given}}
	if known != nil && !c.changes(judge.ruleColumns()...) {
		return known, nil
	}
	judge.fenced = true
	c.include(judge.ruleColumns())
	selection, err := judge.selectProposed(c)
	if err != nil {
		return nil, err
	}
	if r.selectsVerdict() {
		selection.Table = &r.withVerdict
	}
	results, err := r.exec(ctx, sqltx.Statement{Select: selection})
	if err != nil {
		return nil, err
	}
	masked, visible, err := judge.verdict(ctx, c, results)
	if err == nil && !visible {
		err = r.newRowFails(r.ruleDenial(), masked)
	}
	return masked, err
}

// contradicted names the columns whose declared values make a condition fail for any row and actor,
// or returns "".
func (w *Write) contradicted(p *plan, condition *query.Query) string {
	var names []string
	for _, s := range p.sets {
		c := p.table.Columns[s.column]
		if s.adds || !s.isFixed() {
			continue
		}
		v := row.IntValue(0) // Of a time, it is only known that it is not NULL.
		var err error
		if s.now == "" {
			v, err = valueOf(c.Type, s.literal)
		}
		if err == nil && condition.Excludes(s.column, v, s.now == "") {
			names = append(names, c.Name)
		}
	}
	return strings.Join(names, ", ")
}

// HiddenByPolicy names the columns whose declared values make the new row of an update fail
// PostgreSQL's policies for SELECT, as far as those are translated.
func (w *Write) HiddenByPolicy(ctx context.Context) (all []string) {
	for _, part := range append(w.parts(), w) {
		p := part.plan.Load()
		if p == nil || !part.entity.RowSecurity || part.def.Update == nil ||
			!slices.ContainsFunc(p.sets, set.isFixed) {
			continue
		}
		policies := decider{db: w.db, catalog: w.catalog, define: func(context.Context, *dbschema.Description) (question, error) {
			return question{def: query.Definition{Name: w.name, Entity: part.entity.Name, Columns: []string{}, Every: time.Hour}, table: p.table}, nil
		}}
		d, err := policies.decisionFor(ctx, query.Attributes(anyUser, nil))
		if err != nil { // Other checks report policies that cannot be used.
			continue
		}
		if columns := part.contradicted(p, d.q); columns != "" {
			all = appendNew(all, columns)
		}
	}
	return all
}
