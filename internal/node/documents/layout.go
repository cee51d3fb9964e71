package documents

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
)

// ErrUnfit is wrapped by the errors that say why tables cannot store a declaration's documents.
var ErrUnfit = errors.New("the table cannot store documents")

type unfitError struct{ error }

func (e unfitError) Unwrap() []error { return []error{ErrUnfit, e.error} }

func unfit(format string, args ...any) error { return unfitError{fmt.Errorf(format, args...)} }

const dataColumn = "data"

// Tables are where the documents of a declaration are stored.
type Tables struct {
	Entity, Updates *row.Table
	// Reference has the columns of Updates that refer to the key of Entity, in that key's order.
	Reference []string
	// Mapped has the columns of Updates that tell the documents of one row apart.
	Mapped []string
}

// Identity returns the columns of Updates that identify a document.
func (t Tables) Identity() []string { return slices.Concat(t.Reference, t.Mapped) }

// EntityKey returns the columns of the primary key of Entity.
func (t Tables) EntityKey() (names []string) {
	for _, i := range t.Entity.Key {
		names = append(names, t.Entity.Columns[i].Name)
	}
	return names
}

// Describe checks the tables of a declaration. An error that does not wrap [ErrUnfit] means that
// the database is unavailable. Entity is set whenever it was found.
func Describe(catalog query.Catalog, engine row.Engine, o Options) (t Tables, err error) {
	entity, known := catalog.Entities[o.Row.Entity]
	if !known {
		return t, unfit("row: there is no entity %q", o.Row.Entity)
	}
	t.Entity, err = describe(catalog, "row", row.ParseName(engine, entity.From))
	if err != nil {
		return t, err
	}
	t.Updates, err = describe(catalog, "updates", row.ParseName(engine, o.Updates))
	if err != nil {
		return t, err
	}
	if catalog.ForeignKeys == nil {
		return t, unfit("documents need a PostgreSQL, MySQL or SQLite database")
	}
	keys, err := catalog.ForeignKeys(t.Updates.Name)
	if err != nil {
		return t, err
	}
	t.Reference, err = t.findReference(keys)
	if err != nil {
		return t, err
	}
	t.Mapped = o.MappedColumns()
	for _, name := range t.Mapped {
		if err := t.checkMapped(name); err != nil {
			return t, err
		}
	}
	if err := t.checkColumns(); err != nil {
		return t, err
	}
	if o.Notifies() {
		if err := t.checkQueue(); err != nil {
			return t, err
		}
	}
	return t, t.checkTouch(o.Touch)
}

func describe(catalog query.Catalog, key string, name row.Name) (*row.Table, error) {
	table, err := catalog.Table(name)
	if errors.Is(err, feed.ErrNoTable) || errors.Is(err, feed.ErrTableUnfit) {
		return nil, unfit("%s: %w", key, err)
	}
	return table, err
}

func (t Tables) findReference(keys []sqlinfo.ForeignKey) ([]string, error) {
	var found [][]string
	for _, k := range keys {
		if k.Target != t.Entity.Name || len(k.Targets) != len(t.Entity.Key) {
			continue
		}
		var columns []string
		for _, c := range t.Entity.Key {
			if i := slices.Index(k.Targets, t.Entity.Columns[c].Name); i >= 0 {
				columns = append(columns, k.Columns[i])
			}
		}
		if len(columns) == len(t.Entity.Key) {
			found = append(found, columns)
		}
	}
	if len(found) != 1 {
		return nil, unfit("updates: %s has %d foreign keys to the primary key of %s, want one", t.Updates.Name, len(found), t.Entity.Name)
	}
	return found[0], nil
}

func (t Tables) checkColumns() error {
	u := t.Updates
	data, large := u.Column(dataColumn), sqldialect.Of(u.Engine).LargeBinaries
	if large != nil && (data < 0 || !slices.Contains(large, u.Columns[data].Type.Name)) {
		return unfit("updates: %s needs a column data of the type %s", u.Name, strings.ToUpper(large[0]))
	}
	if data < 0 || u.Columns[data].Type.Kind != row.Bytes {
		return unfit("updates: %s needs a column data of the type bytea or BLOB", u.Name)
	}
	if len(u.Key) != 1 || !t.isGenerated(u.Key[0]) || slices.Contains(t.Reference, u.Columns[u.Key[0]].Name) {
		return unfit("updates: the primary key of %s must be one column whose values the database generates", u.Name)
	}
	for i, c := range u.Columns {
		if c.NotNull && c.Name != dataColumn && !slices.Contains(t.Identity(), c.Name) && !t.isGenerated(i) {
			return unfit("updates: the column %s of %s needs a default, because Tidewire does not set it", c.Name, u.Name)
		}
	}
	return nil
}

