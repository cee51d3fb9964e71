package queries

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// origin says where the rows of a result without a shape come from, so that a client can tell when
// its copy is outdated. It has either Of or Reads.
type origin struct {
	// Of identifies the table, if each row of the result is one of its rows.
	Of    string          `json:"of,omitempty"`
	Order *query.Ordering `json:"order,omitempty"`
	Limit int             `json:"limit,omitempty"`
	// Reads has the tables from which the rows are computed, and their entities.
	Reads []string `json:"reads,omitempty"`
	// Totals may come with Reads, and lets a client apply its writes to counts.
	Totals json.RawMessage `json:"totals,omitempty"`
}

// encodeOrigin returns the origin of an entry that has no shape.
func (qs *Queries) encodeOrigin(e *live.Entry) json.RawMessage {
	q := e.Query()
	o := originOf(q, qs.engine.Catalog(qs.ctx).Entities)
	o.Totals = e.TotalsShape()
	raw, err := wire.Marshal(o)
	if err != nil {
		qs.Logger.Error("the origin of a live query cannot be encoded", "query", q.Definition.Name, "error", err)
	}
	return raw
}

func originOf(q *query.Query, entities map[string]query.Visibility) origin {
	switch {
	case q.Definition.Derived():
		return origin{Reads: namesOfTables(q.InnerTables(), entities)}
	case len(q.Nested) > 0:
		return origin{Reads: namesOfTables(append(q.InnerTables(), q.Table), entities)}
	case q.OrderShown():
		return origin{Of: tableID(q.Table), Order: q.Ordering(), Limit: q.Definition.Limit}
	default:
		return origin{Of: tableID(q.Table)}
	}
}

// namesOfTables returns all names under which a client may hold rows of some tables. It ignores
// the schemas of entities, because a name too many only makes the client drop a copy sooner.
func namesOfTables(tables []*row.Table, entities map[string]query.Visibility) []string {
	var names []string
	for _, t := range tables {
		names = append(names, tableID(t))
		for name, entity := range entities {
			if strings.EqualFold(row.ParseName(t.Engine, entity.From).Table, t.Name.Table) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// tableID stands for a table in frames, which do not carry the names of tables.
func tableID(t *row.Table) string {
	sum := sha256.Sum256([]byte(t.Identity().String()))
	return "#" + hex.EncodeToString(sum[:6])
}
