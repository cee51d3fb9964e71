package live

import (
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/query"
)

// servedJoins remembers how the includes of a query have been joined. Without its foreign key an
// include is joined to a primary key, so a migration that replaces the key could change the rows.
type servedJoins struct {
	mu        sync.Mutex
	byInclude map[joinKey]servedJoin
}

type joinKey struct {
	index int
	name  string
}

type servedJoin struct {
	columns     []string
	foreignKeys int
}

// admit returns an error if an include of a compiled query could show the wrong rows. Otherwise it
// remembers the joins.
func (s *servedJoins) admit(q *query.Query) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range q.AllNested() {
		id, now := joinKey{n.Index, n.Name}, servedJoin{n.JoinedColumns(), n.ForeignKeys}
		before, hasServed := s.byInclude[id]
		switch {
		case !hasServed && n.Ambiguous:
			return query.Invalidf("query", q.Definition.Name,
				"include %s: both tables have the column that by names, and no foreign key says which refers to the other, "+
					"so it could show the wrong rows: write by: {RELATED_COLUMN: PARENT_COLUMN}, or declare the foreign key", n.Name)
		case now.foreignKeys < before.foreignKeys && !slices.Equal(now.columns, before.columns):
			return query.Invalidf("query", q.Definition.Name,
				"include %s: the foreign key that it followed has been dropped, so it would show other rows: "+
					"add that key again, or write by: {RELATED_COLUMN: PARENT_COLUMN}", n.Name)
		}
		if s.byInclude == nil {
			s.byInclude = map[joinKey]servedJoin{}
		}
		s.byInclude[id] = now
	}
	return nil
}
