package lineage

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// definition is one item of a WITH clause.
type definition struct {
	name          string
	columns, body tokens
	// tracking has the columns that SEARCH and CYCLE add.
	tracking []trackingColumn
}

// trackingColumn collects the values that some other columns have had in earlier steps.
type trackingColumn struct {
	name    sqltext.Token
	tracked tokens
}

// parseWith returns what follows the WITH clause.
func (s *Statement) parseWith(b *block, ts tokens) tokens {
	seesAll := ts.at(1).Is("recursive") || s.dialect == sqltext.SQLite
	for ts.beginWith("with", ",") {
		var d definition
		d, ts = s.cutDefinition(ts[1:].skipAny("recursive"))
		if seesAll {
			s.declare(b, d)
		} else {
			b.with = append(b.with, s.parseDefinition(b, d))
		}
	}
	for _, named := range b.with {
		named.complete()
	}
	return ts
}

func (s *Statement) cutDefinition(ts tokens) (d definition, rest tokens) {
	d.name = s.nameOf(ts.at(0))
	s.understood[ts.at(0).Pos] = true
	d.columns, rest = ts.skip(1).cutParentheses()
	d.body, rest = rest.skipAny("as", "not", "materialized").cutParentheses()
	if rest.beginWith("search") {
		d.tracking = append(d.tracking, trackingColumn{rest.after("set").at(0), rest.after("by").before("set")})
		rest = rest.after("set").skip(1)
	}
	if rest.beginWith("cycle") {
		mark := trackingColumn{name: rest.after("set").at(0)}
		path := trackingColumn{rest.after("using").at(0), rest[1:].before("set")}
		d.tracking = append(d.tracking, mark, path)
		rest = rest.after("using").skip(1)
	}
	return d, rest
}

func (s *Statement) parseDefinition(b *block, d definition) *block {
	named := s.parseBlock(d.body, b)
	named.name = d.name
	named.outputs = s.renamed(named.outputs, d.columns)
	for _, column := range d.tracking {
		o := output{name: s.nameOf(column.name)}
		for _, name := range column.tracked.split(",") {
			reads, _ := s.searchColumn([][]output{named.outputs}, name.at(0))
			o.reads = append(o.reads, rearranged(withoutRows(reads))...)
		}
		named.outputs = append(named.outputs, o)
	}
	return named
}

// declare adds a placeholder for a definition that may be read by itself or by earlier ones.
func (s *Statement) declare(b *block, d definition) {
	at, catalog := len(b.with), s.catalog
	placeholder := &block{name: d.name, outputs: unknownOutputs()}
	placeholder.define = func() {
		defer func(current *Catalog) { s.catalog = current }(s.catalog)
		s.catalog = catalog // The first reader may be a condition, which has none.
		isOwnName := func(t sqltext.Token) bool { return s.nameOf(t) == d.name }
		if d.body.contain("union") && slices.ContainsFunc(d.body, isOwnName) {
			s.followRecursion(b, d, placeholder)
		}
		b.with[at] = s.parseDefinition(b, d)
	}
	b.with = append(b.with, placeholder)
}

// complete parses the definition of a placeholder, unless that has begun.
func (b *block) complete() {
	if b.define != nil {
		define := b.define
		b.define = nil
		define()
	}
}

// findNamed returns the block of an enclosing WITH, or nil.
func (b *block) findNamed(name string) *block {
	for ; b != nil; b = b.parent {
		if i := slices.IndexFunc(b.with, func(named *block) bool { return named.name == name }); i >= 0 {
			return b.with[i]
		}
	}
	return nil
}
