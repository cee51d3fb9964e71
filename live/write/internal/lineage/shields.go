package lineage

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// A column that is added to a block must change nothing else. INSERT INTO log SELECT * FROM moved
// would store it, to_json(moved) would include it, and DISTINCT would compare it. So these
// three are given the original columns, and any other use of whole rows prevents the addition.

// shieldReaders edits the readers of a block so that they miss its new columns, if it can.
func (r *rewrite) shieldReaders(b *block) bool {
	scope := r.tokens
	if b.name != "" && r.dialect == sqltext.PostgreSQL && !scope.contain("recursive") {
		scope = scope[slices.Index(scope, b.tokens.last())+1:]
	}
	if r.isUsedWhole(b.name, b.outputs, scope) {
		return false
	}
	for _, reader := range r.blocks {
		for _, from := range reader.sources {
			if from.block != b || from.kind != fromSource {
				continue
			}
			isShielded := r.shield(reader, from)
			if !isShielded {
				return false
			}
		}
	}
	return true
}

func (r *rewrite) shield(reader *block, from *source) bool {
	scope := slices.DeleteFunc(slices.Clone(reader.body), func(t sqltext.Token) bool {
		return from.block.tokens.at(0).Pos <= t.Pos && t.Pos <= from.block.tokens.last().Pos
	})
	if r.isUsedWhole(r.nameOf(from.alias), from.outputs, scope) || scope.contain("natural") {
		return false
	}
	for _, st := range reader.stars {
		if !slices.Contains(st.sources, from) {
			continue
		}
		isSpelledOut := r.spellOut(reader, st)
		if !isSpelledOut {
			return false
		}
	}
	for _, value := range from.wholeRows {
		isRebuilt := r.rebuildRow(from, value)
		if !isRebuilt {
			return false
		}
	}
	return true
}

// isUsedWhole reports whether a name may stand for all columns of a source in an unknown place.
// PostgreSQL reads moved.to_json as to_json(moved), unless that is a column.
func (s *Statement) isUsedWhole(name string, columns []output, scope tokens) bool {
	for i, t := range scope {
		if name == "" || s.nameOf(t) != name || s.understood[t.Pos] {
			continue
		}
		qualifiesColumn := scope.at(i+1).Is(".") && outputsNamed(columns, s.nameOf(scope.at(i+2))) != nil
		isColumnOrLabel := isAny(scope.at(i-1), ".", "as") || scope.at(i-2).Is(".") && isName(scope.at(i-1))
		// In an expression, a column takes precedence over a source of the same name.
		isOperand := isAny(scope.at(i-1), "by", "where", "and", "or", "=") && !scope.at(i+1).Is(".")
		isOwnColumn := isOperand && outputsNamed(columns, name) != nil
		if !qualifiesColumn && !isColumnOrLabel && !isOwnColumn {
			return true
		}
	}
	return false
}

// spellOut replaces a star by the columns of its subqueries and the stars of its tables.
func (r *rewrite) spellOut(reader *block, st star) bool {
	isBare := len(st.item) == 1
	if isBare && reader.mergesColumns {
		if reader.nestsJoins {
			return false
		}
		columns, ok := r.columnsOf(&source{block: reader, outputs: reader.joined}, st.item)
		r.replace(st.item, columns)
		return ok
	}
	var items []string
	for _, from := range st.sources {
		columns, ok := r.columnsOf(from, st.item)
		if !ok {
			return false
		}
		items = append(items, columns)
	}
	r.replace(st.item, strings.Join(items, ", "))
	return true
}

// columnsOf returns a list of the original columns of a source, for one mention of them all.
func (r *rewrite) columnsOf(from *source, mention tokens) (list string, ok bool) {
	if from.block == nil {
		return from.qualifier() + "*", true
	}
	mayBeStored := r.mayBeStored(mention)
	var items []string
	for _, o := range from.outputs {
		if len(outputsNamed(from.outputs, o.name)) != 1 || o.followsTable && mayBeStored {
			return "", false
		}
		items = append(items, from.qualifier()+sqltext.Quote(o.name))
	}
	return strings.Join(items, ", "), true
}

// mayBeStored reports whether the values of a part may reach more than the result. Its columns
// cannot be listed then, because a write must store a column that a migration adds at once.
func (r *rewrite) mayBeStored(part tokens) bool {
	if slices.ContainsFunc(r.outer.stars, func(st star) bool { return st.item[0] == part[0] }) {
		return false
	}
	afterWrites := slices.DeleteFunc(slices.Clone(r.tokens), func(t sqltext.Token) bool { return t.Pos <= r.lastWrite })
	mayBeReadEarlier := r.tokens.contain("recursive") && part[0].Pos < r.outer.body.at(0).Pos
	return part[0].Pos <= r.lastWrite || mayBeReadEarlier || r.callsVolatile(afterWrites)
}

// keepDistinct edits a block so that a new column keeps no duplicates, if it can.
func (r *rewrite) keepDistinct(b *block) bool {
	hasBranches := len(b.list) == 0
	branches := b.body.before(afterBranches...)
	isDistinct := !hasBranches && b.body.at(1).Is("distinct") && !b.body.at(2).Is("on")
	if hasBranches {
		later := branches.after("union").split("union")
		distinct := len(slices.DeleteFunc(slices.Clone(later), func(branch tokens) bool { return branch.beginWith("all") }))
		isDistinct = distinct > 0
		if len(branches.after("intersect", "except")) > 0 || isDistinct && distinct < len(later) {
			return false
		}
	}
	if !isDistinct {
		return true
	}
	isCopy := slices.Contains(r.copied, b.body.at(0))
	mayBeStored := b != r.outer && !isCopy && r.mayBeStored(b.body)
	var positions []string
	for i, o := range b.outputs {
		if o.isUnknown || o.followsTable && mayBeStored {
			return false
		}
		positions = append(positions, strconv.Itoa(i+1))
	}
	columns := strings.Join(positions, ", ")
	var opening, closing string
	switch {
	case r.dialect == sqltext.PostgreSQL && !hasBranches:
		r.replace(b.body[1:2], "DISTINCT ON ("+columns+")")
		return true
	case r.dialect == sqltext.PostgreSQL:
		opening = " SELECT DISTINCT ON (" + columns + ") * FROM ("
		closing = ") AS _united "
	case !isCopy: // SQLite lacks DISTINCT ON, and GROUP BY would reorder the statement's own rows.
		return false
	case hasBranches:
		opening = " SELECT * FROM ("
		closing = ") GROUP BY " + columns + " "
	default:
		closing = " GROUP BY " + columns + " "
	}
	// A branch shares these tokens with its UNION, which removes the duplicates for both.
	r.change(branches[0], func(e *edit) { e.opening = cmp.Or(opening, e.opening) })
	r.change(branches.last(), func(e *edit) { e.closing = cmp.Or(e.closing, closing) })
	return true
}
