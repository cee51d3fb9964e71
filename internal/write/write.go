// Package write makes mutations of declarations, without code: to insert, upsert, update,
// increment or delete a record of an entity, to do several such steps, or to run statements of SQL.
//
// # Rights
//
// A write changes a row only if its actor may see it (Visible and Policy of the entity) and write
// it (Write), both as it was and as it becomes. The old and the proposed row are checked before the
// statement runs, so a forbidden write meets no constraint and fires no trigger. The row is read
// again after the write, so what triggers made of it counts. Where a trigger or a generated value
// may supply a column that the rules read, a proposed row that fails is still written: the stored
// row decides, and every error is reported as WRITE_FORBIDDEN. On MySQL such a row is rejected.
//
// On PostgreSQL an update that sets no column that the rules read usually has them as its
// WHERE. It then takes two round trips, the second of which is the commit.
//
// # Row-level security
//
// If the entity has RowSecurity, the statement runs under the PostgreSQL role and the settings of
// the actor. Grants and policies give the verdict, and triggers and defaults see the actor. The
// entity's own rules apply as well. A record that the role may write but not read is answered
// without its row.
//
// # Columns
//
// A client sets only the columns that the entity names in Writable, and the primary key of a new
// row. A column that is added to the table later is closed. The declaration itself may set any
// column, from a literal or an attribute of the actor. A parameter that the client leaves out
// leaves the column as it is, or gives it its default.
//
// # Values
//
// In Insert and Update a text that begins with $ has a meaning:
//
//	$name          a parameter that the client gives
//	$actor.name    an attribute of the actor: id, a claim, or a path such as org.id
//	$new.uuid      a random UUID; $new.uuid7 is ordered by time
//	$now           the time of the write, in the format of the column's default or type
//	$now.FORMAT    the same as s, ms, iso, sql, local or date
//	$$text         the text "$text"
//
// These may also be the leaves of an array or an object. An input there must be given.
//
// In statements of SQL the same names stand for values, wherever a value may stand. They never
// become text of the statement.
//
// # Steps
//
// A mutation with steps allows exactly what its steps would as single mutations, one after the
// other, and is applied whole or not at all. Deferred constraints are checked after each step and
// each item. Values in steps can also be:
//
//	$step.NAME.column   a column of the row that an earlier step has written
//	$item, $item.name   the present item of the list in Each, or one of its members
//
// # Conflicts
//
// With Conflict the client says what the user saw in the columns that it sets. If one of them has
// another value by now, nothing is written, and the client gets the record as it is.
package write

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/base/turn"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/write/inputs"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Tx is what a write needs of a transaction, beside its key.
type Tx interface {
	// Select runs a statement that returns rows of a table.
	Select(ctx context.Context, s feed.Select) ([]row.Row, error)
	// Run runs a statement and returns how many rows it changed.
	Run(ctx context.Context, sql string, args []any) (int64, error)
}

// checker is a database that can say whether a statement is right.
type checker interface {
	// CheckSQL prepares a statement, and returns which of its parameters are of the kinds
	// [row.Array], [row.JSON] and [row.Bytes], if the database tells. If the statement is wrong,
	// the error wraps [feed.ErrStatement].
	CheckSQL(ctx context.Context, sql string) ([]row.Kind, error)
}

// Write is a declared write.
type Write struct {
	name   string
	def    Definition
	entity live.Entity
	db     feed.Database
	table  row.Name
	sql    []statement
	plan   atomic.Pointer[plan]         // nil until the table is known, and after it was altered
	misfit atomic.Pointer[plan]         // the last one that the table did not fit
	kinds  atomic.Pointer[[][]row.Kind] // of the parameters of sql; nil until it was checked
	schema atomic.Value                 // string: the fingerprint that a transaction saw last
	typed  atomic.Bool                  // transactions implement sqltx.Querier
	shown  func(entity string, table row.Name, column string) bool

	compiling turn.Turn // of plan
	units     sync.Map  // a [keptSample] by the name of a column: see [Write.sampleUnits]

	// steps do the work of an upsert or of Definition.Steps. step is set in their writes.
	steps   []*step
	step    *step
	inSteps bool   // step is one of Definition.Steps
	whole   *Write // the mutation that the write is a part of, or the write itself

	requirement *Requirement // nil if there is none
	input       inputs.Rules // see [Write.UseInput]
	listBytes   int          // see [Write.UseBudget]

	returning atomic.Pointer[returningSchema]

	catalog  func(context.Context) secure.Catalog
	policies atomic.Pointer[secure.Watcher] // behind the catalog, once it is known
}

