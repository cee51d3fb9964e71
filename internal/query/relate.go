package query

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// The short form of by, and through, name only the referring columns. What these refer to comes
// from the declared foreign keys. Without one it is the other table's primary key, unless a foreign
// key shows that the column holds the keys of something else.

var throughSyntax = regexp.MustCompile(`^([\pL\pN_." ]+?)\s*\(\s*([\pL\pN_"]+)\s*,\s*([\pL\pN_"]+)\s*\)$`)

// maxReferenceChain bounds how many foreign keys are followed from one column, which ends cycles.
const maxReferenceChain = 8

// relate finds the columns that join the related table to the parent.
func (c *compiler) relate(n *Nested, inc Include, child *row.Table) (err error) {
	parent, on := n.parent.Table, inc.On
	switch {
	case bit(inc.By != "")+bit(len(on) > 0)+bit(n.Through) != 1:
		return errors.New("give either by or through")
	case n.Through:
		return c.relateThrough(n, inc.Through, child)
	case inc.By != "":
		if on, err = c.expandBy(n, inc.By, child); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(on)) {
		switch l := (Link{child.Column(name), parent.Column(on[name])}); {
		case name == "" || on[name] == "":
			return errors.New("the key has several columns: write by: {related_column: parent_column}")
		case l.Child < 0:
			return errors.New(noColumn(child, name))
		case l.Parent < 0:
			return errors.New(noColumn(parent, on[name]))
		case child.Columns[l.Child].Type.Kind != parent.Columns[l.Parent].Type.Kind:
			return fmt.Errorf("columns %s and %s have different types", name, on[name])
		default:
			n.Links = append(n.Links, l)
		}
	}
	return nil
}

// expandBy returns the short form of by as [Include.On]. For one, the column may be the parent's.
func (c *compiler) expandBy(n *Nested, by string, child *row.Table) (on map[string]string, err error) {
	parent := n.parent.Table
	onParent := n.Kind == "one" && parent.Column(by) >= 0
	var contradiction error
	if onParent {
		pairs, declared, err := c.reference(parent, by, child)
		if declared {
			n.ForeignKeys++
			return swapped(pairs), err
		}
		on, contradiction = swapped(pairs), err
	}
	if onParent && child.Column(by) < 0 {
		return on, contradiction
	}
	pairs, declared, err := c.reference(child, by, parent)
	n.ForeignKeys += bit(declared)
	if declared || !onParent {
		return pairs, err
	}
	// Both tables have the column, and no foreign key says which of them refers to the other.
	sameEitherWay := soleKey(parent) == by && soleKey(child) == by
	n.Ambiguous = !sameEitherWay && parent.Identity() != child.Identity()
	return on, contradiction
}

// relateThrough finds the columns of the parent and of the related table that a junction holds.
func (c *compiler) relateThrough(n *Nested, through string, child *row.Table) error {
	parent := n.parent.Table
	m := throughSyntax.FindStringSubmatch(through)
	if m == nil || soleKey(child) == "" || soleKey(parent) == "" {
		return errors.New(`through is "table (parent_column, related_column)", between tables whose keys have one column`)
	}
	n.junctionLink = Link{Child: child.Key[0], Parent: parent.Key[0]}
	junction, err := c.junctionTable(m[1])
	if err != nil {
		return err
	}
	for _, side := range []struct {
		column string
		table  *row.Table
		target *int
		holder *tableColumn
	}{{m[2], parent, &n.junctionLink.Parent, &n.junctionParent}, {m[3], child, &n.junctionLink.Child, &n.junctionRelated}} {
		name := strings.Trim(side.column, `"`)
		i := findColumn(junction, syntax.Operand{Text: name, Bare: name == side.column})
		if i < 0 {
			return errors.New(noColumn(junction, name))
		}
		name = junction.Columns[i].Name
		*side.holder = tableColumn{junction, i}
		pairs, declared, err := c.reference(junction, name, side.table)
		n.ForeignKeys += bit(declared)
		if err != nil {
			return fmt.Errorf("through names the parent's column first: %w", errors.Unwrap(err))
		}
		if len(pairs) == 1 {
			*side.target = side.table.Column(pairs[name])
		}
	}
	n.junctionInherited = c.junctionInherits(n, m[1], junction, Link{Child: junctionColumn(junction, m[2]), Parent: n.junctionLink.Parent})
	return nil
}

