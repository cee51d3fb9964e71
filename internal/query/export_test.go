package query

// PredicateSQL returns the predicate alone, as SQL with arguments.
func (b *Bound) PredicateSQL() Statement {
	w := newWriter(b)
	w.node(b.Query.where)
	return Statement{w.String(), w.args}
}
