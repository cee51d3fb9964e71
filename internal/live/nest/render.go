package nest

import (
	"bytes"
	"strconv"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Rendered is a result row with its includes.
type Rendered struct {
	JSON     []byte
	Checksum uint64
}

// Render returns a result row with these groups. If they take more than most bytes, so does the
// object, but it may lack some of them.
func (groups Related) Render(q *query.Query, r row.Row, most int) Rendered {
	buffer := renderBuffers.Get().(*renderBuffer)
	defer renderBuffers.Put(buffer)
	w := renderer{out: buffer[:0], most: most}
	w.object(q, r, groups)
	json := bytes.Clone(w.out) // It has no spare capacity, because results keep it.
	if len(json) > most {
		return Rendered{json, row.Checksum(row.CanonicalRow(json))}
	}
	w = renderer{out: w.out[:0], canonical: true}
	w.object(q, r, groups)
	return Rendered{json, row.Checksum(w.out)}
}

// renderBuffer holds a row while it is rendered. A larger row outgrows it, and leaves it unchanged.
type renderBuffer [4096]byte

var renderBuffers = sync.Pool{New: func() any { return new(renderBuffer) }}

type renderer struct {
	out  []byte
	most int // zero means no bound
	// canonical makes it write the form of RFC 8785, from which clients compute the checksum.
	canonical bool
}

// none is the group of a parent whose link is NULL.
var none = &Group{complete: true, ready: true}

func (w *renderer) object(q *query.Query, r row.Row, groups Related) {
	fields := q.Fields
	if w.canonical {
		fields = q.CanonicalFields
	}
	w.out = append(w.out, '{')
	for i := range fields {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.out = append(w.out, fields[i].Quoted...)
		w.out = append(w.out, ':')
		w.field(q, &fields[i], r, groups)
	}
	w.out = append(w.out, '}')
}

func (w *renderer) field(q *query.Query, f *query.Field, r row.Row, groups Related) {
	switch {
	case f.Include < 0:
		w.scalar(&q.Table.Columns[f.Column].Type, r[f.Column])
	case groups[f.Include] == nil, w.most > 0 && len(w.out) > w.most:
		w.include(q.Nested[f.Include], none)
	default:
		w.include(q.Nested[f.Include], groups[f.Include])
	}
}

func (w *renderer) scalar(t *row.Type, v row.Value) {
	start := len(w.out)
	w.out = row.AppendJSON(w.out, *t, v)
	// Only what an application has stored as JSON can differ from its canonical form.
	if w.canonical && (t.Kind == row.JSON || t.Elem != nil && t.Elem.Kind == row.JSON) {
		w.out = append(w.out[:start], row.CanonicalRow(w.out[start:])...)
	}
}

func (w *renderer) include(n *nested, g *Group) {
	rows := g.shown(n)
	switch {
	case n.Kind == "count":
		w.out = strconv.AppendInt(w.out, g.total.Int(), 10)
	case n.Kind == "sum":
		w.scalar(&n.Type, g.total)
	case n.Kind == "many":
		w.out = append(w.out, '[')
		for i, m := range rows {
			if i > 0 {
				w.out = append(w.out, ',')
			}
			w.object(n.Query, m.row, m.below)
		}
		w.out = append(w.out, ']')
	case len(rows) == 0:
		w.out = append(w.out, "null"...)
	case n.Kind == "one":
		w.object(n.Query, rows[0].row, rows[0].below)
	default:
		w.scalar(&n.Type, rows[0].row[n.Column])
	}
}
