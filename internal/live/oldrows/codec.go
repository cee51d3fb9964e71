package oldrows

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// An encoded cell begins with a tag. A tag up to maxLiteral is the length of the text that follows,
// in PostgreSQL's format.
const (
	maxLiteral = 64
	tagNull    = maxLiteral + 1
	tagUnknown = maxLiteral + 2
	tagHash    = maxLiteral + 3 // eight bytes follow
)

// codec encodes the rows of a table. It is immutable.
type codec struct {
	table   *row.Table
	columns []int // those that are kept besides the key
}

// rowBytes estimates the size of an encoded row.
func (c codec) rowBytes() int {
	var kept row.Mask
	for _, column := range c.columns {
		kept = kept.With(column)
	}
	return sqlinfo.OldRowBytes(c.table, kept)
}

// key encodes the key of a row.
func (c codec) key(r row.Row) string {
	key, text := make([]byte, 0, maxLiteral), make([]byte, 0, maxLiteral)
	for _, column := range c.table.Key {
		text = row.AppendText(text[:0], r[column])
		key = binary.AppendUvarint(key, uint64(len(text)))
		key = append(key, text...)
	}
	return string(key)
}

// encode encodes the kept columns of a row. previous are the cells of its version before an update,
// or empty. They supply the large values that the update has omitted because they are unchanged.
func (c codec) encode(r row.Row, previous string) string {
	cells := make([]byte, 0, 2*maxLiteral)
	for _, column := range c.columns {
		var before string
		before, previous = cutCell(previous)
		omitted := r[column].Kind() == row.Absent && !c.table.Columns[column].Computed
		if omitted && before != "" {
			cells = append(cells, before...)
		} else {
			cells = appendCell(cells, r[column])
		}
	}
	return string(cells)
}

func appendCell(cells []byte, v row.Value) []byte {
	switch v.Kind() {
	case row.Null:
		return append(cells, tagNull)
	case row.Absent:
		return append(cells, tagUnknown)
	}
	start := len(cells)
	cells = row.AppendText(append(cells, 0), v)
	text := cells[start+1:]
	if len(text) <= maxLiteral {
		cells[start] = byte(len(text))
		return cells
	}
	hash := maphash.Bytes(seed, text)
	return binary.LittleEndian.AppendUint64(append(cells[:start], tagHash), hash)
}

// cutCell splits off the first cell. Both results are empty if there is none.
func cutCell(cells string) (first, rest string) {
	size := 1
	switch {
	case cells == "":
		return "", ""
	case cells[0] <= maxLiteral:
		size += int(cells[0])
	case cells[0] == tagHash:
		size += 8
	}
	return cells[:size], cells[size:]
}

// decode returns the values of the kept columns; those that it cannot restore are absent. now is
// the next version of the row, or nil. It supplies the hashed values that are unchanged.
func (c codec) decode(cells string, now row.Row) []row.Value {
	values := make([]row.Value, len(c.columns))
	for i, column := range c.columns {
		var cell string
		cell, cells = cutCell(cells)
		values[i] = row.AbsentValue()
		switch {
		case cell[0] == tagNull:
			values[i] = row.Value{}
		case now != nil && cell == string(appendCell(nil, now[column])):
			values[i] = now[column]
		case cell[0] <= maxLiteral:
			if v, err := row.ParseText(c.table.Columns[column].Type, cell[1:]); err == nil {
				values[i] = v
			}
		}
	}
	return values
}
