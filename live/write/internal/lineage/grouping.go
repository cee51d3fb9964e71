package lineage

import (
	"slices"
	"strconv"
)

// ROLLUP, CUBE and GROUPING SETS put NULL in the columns that a subtotal is not grouped by. A key
// that is NULL stands for no row, so it is unusable if it can vanish while other columns remain.

func (s *Statement) markErasableKeys(b *block) {
	items := b.body.after("group").skip(1).skipAny("all", "distinct").before(afterFrom...)
	if !b.isSelect() || !items.contain("rollup", "cube", "sets") {
		return
	}
	if s.views > 0 {
		markMixable(b.sources)
	}
	for i, o := range b.outputs {
		b.outputs[i].reads = changed(o.reads, func(r *Read) {
			own := Key{Row: r.Row, aggregates: r.aggregates}.aggregatesInBlock()
			isReadBeforeGrouping := len(own) > 0 && !own[0].isWindow()
			if r.IdentifiesRow() && !isReadBeforeGrouping && s.presenceInList(b, *r, items) == inSomeSets {
				r.MayBeReplaced = true
				r.isUnreliableKey = true
			}
		})
	}
}

// presence says which grouping sets are certain to have a key.
type presence uint8

const (
	inSomeSets presence = iota
	inNonEmptySets
	inAllSets
)

// presenceInList takes items of which each contributes one of its sets.
func (s *Statement) presenceInList(b *block, key Read, list tokens) presence {
	least := inNonEmptySets
	for _, item := range list.split(",") {
		found := s.presenceInItem(b, key, item)
		if found == inAllSets {
			return inAllSets
		}
		least = min(least, found)
	}
	return least
}

func (s *Statement) presenceInItem(b *block, key Read, item tokens) presence {
	inside, rest := item.skipAny("rollup", "cube", "grouping", "sets").cutParentheses()
	isKey := func(r Read) bool { return r.Form == Plain && r.Origin == key.Origin && slices.Equal(r.Row, key.Row) }
	switch {
	case len(rest) > 0, !item.last().Is(")"):
		if slices.ContainsFunc(s.groupedColumn(b, item), isKey) {
			return inAllSets
		}
		return inSomeSets
	case item.beginWith("("):
		return s.presenceInList(b, key, inside)
	case item.beginWith("rollup"): // Each of its sets begins with the first item.
		inside = inside.before(",")
	}
	least := inNonEmptySets
	for _, choice := range inside.split(",") {
		least = min(least, s.presenceInItem(b, key, choice))
	}
	return least
}

// groupedColumn returns the reads of a name or a position, and none for an expression.
func (s *Statement) groupedColumn(b *block, item tokens) []Read {
	ref, rest := cutReference(item)
	known, _ := unknownSpan(b.outputs)
	position, err := strconv.Atoi(ref.name.Raw)
	switch {
	case len(rest) > 0:
		return nil
	case err == nil && position > 0 && position <= known:
		return b.outputs[position-1].reads
	}
	return s.readsOfName(b, ref)
}