// junctionTable describes the table of a through, by compiling a subquery over it.
func (c *compiler) junctionTable(from string) (*row.Table, error) {
	probe := &compiler{q: &Query{Definition: Definition{Every: c.q.Definition.Every}, Table: c.q.Table}, catalog: c.catalog}
	probe.q.addSource(c.q.Table)
	if _, err := probe.predicate("by", "EXISTS (SELECT 1 FROM "+from+" j)"); err != nil {
		return nil, err
	}
	return probe.q.sources[1].table, nil
}

// reference returns the columns of from, among them column, with the columns of to that they refer
// to. declared says that a foreign key leads there.
func (c *compiler) reference(from *row.Table, column string, to *row.Table) (pairs map[string]string, declared bool, err error) {
	key := soleKey(to)
	presumed := map[string]string{column: key}
	var candidates []map[string]string
	var elsewhere []sqlinfo.ForeignKey
	for _, fk := range c.foreignKeys(from.Identity()) {
		at := slices.Index(fk.Columns, column)
		switch {
		case at < 0:
		case fk.Target != to.Identity():
			elsewhere = append(elsewhere, fk)
		case fk.Targets[at] == key:
			return presumed, true, nil
		default:
			pairs := map[string]string{}
			for i, name := range fk.Columns {
				pairs[name] = fk.Targets[i]
			}
			if !slices.ContainsFunc(candidates, func(o map[string]string) bool { return maps.Equal(o, pairs) }) {
				candidates = append(candidates, pairs)
			}
		}
	}
	explicit := func(err error) error { return fmt.Errorf("%w; write by: {related_column: parent_column}", err) }
	switch {
	case len(candidates) == 1:
		return candidates[0], true, nil
	case len(candidates) > 1:
		return nil, true, explicit(fmt.Errorf("%s.%s is in several foreign keys to %s", from.Table, column, to.Table))
	case len(elsewhere) == 0 || key == "" || c.sameOrigin(from.Identity(), column, to.Identity(), key):
		return presumed, false, nil
	}
	return nil, false, explicit(fmt.Errorf("%s.%s refers to %s, not to %s", from.Table, column, elsewhere[0].Target.Table, to.Table))
}

// sameOrigin reports whether foreign keys lead from two columns to a common one, as from
// posts.user_id and profiles.id to users.id.
func (c *compiler) sameOrigin(a row.Name, columnA string, b row.Name, columnB string) bool {
	ofA := c.origins(a, columnA)
	for origin := range c.origins(b, columnB) {
		if ofA[origin] {
			return true
		}
	}
	return false
}

type columnName struct {
	table row.Name
	name  string
}

// origins returns a column, and those to which foreign keys lead from it.
func (c *compiler) origins(table row.Name, column string) map[columnName]bool {
	found := map[columnName]bool{{table, column}: true}
	level := []columnName{{table, column}}
	for range maxReferenceChain {
		var next []columnName
		for _, from := range level {
			for _, fk := range c.foreignKeys(from.table) {
				at := slices.Index(fk.Columns, from.name)
				if at < 0 {
					continue
				}
				if to := (columnName{fk.Target, fk.Targets[at]}); !found[to] {
					found[to] = true
					next = append(next, to)
				}
			}
		}
		level = next
	}
	return found
}

func (c *compiler) foreignKeys(table row.Name) []sqlinfo.ForeignKey {
	if c.catalog.ForeignKeys == nil {
		return nil
	}
	keys, err := c.catalog.ForeignKeys(table)
	if err != nil {
		panic(tableError{err})
	}
	return keys
}

// soleKey returns the name of the primary key, or "" if it has several columns.
func soleKey(t *row.Table) string {
	if len(t.Key) != 1 {
		return ""
	}
	return t.Columns[t.Key[0]].Name
}

func swapped(pairs map[string]string) map[string]string {
	out := make(map[string]string, len(pairs))
	for from, to := range pairs {
		out[to] = from
	}
	return out
}