func (t Tables) checkMapped(name string) error {
	u := t.Updates
	i := u.Column(name)
	if i < 0 {
		return unfit("columns: %s has no column %q; to add it and keep what is stored, run %s", u.Name, name, addColumnDDL(u.Engine, u.Name, name))
	}
	switch c := u.Columns[i]; {
	case c.Name == dataColumn || slices.Contains(t.Reference, c.Name) || slices.Contains(u.Key, i) || c.Computed:
		return unfit("columns: the column %s of %s has another use; add one for the placeholder", name, u.Name)
	case !c.NotNull:
		return unfit("columns: the column %s of %s must be NOT NULL, because no name leads to a row with NULL", name, u.Name)
	case !comparesExactly(c.Type):
		return unfit("columns: the column %s of %s must be an integer, a uuid, an enum, or text whose collation tells all spellings apart", name, u.Name)
	}
	return nil
}

// comparesExactly reports whether the database takes two values for equal only if their texts are.
// Otherwise a read would return rows that the feed has routed to another document.
func comparesExactly(t row.Type) bool {
	switch t.Kind {
	case row.Int:
		return true
	case row.UUID, row.Enum:
		return !sqldialect.Of(t.Engine).DynamicTypes
	case row.Text:
		keepsText := !sqldialect.Of(t.Engine).DynamicTypes || t.Affinity == row.AffinityText
		return keepsText && slices.Contains([]row.Collation{row.C, row.CUTF8, row.Locale}, t.Collation)
	}
	return false
}

func (t Tables) isGenerated(column int) bool {
	c := t.Updates.Columns[column]
	return c.Default != "" || c.Computed
}

func (t Tables) checkTouch(name string) error {
	if name == "" {
		return nil
	}
	i := t.Entity.Column(name)
	if i < 0 {
		return unfit("touch: %s has no column %q", t.Entity.Name, name)
	}
	c := t.Entity.Columns[i]
	isTime := c.Type.Kind == row.Timestamp || c.Type.Kind == row.TimestampTZ || sqldialect.Of(t.Entity.Engine).DynamicTypes
	if !isTime || c.Computed || slices.Contains(t.Entity.Key, i) {
		return unfit("touch: the column %s of %s is not a timestamp that can be set", name, t.Entity.Name)
	}
	return nil
}

// layout is a declaration's tables as they were after a number of resets of the feed. A table that
// is altered resets the feed.
type layout struct {
	Tables
	identity []string    // see [Tables.Identity]
	compared []keyColumn // the same columns, for comparisons
	touch    string
	queued   bool // the table is the queue of the changed webhook
	resets   uint64
}

// target is a table with the columns that identify its documents. Declarations with different
// foreign keys to one table have different targets.
type target struct {
	table   row.Name
	columns string
	queued  bool
}

func (l *layout) target() target {
	return target{l.Updates.Name, strings.Join(l.identity, "\x00"), l.queued}
}

func (s *Service) layoutOf(ctx context.Context, d *declaration) (*layout, error) {
	if l := d.layout.Load(); l != nil && l.resets == s.resets.Load() {
		return l, nil
	}
	var l *layout
	err := d.describing.Do(ctx, func() (err error) {
		l, err = s.describeLayout(ctx, d)
		return err
	})
	return l, err
}

// describeLayout reads the layout, unless another caller has just done so.
func (s *Service) describeLayout(ctx context.Context, d *declaration) (*layout, error) {
	resets := s.resets.Load()
	if l := d.layout.Load(); l != nil && l.resets == resets {
		return l, nil
	}
	tables, err := Describe(s.cfg.Catalog(ctx).Catalog, s.cfg.Database.Engine(), d.Options)
	if err != nil {
		return nil, err
	}
	l := &layout{Tables: tables, identity: tables.Identity(), compared: tables.identityColumns(), touch: d.Touch, queued: d.Notifies(), resets: resets}
	key := tables.EntityKey()
	d.entityKey.Store(&key)
	d.layout.Store(l)
	return l, nil
}
