package live

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// Entity is what all queries over a table have in common. No query over it shows a row or a column
// that the entity hides, so a query that is added later cannot show more by mistake.
type Entity struct {
	// Name is the name by which [Engine.DeclareOver] refers to the entity.
	Name string
	// From names the table, as in [query.Definition]. No query may name this table itself.
	From string
	// Visible decides which rows a subscriber may see, as in [query.Definition]. A
	// condition of the query itself holds as well. Empty means all, which a node allows only under
	// a public guard, a Policy or RowSecurity. "TRUE" opens the table on purpose.
	Visible string
	// Policy decides as well as Visible. Nil allows all rows.
	Policy Policy
	// PolicyColumns lists the columns that Policy reads. Nil means all. A declared write asks
	// Policy about a row before storing it; other columns are NULL in that row, and so are values
	// that the database has yet to generate. A denial is final only if none of these columns is
	// generated.
	PolicyColumns []string
	// Columns are the columns that a query may show. A query that chooses none shows all of them.
	// The primary key is always shown. Nil means all columns of the table but those that look
	// secret: see [row.Column.Secret]. A query may filter and sort by other columns too.
	Columns []string
	// SkipDropped ignores those of Columns that the table does not have.
	SkipDropped bool
	// Writable are the columns that a declared write may take from a client: see package write. Nil
	// means none.
	Writable []string
	// Write decides which rows a declared write may change, beside Visible and Policy. All of them
	// hold for the row as it was and as it becomes. Empty means all, which a node allows for
	// updates and deletes only if every branch of Visible tests the user.
	Write string
	// Insert, Update and Delete replace Write for one operation. Insert also replaces Visible, so
	// that an actor can create a row before being allowed to see it. Subqueries in all of these see
	// the database as it was before the write.
	Insert, Update, Delete string
	// UpdateCheck replaces Update and Write for the row as an update leaves it, like WITH CHECK in
	// a PostgreSQL policy. They then decide only which rows may be updated. Visible holds for both.
	UpdateCheck string
	// Strict locks the inner rows that allow a write until it commits, so that no write commits
	// after a revocation. In PostgreSQL this needs the UPDATE privilege on the inner tables. Writes
	// whose rules have NOT EXISTS, NOT IN, an aggregate or a set run one at a time. A write that
	// changes rows which its own rules read is strict even if this is false.
	Strict bool
	// NeverStrict lets such writes run without locks, so that two at once can both pass a rule.
	NeverStrict bool
	// Every bounds how late access ends or begins where neither a change nor a time in a known row
	// announces it. It applies to all queries and row guards that rest on the entity, and is at
	// least a second. Zero means a minute, or five seconds for policies that read a table which the
	// change feed lacks. Results whose times are all known are not reread at this interval.
	Every time.Duration
	// RowSecurity lets an actor read and write only what PostgreSQL allows the role and the
	// settings of [Options.RowSecurity]: by policies, table grants and column grants. The other
	// fields can narrow that. Declared writes run under the role, so triggers and defaults see the
	// actor.
	RowSecurity bool
	// EvaluatePolicies makes PostgreSQL evaluate the policies for each actor, even if they could be
	// translated into a rule. It needs RowSecurity.
	EvaluatePolicies bool
	// ImportedPolicies is the fingerprint that the command tidewire init records when it copies
	// policies into the conditions. Declared writes then run under the role too, and once the
	// fingerprint differs, the present policies apply as with RowSecurity.
	ImportedPolicies string
	// Unfiltered says that the entity and its rules are meant to read and write tables past their
	// PostgreSQL policies. An engine otherwise refuses to run. The entity also keeps its rows in a
	// query that reads an entity with RowSecurity.
	Unfiltered bool
}

// expectation says what the entity needs of a table on which row-level security is not enabled.
func (en Entity) expectation() rlsplan.Expectation {
	switch {
	case !en.RowSecurity || en.Unfiltered:
		return rlsplan.AnyTable
	case en.hasRule():
		return rlsplan.NoIdlePolicies
	}
	return rlsplan.Enabled
}

// isClosed reports whether the entity's own rules allow no read and no write, as init writes them.
func (en Entity) isClosed() bool {
	isFalse := func(rule string) bool { return strings.EqualFold(strings.TrimSpace(rule), "false") }
	return isFalse(en.Visible) && (en.Insert == "" || isFalse(en.Insert))
}

// hasRule reports whether the entity itself says which rows it shows.
func (en Entity) hasRule() bool { return strings.TrimSpace(en.Visible) != "" || en.Policy != nil }

// entities are guarded by the engine's mu.
type entities struct {
	byName map[string]Entity
	tables map[string]string // by table, the query that names it itself; empty if the table belongs to an entity
	// intervals has the Every of the entities that declare one. It is replaced, never changed.
	intervals map[string]time.Duration
}

// DeclareEntity declares an entity. It comes before the queries over it. Several entities may be
// over one table.
func (e *Engine) DeclareEntity(en Entity) error {
	return e.declared.declareEntity(en)
}