// New checks a declaration as far as that needs no database. entity is the one that it names.
func New(name string, def Definition, entity live.Entity, db feed.Database) (*Write, error) {
	refuse := func(format string, args ...any) (*Write, error) {
		return nil, query.Errorf("mutation", name, format, args...)
	}
	switch err := def.Check(); {
	case err != nil:
		return refuse("%v", err)
	case def.Steps != nil:
		return refuse("steps name several entities, so they need NewSteps")
	case sqldialect.Check(db.Engine()) != nil:
		return refuse("%v", sqldialect.Unknown(db.Engine()))
	case def.RowSecurity && !sqldialect.Of(db.Engine()).RowSecurity:
		return refuse("row security needs a PostgreSQL database")
	}
	w := newWrite(name, def, entity, db)
	if def.Upsert != nil || def.Where != "" {
		s := &step{Step: def.step()}
		if err := s.parseValues(nil); err != nil {
			return refuse("%v", err)
		}
		w.addWrites(s, entity)
		w.steps = []*step{s}
	}
	for _, text := range def.SQL {
		s, err := parse(text, db.Engine())
		if err != nil {
			return refuse("%v", err)
		}
		if s.returning && w.dialect().NoReturning {
			return refuse("RETURNING needs PostgreSQL or SQLite: use insert, update or steps, which return their rows")
		}
		s.returning = s.returning && !def.WithholdRows
		w.sql = append(w.sql, s)
	}
	if err := def.CheckReturning(db.Engine()); err != nil {
		return refuse("%v", err)
	}
	return w, nil
}

func newWrite(name string, def Definition, entity live.Entity, db feed.Database) *Write {
	def.Increment = def.amounts()
	if def.Increment != nil && def.Upsert == nil && def.Update == nil {
		def.Update = map[string]any{} // An increment is an update in all other respects.
	}
	w := &Write{name: name, def: def, entity: entity, db: db, table: row.ParseName(db.Engine(), entity.From)}
	w.whole = w
	return w
}

// Prepare describes the table, before a transaction begins. The error wraps [query.ErrDefinition]
// if the declaration does not fit the table.
func (w *Write) Prepare(ctx context.Context) error {
	if w.requirement != nil {
		if err := w.requirement.Prepare(ctx); err != nil {
			return err
		}
	}
	if w.steps != nil {
		return w.prepareSteps(ctx)
	}
	if w.def.SQL != nil {
		if err := w.requirePlans(ctx); err != nil {
			return err
		}
		return w.check(ctx)
	}
	_, _, isCurrent, err := w.planBasis(ctx)
	if !isCurrent && err == nil {
		err = w.compiling.Do(ctx, func() error { return w.replan(ctx) })
	}
	if err != nil {
		return err
	}
	return w.sampleUnits(ctx)
}

// planBasis returns the present policies and version of the schema. isCurrent means that the plan
// is for those, and for the fingerprint that a transaction saw last.
func (w *Write) planBasis(ctx context.Context) (policies *rlsplan.Set, version string, isCurrent bool, err error) {
	if policies, err = w.policyPlans(ctx); err != nil {
		return nil, "", false, err
	}
	version = w.schemaVersion(ctx, timing.WriteRules)
	schema, _ := w.schema.Load().(string)
	p := w.plan.Load()
	return policies, version, p != nil && p.schema == schema && p.policies == policies && p.version == version, nil
}

// replan compiles the plan, unless another caller has just done so.
func (w *Write) replan(ctx context.Context) error {
	policies, version, isCurrent, err := w.planBasis(ctx)
	if isCurrent || err != nil {
		return err
	}
	schema, ran := w.schema.Load().(string)
	described := w.presentSchema(ctx) // It must not be older than the fingerprint.
	if policies, err = w.withUpdatePlans(ctx, policies); err != nil {
		return err
	}
	table, err := described.Table(ctx, w.table)
	if err != nil {
		if ran {
			err = catalogError(ctx, err)
		}
		return w.errorf("%w", err)
	}
	p, err := w.compile(ctx, described, table, policies)
	if err != nil {
		return w.errorf("%w", err)
	}
	p.schema, p.replaces = schema, p.dialect().ReplacesRows(schema)
	p.version = version
	w.compileAllowedRoles(ctx, described, p)
	w.plan.Store(p)
	return nil
}

