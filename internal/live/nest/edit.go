package nest

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/base/rowedit"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Edit returns the change, in the form of package rowedit, that leads from a row with its settled
// groups to its next version with the staged ones. It returns nil if both look the same, or if the
// row has to be sent whole. Groups and rows that the versions share are not looked at.
func (t *Tree) Edit(before, after row.Row) []byte {
	if hasEscapedName(t.query) {
		return nil
	}
	old, now := t.related(before, t.settled), t.Related(after)
	if t.Rules.Any() {
		old, _ = old.Filter(t.query, before, &t.Rules)
		now, _ = now.Filter(t.query, after, &t.Rules)
	}
	return editObject(t.query, &member{row: before, below: old}, &member{row: after, below: now})
}

// hasEscapedName reports whether JSON escapes the name of a member, which a change cannot refer to.
func hasEscapedName(q *query.Query) bool {
	escaped := func(f query.Field) bool { return len(f.Quoted) != len(f.Name)+2 }
	below := func(n *nested) bool { return hasEscapedName(n.Query) }
	return slices.ContainsFunc(q.Fields, escaped) || slices.ContainsFunc(q.Nested, below)
}

func editObject(q *query.Query, old, now *member) []byte {
	if old == now {
		return nil
	}
	buffer := renderBuffers.Get().(*renderBuffer)
	defer renderBuffers.Put(buffer)
	var object rowedit.Object
	fields := q.Fields
	for i := range fields {
		f := &fields[i]
		if f.Include < 0 && old.row[f.Column] == now.row[f.Column] || f.Include >= 0 && old.below[f.Include] == now.below[f.Include] {
			continue
		}
		w := renderer{out: buffer[:0]}
		w.field(q, f, now.row, now.below)
		value := w.out
		change, hasRows := editRows(q, f, old, now)
		differs := change != nil
		if !hasRows {
			w.field(q, f, old.row, old.below)
			earlier := w.out[len(value):]
			differs = !bytes.Equal(earlier, value)
			change = rowedit.Diff(earlier, value) // It looks into stored JSON, and ignores scalars.
		}
		if differs {
			object.Change(f.Quoted, value, change)
		}
	}
	return object.End()
}

// editRows returns the change of an include. hasRows is false unless the field is an array of rows
// or a row in both versions.
func editRows(q *query.Query, f *query.Field, old, now *member) (change []byte, hasRows bool) {
	if f.Include < 0 {
		return nil, false
	}
	n := q.Nested[f.Include]
	before, after := cmp.Or(old.below[f.Include], none).shown(n), cmp.Or(now.below[f.Include], none).shown(n)
	switch {
	case n.Kind == "many":
		return editArray(n.Query, before, after), true
	case n.Kind == "one" && len(before) > 0 && len(after) > 0:
		return editObject(n.Query, before[0], after[0]), true
	}
	return nil, false
}

// editArray pairs the rows by their keys.
func editArray(q *query.Query, before, after []*member) []byte {
	var items rowedit.Items
	var places map[row.Value]int // made when a row is not in its place
	differs := len(before) != len(after)
	next := 0
	for i, m := range after {
		from, found := next, next < len(before) && before[next].key == m.key
		if !found {
			if places == nil {
				places = placesOf(before)
			}
			from, found = places[m.key]
		}
		var change []byte
		if found {
			next = from + 1
			change = editObject(q, before[from], m)
		}
		if found && change == nil {
			differs = differs || from != i
			items.Keep(from)
			continue
		}
		differs = true
		var w renderer
		w.object(q, m.row, m.below)
		items.Change(from, w.out, change)
	}
	if !differs {
		return nil
	}
	return items.AsChange()
}

func placesOf(rows []*member) map[row.Value]int {
	places := make(map[row.Value]int, len(rows))
	for i, m := range rows {
		places[m.key] = i
	}
	return places
}
