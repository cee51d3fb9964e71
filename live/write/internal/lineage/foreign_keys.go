package lineage

import (
	"slices"
	"strings"
)

// No key can be added inside a view, and a view seldom selects that of a joined table. But in
//
//	SELECT o.*, c.name FROM orders o LEFT JOIN customers c ON c.id = o.customer_id
//
// customer_id is the key of the row behind the name. Under an outer join it may also name a row
// that was not joined, and that row must not decide about the NULLs in its place. So the key is
//
//	CASE WHEN name IS NULL THEN NULL ELSE customer_id END

// maxEqualColumns bounds the search along a chain of equalities.
const maxEqualColumns = 32

// keyFromForeignKeys is [rewrite.expressionFor] for a view that lacks a column of the key.
func (r *rewrite) keyFromForeignKeys(key Key) (expression string, ok bool) {
	if key.isAggregatedWithin() || !key.Row.staysWhole() {
		return "", false
	}
	absence, ok := key.Row.absenceTest()
	if !ok {
		return "", false
	}
	var parts []string
	for _, c := range key.Columns {
		stored := Read{Column: c, Row: key.Row}
		o, isFound := stored.equalOutput()
		if !isFound {
			return "", false
		}
		part := key.Row[0].column(o)
		parts = append(parts, part)
		// Even where a key may be NULL, an equality has not joined such a row.
		if absence == "" && r.mayBeNull(key) && !stored.isSameColumn(o.reads[0]) {
			absence = part + " IS NULL"
		}
	}
	expression = parts[0]
	if key.IsPacked {
		expression = r.packed(key, parts)
	}
	if absence != "" {
		expression = "CASE WHEN " + absence + " THEN NULL ELSE " + expression + " END"
	}
	return expression, true
}

// equalOutput returns a column of the view that has a stored value wherever its row is present.
func (r Read) equalOutput() (output, bool) {
	for _, equal := range r.equalColumns() {
		o := equal.Row.outputFor(equal.Table, equal.Origin, false)
		if isStoredColumn(o.reads) && !o.reads[0].mayComeFromWrite() {
			return o, true
		}
	}
	return output{}, false
}

// equalColumns returns a column, and those that conditions around its row make equal to it.
func (r Read) equalColumns() []Read {
	found := []Read{r}
	for i := 0; i < len(found) && len(found) < maxEqualColumns; i++ {
		for _, next := range found[i].directlyEqualColumns() {
			if !slices.ContainsFunc(found, next.isSameColumn) {
				found = append(found, next)
			}
		}
	}
	return found
}

func (r Read) directlyEqualColumns() (found []Read) {
	for depth, from := range r.Row {
		for _, e := range from.joining.equalities {
			if e.own.Origin == r.Origin && slices.Equal(e.own.Row, r.Row[depth:]) {
				other := e.other
				other.Row = slices.Concat(r.Row[:depth], other.Row)
				found = append(found, other)
			}
		}
	}
	return found
}

func (r Read) isSameColumn(other Read) bool {
	return r.Origin == other.Origin && slices.Equal(r.Row, other.Row)
}

// mayComeFromWrite reports whether a view's trigger may return an input, which was never joined.
func (r Read) mayComeFromWrite() bool {
	return r.Written != nil && (r.Written.IsNew || r.Written.IsAssigned)
}

// absenceTest returns a condition that holds if a view has no value of a row, or "" if it always
// has that row. It fails if a default such as coalesce(name, '-') cannot be told from a value.
func (r Row) absenceTest() (condition string, ok bool) {
	isOptional := func(from *source) bool { return from.joining.isOptional || from.kind == scalarSource }
	if !slices.ContainsFunc(r[1:], isOptional) {
		return "", true
	}
	isValue := func(read Read) bool { return read.Form != Computed && slices.Equal(read.Row, r) }
	var tests []string
	coversAll := true
	for _, o := range r[0].outputs {
		test := r[0].column(o) + " IS NULL"
		switch {
		case !slices.ContainsFunc(o.reads, isValue):
		case !o.isNullWithoutRow():
			coversAll = false
		case o.reads[0].NotNull && !o.reads[0].Key: // SQLite allows NULL in a primary key.
			return test, true
		default:
			tests = append(tests, test)
		}
	}
	return strings.Join(tests, " AND "), coversAll && tests != nil
}

func (o output) isNullWithoutRow() bool {
	return len(o.reads) == 1 && o.reads[0].Form <= Copied && o.reads[0].Path == nil && !o.reads[0].mayComeFromWrite()
}

// NeedsForeignKey reports whether a view has left out the key of the value's row.
func (r Read) NeedsForeignKey() bool { return r.viewLacksKey }

// keyPathsAmong takes the reads of a column, and returns [Read.KeyPaths] for one of them.
func (r Read) keyPathsAmong(reads []Read) (paths [][]string) {
	if !r.viewLacksKey || r.hasLostForeignKey || !r.IsAggregated() {
		return nil
	}
	for _, column := range r.RowKey {
		candidates := r.equalToKey(column, reads)
		at := slices.IndexFunc(candidates, func(key Read) bool {
			isUncertain := func(other Read) bool { return other.MayBeReplaced && slices.Equal(other.Path, key.Path) }
			isInItem := r.IsInObjectOf(key) && len(key.aggregates) == len(r.aggregates)
			return key.Form == Copied && isInItem && !key.mayComeFromWrite() && !slices.ContainsFunc(reads, isUncertain)
		})
		if at < 0 {
			return nil
		}
		paths = append(paths, candidates[at].Path)
	}
	return paths
}

// equalToKey returns those of some reads that are equal to a key column of the value's row.
func (r Read) equalToKey(column string, reads []Read) (found []Read) {
	r.Origin = column
	for _, equal := range r.equalColumns() {
		for _, other := range reads {
			if other.Origin == equal.Origin && other.Table == equal.Table && equal.Row.leadsTo(other.Row) {
				found = append(found, other)
			}
		}
	}
	return found
}

// noteRemoval takes the members that are removed from an object around the value.
func (r *Read) noteRemoval(removed []Read) {
	isRemoved := func(column string) bool { return r.equalToKey(column, removed) != nil }
	if r.viewLacksKey && slices.ContainsFunc(r.RowKey, isRemoved) {
		r.hasLostForeignKey = true
	}
}
