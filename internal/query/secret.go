package query

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// A column with [row.Column.Secret] is withheld unless the user has listed it: in the entity, or in
// a query that names its table itself. The decision is made whenever a query is compiled, so it
// also holds for a column that a migration adds.

// shown returns the columns that the query's own list shows of its table.
func (d Definition) shown() Visibility { return Visibility{Columns: d.Columns, Implicit: d.Implicit} }

// Unlisted returns the columns of the query's table that clients lack only because they look
// secret.
func (q *Query) Unlisted() []string { return q.unlisted }

// noteUnlisted records the columns for [Query.Unlisted].
func (c *compiler) noteUnlisted() {
	v := c.listOf(c.q.Definition.Entity)
	for _, column := range c.q.Table.Columns {
		if v.omitsSecret(column) {
			c.q.unlisted = append(c.q.unlisted, column.Name)
		}
	}
}

// listOf returns the declaration that can list a secret column: an entity or, without one, the
// query.
func (c *compiler) listOf(entity string) Visibility {
	if declared, known := c.catalog.Entities[entity]; known {
		return declared
	}
	return c.q.Definition.shown()
}

// omitsSecret reports whether a column is hidden only because it looks secret.
func (v Visibility) omitsSecret(c row.Column) bool {
	isUnlisted := v.Columns == nil || len(v.Hide) > 0 || v.Implicit && slices.Contains(v.Columns, c.Name)
	return c.Secret && isUnlisted && !slices.Contains(v.Hide, c.Name)
}

// checkListed returns an error, with the line to write, if a column is hidden only because it
// looks secret. entity is empty if the query names its table itself.
func (v Visibility) checkListed(entity string, t *row.Table, column string) error {
	i := t.Column(column)
	if i < 0 || !v.omitsSecret(t.Columns[i]) {
		return nil
	}
	owner := "the query"
	if entity != "" {
		owner = fmt.Sprintf("entity %q", entity)
	}
	if len(v.Hide) > 0 {
		owner += ", in place of hide"
	}
	return fmt.Errorf("%s.%s looks secret, so it is withheld; leave it out, or to send it to clients, write in %s: columns: [%s]",
		t.Table, column, owner, strings.Join(append(v.Shown(t), column), ", "))
}

// CheckChosen returns an error if a query chooses a column that its table lacks, or that is hidden
// only because it looks secret.
func (v Visibility) CheckChosen(entity string, t *row.Table, column string) error {
	if t.Column(column) < 0 {
		return fmt.Errorf("table %s has no column %q to show", t.Name, column)
	}
	return v.checkListed(entity, t, column)
}

// checkListed is [Visibility.checkListed] for a column of an entity or, without one, of the query's
// table.
func (c *compiler) checkListed(entity string, t *row.Table, column string) error {
	return c.listOf(entity).checkListed(entity, t, column)
}

// checkOrderListed rejects an order by a withheld column, which positions would reveal.
func (c *compiler) checkOrderListed(keys []row.OrderKey) error {
	q := c.q
	for _, k := range keys {
		if q.isTerm(k) {
			continue
		}
		if err := c.checkListed(q.Definition.Entity, q.Table, q.Table.Columns[k.Column].Name); err != nil {
			return fmt.Errorf("order: %w", err)
		}
	}
	return nil
}

// checkNotSearched rejects a condition with which a client could find a withheld value in few
// steps, as with token LIKE $p. An equality takes the whole value, so it may look a row up.
func (c *compiler) checkNotSearched(condition *node) error {
	equalities := []op{opEq, opNe, opDistinct, opNotDistinct, opIn, opNotIn, opIsNull, opNotNull}
	for _, test := range c.q.operandsOf(condition).tests {
		compared := c.q.comparedBy(test)
		if compared.inputs == nil || slices.Contains(equalities, test.op) {
			continue
		}
		for _, column := range compared.columns {
			t := c.q.terms[column]
			if err := c.checkSearchable(t); err != nil {
				return fmt.Errorf("%s: clients could guess %s.%s with $%s: %w",
					c.part, t.source.table.Table, t.Name, compared.inputs[0], err)
			}
		}
	}
	return nil
}

// checkSearchable returns an error if a stored column looks secret, and no declaration lists it.
func (c *compiler) checkSearchable(t term) error {
	table := t.source.table
	isAggregated := c.q.Definition.Derived() && c.q.Definition.SQL == "" && t.source.index == 1
	if t.source.index == 0 || isAggregated {
		return c.checkListed(c.q.Definition.Entity, table, t.Name)
	}
	decides := func(entity string) bool { return !c.catalog.Entities[entity].omitsSecret(*t.Column) }
	if !t.Secret || slices.ContainsFunc(c.entitiesOver(table), decides) {
		return nil
	}
	return errors.New("it looks secret; compare it with =, or list it in the columns of an entity")
}

// withoutEntity returns what a statement may read of a table that has no entity: all columns but
// the secret ones that only a * or a whole row would take. To name a column is to list it.
func (s *statement) withoutEntity(r *tableRead) Visibility {
	texts := []sqltext.Tokens{s.text}
	for _, rel := range s.info.Relations {
		view, _ := lexStatement(rel.View, r.table.Engine) // A view that cannot be read names nothing.
		texts = append(texts, view)
	}
	v := Visibility{Columns: []string{}}
	for _, c := range r.table.Columns {
		names := func(t sqltext.Token) bool { return strings.EqualFold(t.Text, c.Name) }
		isNamed := slices.ContainsFunc(texts, func(text sqltext.Tokens) bool { return slices.ContainsFunc(text, names) })
		if !c.Secret || isNamed {
			v.Columns = append(v.Columns, c.Name)
		}
	}
	return v
}

// unlistedHint explains why a statement cannot find the secret columns that it names, or is empty.
func (s *statement) unlistedHint(reads []*tableRead) string {
	for _, r := range reads {
		for _, i := range r.columns {
			name := r.table.Columns[i].Name
			isNamed := slices.ContainsFunc(s.text, func(t sqltext.Token) bool { return strings.EqualFold(t.Text, name) })
			if err := r.rule.checkListed(r.entity, r.table, name); err != nil && isNamed {
				return err.Error()
			}
		}
	}
	return ""
}
