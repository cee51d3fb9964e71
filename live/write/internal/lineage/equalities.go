package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// joining says what the block of a view guarantees about one of its sources.
type joining struct {
	// equalities hold in each row of the block in which the source has a row.
	equalities []equality
	// isOptional means that an outer join may put NULL in the place of the source.
	isOptional bool
	// mayMixColumns means that a subtotal or a merged column may replace single values of its row.
	mayMixColumns bool
}

// equality says that a column of a source has the same value as another one, which is not NULL.
type equality struct{ own, other Read }

// joinCondition is an ON or a WHERE, with the sources that have a row only where it holds.
type joinCondition struct {
	tokens     tokens
	restricted []*source
}

var joinWords = strings.Fields("natural inner cross left right full outer")

// cutJoinWords separates the words that belong to the next JOIN.
func cutJoinWords(item tokens) (rest, words tokens) {
	end := len(item)
	for isAny(item.at(end-1), joinWords...) && !item.onlyLooksLikeClause(end-1) {
		end--
	}
	return item[:end], item[end:]
}

// noteJoin takes the words before JOIN, and returns the sources that its condition restricts.
func noteJoin(kind tokens, left, right []*source) (restricted []*source) {
	if kind.contain("left", "full") {
		markOptional(right)
	} else {
		restricted = append(restricted, left...)
	}
	if kind.contain("right", "full") {
		markOptional(left)
	} else {
		restricted = append(restricted, right...)
	}
	return restricted
}

func markOptional(sources []*source) {
	for _, from := range sources {
		from.joining.isOptional = true
	}
}

func markMixable(sources []*source) {
	for _, from := range sources {
		from.joining.mayMixColumns = true
	}
}

// noteSharedColumns takes a join of a block with USING, or a natural one.
func (s *Statement) noteSharedColumns(b *block, j join, restricted []*source) {
	if s.views == 0 {
		return
	}
	if j.keepsRight {
		markMixable(b.sources)
	}
	for _, name := range j.shared {
		noteEquality(readsOf(outputsNamed(j.left, name)), readsOf(outputsNamed(j.right, name)), restricted)
	}
}

// noteConditions needs the whole block, because a condition in SQLite can name any part of it.
func (s *Statement) noteConditions(b *block) {
	if s.views == 0 || !b.isSelect() {
		return
	}
	where := joinCondition{b.fromAndWhere().after("where"), b.sources}
	for _, condition := range append(b.joinConditions, where) {
		for _, term := range conjunctsOf(condition.tokens) {
			left := term.before("=")
			right := term.after("=").skipAny("=") // SQLite also has ==.
			s.noteComparison(b, valuesIn(left), valuesIn(right), condition.restricted)
		}
	}
}

func (s *Statement) noteComparison(b *block, left, right []tokens, restricted []*source) {
	if len(left) != len(right) {
		return
	}
	for i := range left {
		noteEquality(s.comparedColumn(b, left[i]), s.comparedColumn(b, right[i]), restricted)
	}
}

// valuesIn returns those of a row such as (a, b), or a single one.
func valuesIn(operand tokens) []tokens {
	inside := operand.withoutParentheses()
	if isSubquery(inside) {
		return nil
	}
	return inside.split(",")
}

// conjunctsOf returns parts of a condition that are true whenever it is.
func conjunctsOf(condition tokens) (terms []tokens) {
	condition = condition.withoutParentheses()
	if isSubquery(condition) || condition.operators("or") != nil {
		return nil
	}
	start, openRanges := 0, 0
	for _, at := range condition.operators("and", "between") {
		switch {
		case condition[at].Is("between"):
			openRanges++
		case openRanges > 0:
			openRanges--
		default:
			terms = append(terms, conjunctsOf(condition[start:at])...)
			start = at + 1
		}
	}
	if start == 0 {
		return []tokens{condition}
	}
	return append(terms, conjunctsOf(condition[start:])...)
}

// comparedColumn returns no reads for an expression. It ignores a cast to text, which PostgreSQL
// adds to each varchar, and which keeps the values of [haveOneSpelling] apart.
func (s *Statement) comparedColumn(b *block, operand tokens) []Read {
	if cast := operand.after("::"); len(cast) == 1 && cast[0].Is("text") {
		operand = operand.before("::")
	}
	ref, rest := cutReference(operand.withoutParentheses())
	if len(rest) > 0 || s.mayBeLabel(b, ref) {
		return nil
	}
	return s.readsOfName(b, ref)
}

// mayBeLabel reports whether SQLite takes a name for an item of the list before an outer column.
func (s *Statement) mayBeLabel(b *block, ref reference) bool {
	if s.dialect != sqltext.SQLite || isName(ref.qualifier) {
		return false
	}
	name := s.nameOf(ref.name)
	return outputsNamed(b.joined, name) == nil && outputsNamed(b.outputs, name) != nil
}

func noteEquality(left, right []Read, restricted []*source) {
	if !isStoredColumn(left) || !isStoredColumn(right) || !haveOneSpelling(left[0], right[0]) {
		return
	}
	for _, e := range []equality{{left[0], right[0]}, {right[0], left[0]}} {
		if from := e.own.Row[0]; slices.Contains(restricted, from) {
			from.joining.equalities = append(from.joining.equalities, e)
		}
	}
}

// isStoredColumn reports whether a value is always the unchanged column of one mention of a table.
func isStoredColumn(reads []Read) bool {
	return len(reads) == 1 && reads[0].Form == Plain && reads[0].Row.staysWhole()
}

// staysWhole reports whether nothing can take the place of single columns of a known row.
func (r Row) staysWhole() bool {
	mayMix := func(from *source) bool { return from.joining.mayMixColumns }
	return len(r) > 0 && !r.IsInBranch() && !r.isCarried() && !slices.ContainsFunc(r, mayMix)
}

// haveOneSpelling reports whether equal values of two columns are certain to find the same row.
func haveOneSpelling(a, b Read) bool {
	if a.HasCustomCollation || b.HasCustomCollation || a.Type.Kind != b.Type.Kind {
		return false
	}
	switch a.Type.Kind {
	case row.Int, row.UUID, row.Date:
		return true
	case row.Text: // Only char(n), which ignores its padding, is described with another collation.
		return a.Type.Collation == row.C && b.Type.Collation == row.C
	case row.Dynamic:
		return a.Type.Affinity == row.AffinityNumeric && strings.EqualFold(a.Type.Name, b.Type.Name)
	}
	return false
}
