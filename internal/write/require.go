package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/write/inputs"
	"github.com/tidewire/tidewire/mutation"
)

// Requirement is a condition over the input and the actor of a mutation, in the language of an
// entity's rules. An input that the client leaves out is NULL.
type Requirement struct {
	name      string
	condition string
	input     inputs.Rules // see [Requirement.UseInput]
	decider   decider
	inputs    atomic.Pointer[[]query.InputParam] // nil until it is prepared
}

// NewRequirement checks the syntax of a mutation's condition. catalog returns what that can name,
// and may be nil.
func NewRequirement(name, condition string, db feed.Database, catalog func(context.Context) secure.Catalog) (*Requirement, error) {
	r := &Requirement{name: name, condition: condition}
	if err := (query.Rule{Name: "require", Where: condition}).Check(); err != nil {
		return nil, r.named(err)
	}
	r.decider = decider{db: db, catalog: catalog, define: func(context.Context, *dbschema.Description) (question, error) {
		// Any interval makes $now the clock.
		def := query.Definition{Name: name, Where: condition, Every: time.Hour, Input: r.typedParams()}
		table := oneNumber(db.Engine())
		return question{def: def, table: table, capacities: r.input.Capacities()}, nil
	}}
	return r, nil
}

// named words an error of the compiler, which knows the condition as the where of a query.
func (r *Requirement) named(err error) error {
	if at, ok := errors.AsType[*query.SyntaxError](err); ok {
		renamed := *at
		renamed.Part = "require"
		return query.Errorf("mutation", r.name, "%w", &renamed)
	}
	if cause := errors.Unwrap(err); cause != nil && errors.Is(cause, feed.ErrNoTable) {
		err = cause
	}
	return query.Errorf("mutation", r.name, "require: %w", err)
}

// Prepare compiles the condition. The error wraps [query.ErrDefinition] or [feed.ErrNoTable] if it
// does not fit the declarations or the tables.
func (r *Requirement) Prepare(ctx context.Context) error {
	declared, _, err := r.decider.declared(ctx)
	if err != nil {
		return r.named(err)
	}
	r.inputs.Store(new(declared.compiled.InputParams()))
	return nil
}

// anyUser is an id that stands for a signed-in user.
const anyUser = "00000000-0000-0000-0000-000000000000"

// Verify is Prepare, and also fails if the present row-level security keeps the condition from
// being decided for a signed-in user.
func (r *Requirement) Verify(ctx context.Context) error {
	_, err := r.prepareFor(ctx, query.Attributes(anyUser, nil))
	return err
}

// params returns the inputs that a prepared condition reads. r may be nil.
func (r *Requirement) params() []query.InputParam {
	if r == nil || r.inputs.Load() == nil {
		return nil
	}
	return *r.inputs.Load()
}

// prepareFor returns nil for an actor whose role is refused.
func (r *Requirement) prepareFor(ctx context.Context, actor json.RawMessage) (*decision, error) {
	if err := r.Prepare(ctx); err != nil {
		return nil, err
	}
	d, err := r.decider.decisionFor(ctx, actor)
	if _, refused := errors.AsType[*sqlrole.RefusedRole](err); refused {
		return nil, nil
	}
	if err != nil {
		return nil, r.named(err)
	}
	return d, nil
}

// Do runs a mutation if the condition holds, and otherwise rejects it with WRITE_FORBIDDEN. For a
// [mutation.Mutation] the condition is checked after the key is claimed, in the same transaction.
// For any other runner it is checked before each attempt.
func (r *Requirement) Do(ctx context.Context, runner mutation.Runner, c *mutation.Call, keep time.Duration) (mutation.Answer, error) {
	actor := claims.WithToken(query.Attributes(c.Actor.ID, c.Actor.Claims), c.Actor.Claims)
	inner, transactional := runner.(mutation.Mutation)
	if !transactional {
		d, err := r.prepareFor(ctx, actor)
		if err == nil {
			err = r.check(ctx, d, nil, c.Input, actor)
		}
		if err != nil {
			return mutation.Answer{}, err
		}
		return runner.Do(ctx, c, keep)
	}
	var d *decision
	checked := inner
	checked.Prepare = func(ctx context.Context) (err error) {
		if d, err = r.prepareFor(ctx, actor); err != nil || inner.Prepare == nil {
			return err
		}
		return inner.Prepare(ctx)
	}
	checked.Run = func(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		if within, runsSQL := tx.(Tx); runsSQL && d != nil && readsClock(d.q) {
			at, err := transactionTime(ctx, within, d.table.Engine)
			if err != nil {
				return nil, nil, err
			}
			ctx = context.WithValue(ctx, clockKey{}, at)
		}
		if err := r.check(ctx, d, tx, c.Input, actor); err != nil {
			return nil, nil, err
		}
		return inner.Run(ctx, tx, c)
	}
	return checked.Do(ctx, c, keep)
}

