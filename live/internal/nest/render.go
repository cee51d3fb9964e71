package nest

import (
	"bytes"
	"strconv"

	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Render returns a result row as JSON, with its includes. If exact is false, some of them need a
// read, or the row exceeds the limit of bytes, and nested rows are missing.
func (t *Tree) Render(r row.Row) (object []byte, exact bool) {
	w := renderer{Tree: t, exact: true}
	w.object(t.root.Query, r)
	return bytes.Clone(w.out), w.exact // without spare capacity, as results keep it
}

type renderer struct {
	*Tree
	out   []byte
	exact bool
}

func (g *group) shown(n *query.Nested) []member {
	if limit := n.Query.Definition.Limit; limit > 0 && limit < len(g.rows) {
		return g.rows[:limit]
	}
	return g.rows
}

func (w *renderer) object(q *query.Query, r row.Row) {
	w.out = q.Projection.AppendJSON(w.out, r)
	for _, n := range q.Nested {
		w.out[len(w.out)-1] = ','
		w.out = append(row.AppendJSON(w.out, row.Type{Kind: row.Text}, row.TextValue(n.Name)), ':')
		g := w.levels[n.Index].groupOf(r)
		if g == nil || len(w.out) > w.limits.Bytes {
			g, w.exact = none, false
		}
		w.value(n, g)
		w.out = append(w.out, '}')
	}
}

func (w *renderer) value(n *query.Nested, g *group) {
	rows := g.shown(n)
	w.exact = w.exact && (g.complete || len(rows) >= n.Query.Definition.Limit)
	switch {
	case n.Kind == "count":
		w.out = strconv.AppendInt(w.out, g.total.Int(), 10)
	case n.Kind == "sum":
		w.out = row.AppendJSON(w.out, n.Type, g.total)
	case n.Kind == "many":
		w.out = append(w.out, '[')
		for i, m := range rows {
			w.out = append(w.out, ","[:min(i, 1)]...)
			w.object(n.Query, m.row)
		}
		w.out = append(w.out, ']')
	case len(rows) == 0:
		w.out = append(w.out, "null"...)
	case n.Kind == "one":
		w.object(n.Query, rows[0].row)
	default:
		w.out = row.AppendJSON(w.out, n.Type, rows[0].row[n.Column])
	}
}
