package lineage

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// aggregate is a function that collects the values of many rows, or ARRAY(SELECT …).
type aggregate struct {
	// depth is the length of a [Row] in the block that has the aggregate.
	depth      int
	clauses    tokens // FILTER and OVER
	isDistinct bool
	// distinctValue is the argument behind DISTINCT, unless another argument may read a row too.
	distinctValue tokens
	isSubquery    bool
}

// aggregateOf takes what is inside the parentheses of a call, and what follows them.
func aggregateOf(inside, clauses tokens) aggregate {
	by := aggregate{clauses: clauses, isDistinct: inside.beginWith("distinct")}
	arguments := argumentsIn(inside)
	hasOneValue := len(arguments) == 1 || len(arguments) == 2 && isLiteral(arguments[1])
	if by.isDistinct && hasOneValue {
		by.distinctValue = arguments[0]
	}
	return by
}

func aggregated(by aggregate, reads []Read) []Read {
	return changed(converted(reads), func(r *Read) {
		by.depth = len(r.Row)
		r.aggregates = slices.Concat(r.aggregates, []aggregate{by})
		r.arrays++
	})
}

// IsAggregated reports whether one row of the result has the values of many stored rows.
func (r Read) IsAggregated() bool { return len(r.aggregates) > 0 }

// rowID is the same for the reads that come from the same stored rows.
func (r Read) rowID() string {
	if r.Row == nil {
		return ""
	}
	id := []byte(r.Row.id())
	for _, by := range r.aggregates {
		id = fmt.Appendf(id, "/%d:%d", by.depth, by.clauses.at(0).Pos)
		if by.distinctValue != nil { // The rows that stand for its values stand for no others.
			id = fmt.Appendf(id, ":%d", by.distinctValue.at(0).Pos)
		}
	}
	return string(id)
}

// shortenOuterRows takes a subquery of a block. Where it aggregates or rearranges the values of one
// of the block's own rows, the block can read that key itself. The subquery could not collect it,
// since an aggregate over outer columns alone belongs to the outer block.
func (s *Statement) shortenOuterRows(b *block, subquery *source) {
	mayOwnAggregate := b.isGrouped() || s.dialect == sqltext.SQLite && b.body.beginWith("select")
	if mayOwnAggregate {
		return
	}
	shorten := func(r *Read) {
		at := slices.IndexFunc(r.Row, func(from *source) bool { return slices.Contains(b.sources, from) })
		if at < 0 || r.IdentifiesRow() || r.Row[:at].IsInBranch() {
			return
		}
		inner := slices.DeleteFunc(slices.Clone(r.aggregates), func(by aggregate) bool { return by.depth >= len(r.Row[at:]) })
		if len(inner) < len(r.aggregates) || r.Form == Rearranged {
			r.Row = r.Row[at:]
			r.aggregates = inner
		}
	}
	for i, o := range subquery.outputs {
		subquery.outputs[i].reads = changed(o.reads, shorten)
	}
}

// collected applies the aggregates of a block to the expression of a key.
func (r *rewrite) collected(b *block, key Key, value string) (expression string, ok bool) {
	// Any row of a group has the grouped values. SQLite takes one by itself.
	needsOneOfGroup := b.isGrouped() && r.dialect == sqltext.PostgreSQL
	own := key.aggregatesInBlock()
	if needsOneOfGroup && (len(own) == 0 || own[0].isWindow()) {
		value = r.oneOfGroup(key, value)
	}
	for _, by := range own {
		if !r.isDeterministic(b, by.clauses) {
			return "", false
		}
		r.keepInlined(b, by.clauses)
		value = r.listOf(value, by)
	}
	return value, true
}

// oneOfGroup picks a key in PostgreSQL. The least one takes no memory for the others. But several
// added columns have to come from the same row, so they take the first.
func (r *rewrite) oneOfGroup(key Key, value string) string {
	if key.IsPacked || len(r.keys) > 1 {
		return "(pg_catalog.array_agg(" + value + "))[1]"
	}
	return "(pg_catalog.min(ARRAY[" + value + "]))[1]" // Types such as uuid have no min.
}

func (by aggregate) isWindow() bool { return len(by.clauses.after("over")) > 0 }

// aggregatesInBlock returns the calls in the block that reads the first source of the key's row.
func (k Key) aggregatesInBlock() []aggregate {
	return slices.DeleteFunc(slices.Clone(k.aggregates), func(by aggregate) bool { return by.depth != len(k.Row) || by.isSubquery })
}
