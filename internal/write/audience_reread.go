package write

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// maxRereadRows bounds the keys of one statement of [selectCommitted].
const maxRereadRows = 250

// selectCommitted returns the statements of [audience.readFormer]. Their sinks keep no row, since
// the old ones may be much larger than the response.
func selectCommitted(subjects []*subject) (statements []sqltx.Statement, _ error) {
	for _, group := range byToldColumns(subjects) {
		perStatement := maxRereadRows
		// A constant key spares the planner all other partitions, and needs no VALUES.
		if len(group) <= maxPipelined || sqldialect.Of(group[0].table.Engine).StrictSubqueries {
			perStatement = 1
		}
		for some := range slices.Chunk(group, perStatement) {
			statement, err := selectCells(some)
			if err != nil {
				return nil, err
			}
			statements = append(statements, statement)
		}
	}
	return statements, nil
}

// byToldColumns groups the subjects that have the same table and select list.
func byToldColumns(subjects []*subject) (groups [][]*subject) {
	type shape struct {
		table *row.Table
		list  string
	}
	positions := map[shape]int{}
	for _, s := range subjects {
		own := shape{s.table, s.selectList()}
		if _, isKnown := positions[own]; !isKnown {
			positions[own] = len(groups)
			groups = append(groups, nil)
		}
		groups[positions[own]] = append(groups[positions[own]], s)
	}
	return groups
}

// selectList has NULL for the columns of which the response tells nothing.
func (s *subject) selectList() string {
	list := slices.Repeat([]string{"NULL"}, len(s.table.Columns))
	for _, c := range s.cells {
		if i := s.table.Column(c.column); i >= 0 {
			list[i] = "t." + sqltext.Quote(c.column)
		}
	}
	return strings.Join(list, ", ")
}

// selectCells takes subjects of one group. The database numbers their rows, because a stored key
// may be spelled differently from an equal one in the response.
func selectCells(subjects []*subject) (sqltx.Statement, error) {
	t := subjects[0].table
	var keys []row.Row
	for _, s := range subjects {
		keyed, err := s.keyedRow()
		if err != nil {
			return sqltx.Statement{}, err
		}
		keys = append(keys, keyed)
	}
	b := &builder{t: t}
	if len(keys) == 1 {
		b.text("SELECT 0, ", subjects[0].selectList(), " FROM ", b.table(), " AS t")
		b.where(t.Key, keys[0])
	} else {
		b.text("SELECT k.column1, ", subjects[0].selectList())
		b.fromNumberedKeys(keys)
	}
	read := b.query()
	read.Table = numbered(t)
	note := func(_ int, r row.Row) error {
		subjects[r[0].Int()].noteFormer(r[1:])
		return nil
	}
	return sqltx.Statement{Select: read, Sink: &rowstream.Sink{Take: note}, Unprepared: true}, nil
}

// fromNumberedKeys joins the table t to a list k, whose first column has the position of each key.
func (b *builder) fromNumberedKeys(keys []row.Row) {
	b.text(" FROM (VALUES (-1") // This row matches none, and gives the parameters their types.
	var tests []string
	for i, c := range b.t.Key {
		name := sqltext.Quote(b.t.Columns[c].Name)
		b.text(", (SELECT ", name, " FROM ", b.table(), " LIMIT 0)")
		tests = append(tests, "t."+name+b.t.ExactKey.Collate(c)+" = k.column"+strconv.Itoa(i+2))
	}
	for n, keyed := range keys {
		b.text("), (", strconv.Itoa(n))
		for _, c := range b.t.Key {
			b.text(", ", b.bind(keyed[c]))
		}
	}
	b.text(")) AS k CROSS JOIN ", b.table(), " AS t WHERE ", strings.Join(tests, " AND "))
}

// keyedRow returns a row that has only the subject's key.
func (s *subject) keyedRow() (keyed row.Row, err error) {
	keyed = make(row.Row, len(s.table.Columns))
	for i, part := range s.keyParts() {
		column := s.table.Key[i]
		keyed[column], err = valueOf(s.table.Columns[column].Type, part)
		if err != nil {
			return nil, err
		}
	}
	return keyed, nil
}

func (s *subject) noteFormer(old row.Row) {
	for _, c := range s.cells {
		if i := s.table.Column(c.column); i >= 0 {
			column := s.table.Columns[i]
			s.former[cellOf(column.Name, row.AppendJSON(nil, column.Type, old[i]))] = true
		}
	}
}
