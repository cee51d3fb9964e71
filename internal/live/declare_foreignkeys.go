package live

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
)

// recordForeignKeys makes the catalog keep the database's answers. After stop it gives only those.
func (r *resolved) recordForeignKeys(unavailable *error) (stop func()) {
	ask := r.ForeignKeys
	if ask == nil {
		return func() {}
	}
	stopped := false
	r.ForeignKeys = func(table row.Name) ([]sqlinfo.ForeignKey, error) {
		if keys, recorded := r.foreignKeys[table]; recorded {
			return keys, nil
		}
		if stopped {
			return nil, feed.ErrAltered
		}
		keys, err := ask(table)
		if err != nil {
			*unavailable = err
			return nil, err
		}
		r.foreignKeys[table] = keys
		return keys, nil
	}
	return func() { stopped = true }
}

// reliesOnForeignKeys reports whether a plan may be wrong once a foreign key is added or dropped.
// An include or a proof can presume that a new row has no children, and a foreign key decides how a
// column that ignores case or padding is joined.
func (p *plan) reliesOnForeignKeys() bool {
	if slices.ContainsFunc(p.q.AllNested(), func(n *query.Nested) bool { return n.Owned }) {
		return true
	}
	if p.proved != nil && slices.ContainsFunc(p.proved.Includes.AllNested(), presumesNoReferences) {
		return true
	}
	if p.catalog == nil || len(p.catalog.foreignKeys) == 0 {
		return false
	}
	return hasLooseColumn(p.q.Table) || slices.ContainsFunc(slices.Collect(maps.Values(p.catalog.tables)), hasLooseColumn)
}

func presumesNoReferences(n *query.Nested) bool {
	proof := n.Proof
	return proof != nil && proof.Grant != nil && proof.Grant.Referenced
}

// hasLooseColumn reports whether a table, which may be nil, takes different texts for equal.
func hasLooseColumn(t *row.Table) bool {
	return t != nil && slices.ContainsFunc(t.Columns, func(c row.Column) bool {
		return c.Type.Collation == row.NoCase || c.Type.Collation == row.RTrim || c.Type.Collation == row.Custom
	})
}