// unmet is the same for a missing row and a hidden one.
const unmet = "the mutation's require condition does not hold for this user and input"

// check returns nil if the condition holds. It asks within a transaction that can run SQL, and
// otherwise in a snapshot.
func (r *Requirement) check(ctx context.Context, d *decision, within mutation.Tx, input, actor json.RawMessage) error {
	if d == nil {
		return forbidden(unmet)
	}
	valid, err := r.input.Apply(r.name, input)
	if err != nil {
		return err
	}
	read, err := inputsOf(d.q.InputParams(), valid.JSON)
	if err != nil {
		return invalid(r.name, err)
	}
	b, err := d.bind(read, actor)
	if err != nil {
		return invalid(r.name, err)
	}
	if at, inWrite := ctx.Value(clockKey{}).(time.Time); inWrite {
		b = atTime(b, at)
	}
	ask := func(s rowReader) (bool, error) {
		condition := b.Condition(nil, false)
		return finds(ctx, s, d.table.Engine, "SELECT 1 WHERE "+condition.SQL, condition.Args)
	}
	var holds bool
	if tx, runsSQL := within.(Tx); runsSQL {
		holds, err = d.askWithin(ctx, tx, actor, ask)
	} else {
		holds, err = d.askAlone(ctx, r.decider.db, actor, ask)
	}
	if err == nil && !holds {
		return r.explainUnmet(d.q, read, actor)
	}
	return err
}

// explainUnmet returns the rejection with the condition and the values that it has read.
func (r *Requirement) explainUnmet(q *query.Query, read, actor json.RawMessage) error {
	in := input{actor: actor}
	operands := in.actorOperands(q)
	given, _ := members(read) // inputsOf has encoded it
	for _, p := range q.InputParams() {
		operands = append(operands, rejection.NewOperand("input."+p.Name, given[p.Name]))
	}
	return refusalOutermost(&rejection.Write{
		Err: forbidden(unmet), Cause: "The mutation's require condition does not hold.",
		Rule: r.name + ".require: " + strings.TrimSpace(r.condition), Operands: operands, Blamed: claimsOf(q),
	})
}

// inputsOf returns the members of an input that a condition reads. It rejects another spelling of
// their names, which a backend that ignores case would take for the value that was checked.
func inputsOf(params []query.InputParam, input json.RawMessage) (json.RawMessage, error) {
	if len(params) == 0 {
		return nil, nil
	}
	given, err := members(input)
	if err != nil {
		return nil, err
	}
	read := map[string]json.RawMessage{}
	for _, p := range params {
		read[p.Name] = given[p.Name] // nil is encoded as null
	}
	for name := range given {
		resembled := slices.IndexFunc(params, func(p query.InputParam) bool { return strings.EqualFold(p.Name, name) })
		if _, isRead := read[name]; !isRead && resembled >= 0 {
			return nil, fmt.Errorf("it has no parameter %.64q; did you mean %q?", name, params[resembled].Name)
		}
	}
	return json.Marshal(read)
}

// UseRequirement makes the inputs that only a condition reads inputs of the write. It does not
// check the condition: see [Requirement.Do]. Call it before [Write.UseCatalog].
func (w *Write) UseRequirement(r *Requirement) { w.requirement = r }

// withRequired adds the inputs that only the condition reads to the parameters of the write.
func (w *Write) withRequired(params []Param) []Param {
	for _, p := range w.requirement.params() {
		if slices.ContainsFunc(params, func(own Param) bool { return own.Name == p.Name }) {
			continue
		}
		if p.List {
			params = append(params, Param{Name: p.Name, List: true, Items: []Param{{Type: p.Type}}})
		} else {
			params = append(params, Param{Name: p.Name, Type: p.Type})
		}
	}
	return params
}