// check finds statements that are wrong before somebody needs them. It is repeated for each write
// if that is the only way to learn the current types of parameters.
func (w *Write) check(ctx context.Context) error {
	db, ok := w.db.(checker)
	again := w.kinds.Load() != nil
	if !ok || again && (w.typed.Load() || !w.dialect().TypedParams) {
		return nil
	}
	kinds := make([][]row.Kind, len(w.sql))
	for i, s := range w.sql {
		var err error
		if kinds[i], err = db.CheckSQL(ctx, s.sql); err != nil {
			if again {
				err = outdated(catalogError(ctx, err))
			}
			return query.Errorf("mutation", w.name, "sql[%d]: %w", i, sqlinfo.NameParams(err, s.params))
		}
	}
	w.kinds.Store(&kinds)
	return nil
}

// Run is the [mutation.Func] of the write.
func (w *Write) Run(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
	in := input{actor: claims.WithToken(query.Attributes(c.Actor.ID, c.Actor.Claims), c.Actor.Claims)}
	in.required = w.requirement.params()
	if err := in.read(c.Input); err != nil {
		return nil, nil, invalid(w.name, err)
	}
	w.useDeclared(&in, inputs.From(ctx))
	at, timed, err := w.readClock(ctx, w.afterRequirement(tx.(Tx)))
	if err != nil {
		return nil, nil, err
	}
	in.at = at
	in.journal = newJournal(ctx)
	a := audienceOf(ctx)
	a.begin(at)
	result, records, err := w.apply(ctx, timed, in, c.Before)
	if _, batches := tx.(sqltx.Batcher); batches && denied(err) && w.storesTimeAsRole() && !w.hasList() {
		return nil, nil, sqltx.ErrUnbatched // The node's clock may be to blame: see [Write.readClock].
	}
	if isTooLong(err) {
		return nil, nil, &tooLongError{err, in.given}
	}
	if err == nil {
		err = in.journal.finish(ctx, timed)
	}
	if err != nil || a == nil {
		return result, records, err
	}
	return a.narrow(ctx, timed, result, records)
}

// apply does the write, and returns the columns that any query shows.
func (w *Write) apply(ctx context.Context, tx Tx, in input, before json.RawMessage) (any, []mutation.Record, error) {
	if w.def.SQL != nil {
		rows, err := w.runSQL(ctx, tx, in)
		if rows == nil {
			return nil, nil, w.unassumable(err, in.actor)
		}
		return rows, nil, err
	}
	if w.steps != nil {
		return w.runSteps(ctx, tx, in)
	}
	record, err := w.runOne(ctx, tx, in, before, nil)
	if err != nil || record.ID == nil { // the role may not read the key that the database has chosen
		return nil, nil, err
	}
	return nil, []mutation.Record{record}, nil
}

// runOne writes one record. within is nil unless the write belongs to a step.
func (w *Write) runOne(ctx context.Context, tx Tx, in input, before json.RawMessage, within *sequence) (mutation.Record, error) {
	var record mutation.Record
	err := w.perform(ctx, tx, in, within, func(r *run) (err error) {
		r.before = before
		record, err = r.doAndNote(ctx)
		return err
	})
	if err != nil {
		return mutation.Record{}, err
	}
	w.misfit.Store(nil)
	return record, nil
}

// perform calls do with the plan for the actor, and has the mutation repeated if that is outdated.
func (w *Write) perform(ctx context.Context, tx Tx, in input, within *sequence, do func(*run) error) error {
	p := w.plan.Load()
	if p == nil {
		return mutation.ErrAgain
	}
	p, err := w.planFor(p, in.actor)
	if err != nil {
		return err
	}
	r := run{plan: p, w: w, tx: tx, in: in, shown: w.shownColumns(p), fenced: p.fenced.Load(), audience: audienceOf(ctx)}
	within.begin(&r)
	err = do(&r)
	err = cmp.Or(r.checkSchema(ctx), err) // the input may be invalid only for an outdated plan
	if errors.Is(err, feed.ErrAltered) {
		w.plan.Store(nil)
		// If the table is described anew and is the same, it is a trigger that does not fit.
		if last := w.misfit.Swap(p); last == nil || last == p || !reflect.DeepEqual(last.table, p.table) {
			err = fmt.Errorf("%w: %w", mutation.ErrAgain, err)
		}
		return err
	}
	if retrier, ok := tx.(sqltx.Retrier); ok && err != nil {
		retrier.RetryIf(func() bool { return r.deniedForOutdatedPlan(ctx, err) })
	}
	if err != nil {
		return refusalOutermost(r.explainNullClaim(ctx, err))
	}
	within.succeeded(&r)
	return nil
}

func invalid(name string, err error) error {
	return &mutation.Refusal{Code: wire.CodeInputInvalid, Message: fmt.Sprintf("the input of %s: %s", name, rejection.InputText(err))}
}

