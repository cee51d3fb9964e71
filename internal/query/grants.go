package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// The compiler tells the engine what a query reads beside its own entity, so that the engine can
// check the grants of the actor's role. It leaves out what access rules read, since they may
// consult private tables, and the keys that are only read to follow changes.

func (c *compiler) reportsAccess() bool {
	return c.catalog.Access != nil && !c.inAccessRule() && !c.inWatch
}

// reportTable reports a source that names a table. From then on its columns are reported too.
func (c *compiler) reportTable(s *source) {
	s.reported = c.reportsAccess()
	c.reportAccess(s, sqlinfo.Access{})
}

// reportEntity has the columns reported that a subquery tests of an entity.
func (c *compiler) reportEntity(s *source, entity string) {
	s.reported = c.reportsAccess()
	s.entity = entity
}

// reportOwnTable is reportTable for the table that a definition is over.
func (c *compiler) reportOwnTable(s *source) {
	if c.isOverTable() {
		c.reportTable(s)
	}
}

// isOverTable reports whether the query has a from in place of an entity.
func (c *compiler) isOverTable() bool { return c.q.Definition.Entity == "" && c.nested == nil }

func (c *compiler) reportAccess(s *source, a sqlinfo.Access) {
	if s.reported {
		a.Relation = s.table.Identity()
		a.Table = a.Relation
		a.Entity = s.entity
		c.catalog.Access(a)
	}
}

// reportResult reports the columns that the query shows, sorts by or joins by. Clients always get
// the key, so it is among them.
func (c *compiler) reportResult() {
	for i, column := range c.q.Table.Columns {
		compared := c.q.sortsOrJoinsBy(i)
		if compared || slices.Contains(c.q.Columns, i) {
			c.reportAccess(c.q.sources[0], sqlinfo.Access{Column: column.Name, Compared: compared})
		}
	}
}

// reportMentions reports the mentions of a table in a statement, and those of the views that lead
// to it. Each may have columns that the last check of the catalog has not seen.
func (s *statement) reportMentions(table row.Name) {
	if !s.reportsAccess() {
		return
	}
	report := s.catalog.Access
	leading := []row.Name{table}
	for i := 0; i < len(leading); i++ {
		for _, m := range s.info.Mentions {
			if m.Name != leading[i] {
				continue
			}
			report(sqlinfo.Access{Relation: m.Name, Within: m.Within, Table: table, Whole: m.Whole})
			for _, column := range m.Columns {
				report(sqlinfo.Access{Relation: m.Name, Within: m.Within, Table: table, Column: column})
			}
			if m.Whole {
				for _, column := range m.Present {
					report(sqlinfo.Access{Relation: m.Name, Within: m.Within, Table: table, Column: column})
				}
			}
			if !slices.Contains(leading, m.Within) {
				leading = append(leading, m.Within)
			}
		}
	}
}

// reportView treats a view that reads no relation as a table, since it holds its own data.
func (s *statement) reportView(view row.Name) {
	if s.shadowed && !s.asRole && !slices.ContainsFunc(s.info.Mentions, func(m sqlinfo.Mention) bool { return m.Within == view && m.Name != view }) {
		s.reportMentions(view)
	}
}
