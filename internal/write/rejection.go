package write

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
)

// The functions here explain a rejection from values already in memory. A further read would let
// clients tell a hidden row from a missing one by the response time.

const maxRowOperands = 32

// refusalOutermost moves an explanation inside its refusal, for callers that use a type assertion.
func refusalOutermost(err error) error {
	why, explained := errors.AsType[*rejection.Write](err)
	refusal, refused := errors.AsType[*mutation.Refusal](err)
	if !explained || !refused {
		return err
	}
	outer := *refusal
	outer.Err = why
	return &outer
}

// explainNullClaim explains an error of the database if a required column takes its value from a
// claim that is missing or null.
func (r *run) explainNullClaim(ctx context.Context, err error) error {
	_, refused := errors.AsType[*mutation.Refusal](err)
	if refused || r.temporary(ctx, err) {
		return err
	}
	for _, s := range r.sets {
		path, isClaim := strings.CutPrefix(s.param, actorPrefix)
		column := r.table.Columns[s.column]
		if !isClaim || !column.NotNull || path == "id" {
			continue
		}
		if value, _ := r.in.attribute(path); string(value) == "null" {
			return &rejection.Write{
				Err: err, Cause: "A required column is set from a claim that is missing or null.",
				Rule:     column.Name + ": $" + s.param,
				Operands: []rejection.Operand{rejection.NewOperand("actor.claims."+path, nil)},
				Blamed:   []string{path},
			}
		}
	}
	return err
}

// notFound explains that the visible rule selected no row for the key.
func (r *run) notFound(err error) error {
	if strings.TrimSpace(r.w.entity.Visible) == "" {
		return err
	}
	operands := r.in.actorOperands(r.seen)
	for _, name := range r.keys {
		operands = append(operands, rejection.NewOperand("input."+name, r.in.given[name]))
	}
	return &rejection.Write{
		Err: err, Cause: "The row does not exist, or this rule hides it.",
		Rule: r.ruleLine("visible", r.w.entity.Visible), Operands: operands, Blamed: claimsOf(r.seen),
	}
}

// oldRowFails explains that a visible row may not be updated or deleted.
func (r *run) oldRowFails(err error, old row.Row) error {
	rule := r.ruleLine(r.w.namedRule())
	blamed := claimsOf(r.alone.oldRule)
	if rule == "" { // access was revoked while the write waited for the row
		rule = r.ruleLine("visible", r.w.entity.Visible)
		blamed = claimsOf(r.seen)
	}
	return r.rowFails(err, "The existing row fails this rule.", rule, r.ours, old, blamed)
}

// newRowFails explains that the row fails the rules as it would be after the write.
func (r *run) newRowFails(err error, attempted row.Row) error {
	rules := r.ruleLine(r.w.resultRule()) + "\n" + r.ruleLine("visible", r.ours.Definition.EntityVisible)
	if rules = strings.TrimSpace(rules); rules == "" { // a trigger removed the row
		return err
	}
	return r.rowFails(err, "The row would fail a rule after the write.", rules, r.result, attempted, r.blamedForNewRow(attempted))
}

func (r *run) rowFails(err error, cause, rule string, q *query.Query, record row.Row, blamed []string) error {
	operands := append(r.in.actorOperands(q), r.rowOperands(record, q.Filter.Has)...)
	return &rejection.Write{Err: err, Cause: cause, Rule: rule, Operands: operands, Blamed: blamed}
}

// policyFails explains a denial by the policy. That is a function, which may read any column
// unless the entity lists them.
func (r *run) policyFails(err error, record row.Row) error {
	read := slices.Concat(r.table.Key, r.w.policyColumns(r.plan))
	return &rejection.Write{
		Err: err, Cause: "The entity's policy denies the row.", Rule: r.w.entity.Name + ".policy",
		Operands: r.rowOperands(record, func(c int) bool { return slices.Contains(r.seen.Columns, c) && slices.Contains(read, c) }),
	}
}

func (r *run) ruleLine(key, condition string) string {
	if condition = strings.TrimSpace(condition); condition == "" {
		return ""
	}
	return r.w.entity.Name + "." + key + ": " + condition
}

// actorOperands returns the attributes that a query reads, also through named rules. SQL treats a
// null claim as a missing one.
func (in *input) actorOperands(q *query.Query) (operands []rejection.Operand) {
	for _, name := range q.ActorParams() {
		path := strings.TrimPrefix(name, actorPrefix)
		value, err := in.attribute(path)
		if err != nil || string(value) == "null" {
			value = nil
		}
		if path != "id" {
			name = "actor.claims." + path
		}
		operands = append(operands, rejection.NewOperand(name, value))
	}
	return operands
}

func (r *run) rowOperands(record row.Row, include func(column int) bool) (operands []rejection.Operand) {
	for i, c := range r.table.Columns {
		if i < len(record) && include(i) && len(operands) < maxRowOperands {
			operands = append(operands, rejection.NewOperand("row."+c.Name, row.AppendJSON(nil, c.Type, record[i])))
		}
	}
	return operands
}

// updated returns a copy of a row with new values in some columns.
func updated(old row.Row, columns []int, values []row.Value) row.Row {
	record := slices.Clone(old)
	for i, c := range columns {
		record[c] = values[i]
	}
	return record
}
