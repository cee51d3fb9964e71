package write

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// A list of a view's rows often has the values of a joined table without its key. If the user
// cannot query one of the joined rows, the list itself must stay. So such a value is sent if the
// user can query all joined rows of the list, or the one that the foreign key in its item names.
// The foreign key alone would not do, since it may name a row that an outer join has not found.

// asItem returns the read by which a value is judged inside the items of its list.
func (t *tracer) asItem(ctx context.Context, r tracedRead) *tracedRead {
	table := t.schema.tables[r.Table]
	if r.KeyPaths == nil || !isKeyOf(table, r.RowKey) {
		return &r
	}
	var keys []tracedRead
	for _, column := range primaryKeyOf(table) {
		key := r.Read
		key.Column.Column = column
		key.Origin = column.Name
		key.Form = lineage.Copied
		key.Path = r.KeyPaths[slices.Index(r.RowKey, column.Name)]
		if t.isConfusedInJSON(ctx, key) {
			return &r
		}
		keys = append(keys, tracedRead{Read: key})
	}
	r.foreignKey = keys
	return &r
}

// foreignKeyOf returns the key that the objects around a value have for it, or nil.
func (o tracedObject) foreignKeyOf(r tracedRead, value json.RawMessage) (key fields) {
	for _, part := range r.foreignKey {
		member := o.memberAt(part.Path)
		// A NULL beside a value may be that of a subtotal, and so does not stand for a missing row.
		if member == nil || string(member) == "null" && string(value) != "null" {
			return nil
		}
		key = append(key, field{part.Origin, part.storedForm(member)})
	}
	return key
}

// memberAt returns nil unless a path ends in the object or in one around it.
func (o tracedObject) memberAt(path []string) json.RawMessage {
	switch {
	case len(path) > o.depth:
		return nil
	case len(path) < o.depth:
		return o.parent.memberAt(path)
	}
	return o.fields.value(path[len(path)-1])
}