func (d *declarations) declareEntity(en Entity) error {
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("entity %q: %s", en.Name, fmt.Sprintf(format, args...))
	}
	if en.Name == "" || en.From == "" {
		return refuse("an entity needs a name and a table")
	}
	if err := sqldialect.Check(d.db.Engine()); err != nil {
		return refuse("%v", err)
	}
	secured := en.RowSecurity || en.ImportedPolicies != "" && sqldialect.Of(d.db.Engine()).RowSecurity
	if err := d.policies.Check(); secured && err != nil {
		return refuse("%v", err)
	}
	if en.EvaluatePolicies && !en.RowSecurity {
		return refuse("evaluate_policies needs row_security: true")
	}
	if en.Strict && en.NeverStrict {
		return refuse("it has both Strict and NeverStrict: remove one")
	}
	if en.Every != 0 && en.Every < time.Second {
		return refuse("every is %v, but must be at least 1s", en.Every)
	}
	table := d.tableName(en.From)
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, twice := d.entities.byName[en.Name]; twice {
		return refuse("declared twice")
	}
	if q := d.entities.tables[table]; q != "" {
		return refuse("query %q names the table %s itself", q, en.From)
	}
	if q := d.sqlReaderLocked(table); q != "" {
		return refuse("query %q already reads the table %s: declare entities first", q, en.From)
	}
	if secured {
		planned := rlsplan.Entity{Name: en.Name, Table: row.ParseName(row.PostgreSQL, en.From), Evaluate: en.EvaluatePolicies}
		planned.Expects = en.expectation()
		if !en.RowSecurity {
			planned.Imported = en.ImportedPolicies
		}
		d.policies.Declare(planned)
	}
	en.Columns, en.Writable = slices.Clone(en.Columns), slices.Clone(en.Writable)
	d.entities.byName[en.Name], d.entities.tables[table] = en, ""
	if en.Every > 0 {
		d.entities.intervals = with(d.entities.intervals, en.Name, en.Every)
	}
	d.names.Entities = with(d.names.Entities, en.Name, query.Visibility{
		From: en.From, Visible: en.Visible, Policy: en.Policy != nil, RowSecurity: en.RowSecurity, Columns: en.Columns,
		Write: en.Write, Update: en.Update, UpdateCheck: en.UpdateCheck,
	})
	return nil
}

// Entity returns a declared entity.
func (e *Engine) Entity(name string) (Entity, bool) {
	return e.declared.entity(name)
}

func (d *declarations) entity(name string) (Entity, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	en, known := d.entities.byName[name]
	return en, known
}

// DeclareOver declares a query over an entity, which names the table. Otherwise it is like
// [Engine.DeclareWith].
func (e *Engine) DeclareOver(entity string, def query.Definition, policy Policy) error {
	return e.declared.declareOver(entity, def, policy)
}

func (d *declarations) declareOver(entity string, def query.Definition, policy Policy) error {
	en, known := d.entity(entity)
	if !known {
		return fmt.Errorf("query %q: there is no entity %q", def.Name, entity)
	}
	if def.From != "" {
		return fmt.Errorf("query %q: entity %q names the table: leave From out", def.Name, entity)
	}
	def.From, def.EntityVisible = en.From, en.Visible
	if def.Columns == nil {
		def.Columns, def.SkipDropped = en.Columns, en.SkipDropped
	}
	for _, c := range def.Columns {
		if en.Columns != nil && !slices.Contains(en.Columns, c) {
			return fmt.Errorf("query %q: entity %q does not show column %q", def.Name, entity, c)
		}
	}
	return d.declare(def, both(en.Policy, policy), entity)
}

// ownTableLocked notes that a query names its table itself. It returns an error if the table
// belongs to an entity.
func (d *declarations) ownTableLocked(def query.Definition) error {
	if err := sqldialect.Check(d.db.Engine()); err != nil {
		return fmt.Errorf("%w: query %q: %w", query.ErrDefinition, def.Name, err)
	}
	table := d.tableName(def.From)
	if of, known := d.entities.tables[table]; known && of == "" {
		return fmt.Errorf("query %q: the table %s belongs to an entity: name the entity instead", def.Name, def.From)
	}
	d.entities.tables[table] = def.Name
	return nil
}

// writableBeside returns the writable columns of all entities that have the table of one entity.
func (d *declarations) writableBeside(entity string) (columns []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	table := d.tableName(d.entities.byName[entity].From)
	for _, other := range d.entities.byName {
		if d.tableName(other.From) == table {
			columns = append(columns, other.Writable...)
		}
	}
	return columns
}

// tableName returns one text for all ways to name a table.
func (d *declarations) tableName(from string) string {
	if sqldialect.Of(d.db.Engine()).FoldsNames {
		from = strings.ToLower(from)
	}
	return row.ParseName(d.db.Engine(), from).String()
}

// both joins two policies. A row is shown if both allow it, and hidden if one of them denies it,
// even when the other could not decide.
func both(a, b Policy) Policy {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return func(actor json.RawMessage, r PolicyRow) (bool, error) {
		visible, err := a(actor, r)
		if err == nil && !visible {
			return false, nil
		}
		also, err2 := b(actor, r)
		if err2 == nil && !also {
			return false, nil
		}
		return err == nil && err2 == nil, errors.Join(err, err2)
	}
}
