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
// that the entity hides, so a query that is added later cannot show more by mistake. The public
// tidewire.Entity documents its fields.
type Entity struct {
	Name                   string
	From                   string
	Visible                string
	Policy                 Policy
	PolicyColumns          []string
	Columns                []string
	SkipDropped            bool
	Hide                   []string // what a file has left out of Columns on purpose
	Writable               []string
	Write                  string
	Insert, Update, Delete string
	UpdateCheck            string
	Strict                 bool
	NeverStrict            bool
	Every                  time.Duration
	RowSecurity            bool
	EvaluatePolicies       bool
	ImportedPolicies       string
	Unfiltered             bool
	Accept                 []string
}

// EntityRule is a condition of an entity, with its key in a configuration file.
type EntityRule struct{ Key, Condition string }

// Rules returns all conditions that an entity can have, including the empty ones.
func (en Entity) Rules() []EntityRule {
	return []EntityRule{
		{"write", en.Write},
		{"insert", en.Insert},
		{"update", en.Update},
		{"update_check", en.UpdateCheck},
		{"delete", en.Delete},
		{"visible", en.Visible},
	}
}

// Check returns a mistake that shows without a database.
func (en Entity) Check() error {
	switch {
	case en.Name == "" || en.From == "":
		return errors.New("an entity needs a name and a table")
	case en.EvaluatePolicies && !en.RowSecurity:
		return errors.New("evaluate_policies needs row_security: true")
	case en.Strict && en.NeverStrict:
		return errors.New("it has both Strict and NeverStrict: remove one")
	case en.Every != 0 && en.Every < time.Second:
		return fmt.Errorf("every is %v, but must be at least 1s", en.Every)
	}
	return nil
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
		return query.Errorf("entity", en.Name, format, args...)
	}
	if err := en.Check(); err != nil {
		return refuse("%v", err)
	}
	if err := sqldialect.Check(d.db.Engine()); err != nil {
		return refuse("%v", err)
	}
	secured := en.RowSecurity || en.ImportedPolicies != "" && sqldialect.Of(d.db.Engine()).RowSecurity
	if err := d.policies.Check(); secured && err != nil {
		return refuse("%v", err)
	}
	table := d.tableName(en.From)
	d.mu.Lock()
	defer d.mu.Unlock()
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
		From: en.From, Visible: en.Visible, Policy: en.Policy != nil, RowSecurity: en.RowSecurity, Columns: en.Columns, Hide: en.Hide,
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
		return query.Errorf("query", def.Name, "there is no entity %q", entity)
	}
	if def.From != "" {
		return query.Errorf("query", def.Name, "entity %q names the table: leave From out", entity)
	}
	def.From, def.EntityVisible = en.From, en.Visible
	if def.Columns == nil {
		def.Columns, def.SkipDropped = en.Columns, en.SkipDropped
	}
	for _, c := range def.Columns {
		if en.Columns != nil && !slices.Contains(en.Columns, c) {
			return query.Errorf("query", def.Name, "entity %q does not show column %q", entity, c)
		}
	}
	return d.declare(def, both(en.Policy, policy), entity)
}

// ownTableLocked notes that a query names its table itself. It returns an error if the table
// belongs to an entity.
func (d *declarations) ownTableLocked(def query.Definition) error {
	if err := sqldialect.Check(d.db.Engine()); err != nil {
		return query.Invalidf("query", def.Name, "%w", err)
	}
	table := d.tableName(def.From)
	if of, known := d.entities.tables[table]; known && of == "" {
		return query.Errorf("query", def.Name, "the table %s belongs to an entity: name the entity instead", def.From)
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
