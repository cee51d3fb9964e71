package query

import (
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// A public page often asks for the actor's own rows of a table that the anonymous role may not
// read:
//
//	SELECT p.id, l.post IS NOT NULL AS liked
//	FROM posts p LEFT JOIN likes l ON l.post = p.id AND l.who = $actor.id
//
// Without an id no row can match, whatever the table holds. Treating it as empty is then exact and
// lifts no deny list, so the rest of the query keeps its rows. This file finds such reads.

const actorID = actorPrefix + "id"

// withheldReads is what the compiler has noted of withheld relations up to some point.
type withheldReads struct {
	negated, missed int
}

func (c *compiler) withheldReads() withheldReads {
	return withheldReads{c.negatedWithheld, len(*c.missed())}
}

// forgetWithheldReads discards the reads since an earlier point, because they cannot find a row.
func (c *compiler) forgetWithheldReads(earlier withheldReads) {
	c.negatedWithheld = earlier.negated
	missed := c.missed()
	*missed = (*missed)[:earlier.missed]
}

// needsActorID reports whether a condition fails for every row if $actor.id is NULL.
func (n *node) needsActorID() bool {
	switch n.op {
	case opAnd:
		return slices.ContainsFunc(n.kids, (*node).needsActorID)
	case opOr:
		return !slices.ContainsFunc(n.kids, func(kid *node) bool { return !kid.needsActorID() })
	case opExists:
		return n.sub.where.needsActorID()
	case opEq:
		return n.arg.param == actorID
	}
	return false
}

// scannedAmong returns some relations without those that cannot affect the result of an anonymous
// actor.
//
// PostgreSQL plans the statement with NULL for $actor.id, and removes the scans that then cannot
// find a row. The other parameters and all relations are replaced by forms that the planner cannot
// look into. So the answer holds for every input, and depends on no constraint or partition.
func (s *statement) scannedAmong(relations []row.Name) []row.Name {
	hasID := slices.ContainsFunc(s.params, func(p *sqlParam) bool { return p.param == actorID })
	if !s.catalog.Anonymous || !hasID || len(relations) == 0 {
		return relations
	}
	text := slices.Clone(s.text)
	var ctes [][]any
	for _, m := range s.info.Mentions {
		if m.Within == (row.Name{}) {
			text = unqualify(text, m.Name)
			rows := "SELECT * FROM pg_catalog.unnest(NULL::" + sqltext.QuoteTable(m.Name) + "[])"
			ctes = append(ctes, []any{sqltext.Quote(m.Table) + " AS MATERIALIZED (" + rows + ") "})
		}
	}
	info, err := s.analyze(slices.Concat([]any{sqlinfo.WithPlan}, withCTEs(ctes, s.anonymousBody(text))))
	if err != nil || info.Plan == nil || info.Plan.ScansTables {
		return relations
	}
	isScanned := func(name row.Name) bool { return slices.Contains(info.Plan.CTEs, name.Table) }
	return slices.DeleteFunc(relations, func(name row.Name) bool { return !slices.ContainsFunc(s.leadingTo(name), isScanned) })
}

// anonymousBody has the constant NULL for $actor.id, and a subquery for each other parameter.
func (s *statement) anonymousBody(text sqltext.Tokens) []any {
	body := s.bodyOf(text)
	for i, part := range body {
		p, isParam := part.(*sqlParam)
		if !isParam {
			continue
		}
		cast := cmp.Or(p.cast, cellCast(s.info.Params[slices.Index(s.params, p)]))
		value := "NULL"
		if p.param != actorID {
			value = "(SELECT NULL::" + cast + ")"
		}
		body[i] = "(" + value + "::" + cast + ")"
	}
	return body
}

// leadingTo returns a relation together with the views through which the statement reads it.
func (s *statement) leadingTo(relation row.Name) []row.Name {
	names := []row.Name{relation}
	for i := 0; i < len(names); i++ {
		for _, m := range s.info.Mentions {
			if m.Name == names[i] && m.Within != (row.Name{}) && !slices.Contains(names, m.Within) {
				names = append(names, m.Within)
			}
		}
	}
	return names
}