// input is what a client gives, with the attributes of its actor.
type input struct {
	given map[string]json.RawMessage
	actor json.RawMessage
	size  int                        // of the input, in bytes
	at    time.Time                  // the value of $now
	ids   map[string]json.RawMessage // the UUIDs that statements of SQL share
	// required are the inputs of the write's [Requirement].
	required []query.InputParam
	declared inputs.Valid
	journal  *journal // nil without the webhook committed
}

func (in *input) read(raw json.RawMessage) (err error) {
	in.size = len(raw)
	if in.given, err = members(raw); err != nil {
		return err
	}
	return checkInput(raw)
}

// attribute returns an attribute of the actor, or null.
func (in *input) attribute(name string) (json.RawMessage, error) {
	path, _, err := claims.ScanPath(name)
	raw := in.actor
	for _, step := range path { // on raw JSON, so that large numbers stay exact
		var object map[string]json.RawMessage
		if json.Unmarshal(raw, &object) != nil || object[step] == nil {
			return json.RawMessage("null"), nil
		}
		raw = object[step]
	}
	return raw, err
}

// known refuses members that the write does not have.
func (in *input) known(names []string) error {
	for name := range in.given {
		isRequired := slices.ContainsFunc(in.required, func(p query.InputParam) bool { return p.Name == name })
		if !isRequired && !slices.Contains(names, name) {
			return fmt.Errorf("it has no parameter %.64q", name)
		}
	}
	return nil
}

const (
	actorPrefix = "actor."
	now         = "now"
)

// source is where the value of a column comes from.
type source struct {
	param    string // the name of a parameter, with $actor. for one of the actor
	now      string // a format of the current time
	literal  json.RawMessage
	template *template
}

// sourceOf reads a declared value. Only one that is inSteps can refer to an item or to a step.
func sourceOf(v any, inSteps bool) (source, error) {
	if text, ok := v.(string); ok {
		if name, marked := strings.CutPrefix(text, "$"); marked {
			switch {
			case timeformat.IsNow(name):
				return source{now: text}, nil
			case strings.HasPrefix(name, now+"."):
				return source{}, fmt.Errorf("%q is not one of %s", text, strings.Join(timeformat.All, ", "))
			case strings.HasPrefix(name, "$"):
				v = name
			case strings.HasPrefix(name, actorPrefix):
				claim := name[len(actorPrefix):]
				path, n, err := claims.ScanPath(claim)
				if err == nil && n < len(claim) {
					err = fmt.Errorf("%q is not a parameter: put a claim with special characters in double quotes", text)
				}
				return source{param: actorPrefix + claims.FormatPath(path)}, err
			case inSteps && (strings.HasPrefix(name, stepPrefix) || isMember(name)):
				return source{param: name}, nil
			case inSteps && !isName(name) && !isNew(name):
				return source{}, fmt.Errorf("%q is not a parameter: want $name, $step.NAME.column, $item.name, $actor.name, $now or $new.uuid", text)
			case !isName(name) && !isNew(name):
				return source{}, fmt.Errorf("%q is not a parameter: want $name, $actor.name, $new.uuid or $new.uuid7, or $$ for a string that begins with $", text)
			default:
				return source{param: name}, nil
			}
		}
	}
	raw, err := json.Marshal(v)
	if err == nil && (raw[0] == '[' || raw[0] == '{') {
		return sourceOfJSON(raw, inSteps)
	}
	return source{literal: raw}, err
}

// isName reports whether a parameter can have a name.
func isName(name string) bool {
	return name != "" && len(name) <= 64 && (name[0] < '0' || name[0] > '9') && strings.IndexFunc(name, func(r rune) bool {
		return r != '_' && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9')
	}) < 0
}

// isInput reports whether the client supplies a parameter.
func isInput(name string) bool { return isName(name) && name != now }

// isMember reports whether a parameter is a member of the item of a list.
func isMember(name string) bool {
	member, ok := strings.CutPrefix(name, itemPrefix)
	return ok && isName(member)
}

// fromClient reports whether the client chooses the value.
func (s source) fromClient() bool { return isInput(s.param) || isMember(s.param) }

// json returns the value of a source that is neither a time nor a new UUID. It is nil if the client
// has left it out.
func (s source) json(in *input) (json.RawMessage, error) {
	switch {
	case s.template != nil:
		return s.template.json(in)
	case s.param == "":
		return s.literal, nil
	case strings.HasPrefix(s.param, actorPrefix):
		return in.attribute(strings.TrimPrefix(s.param, actorPrefix))
	}
	return in.given[s.param], nil
}
