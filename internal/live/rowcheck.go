package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// A row check is an entry of a hidden query that selects the key of one row. It has the strategy
// and the gate that any other query would have, but encodes no frames, has no id, and counts toward
// a limit of its own. The hidden queries are declared on first use, so a reload needs no step for
// them.

// RowChecks returns what row guards and documents need of the engine.
func (e *Engine) RowChecks() rowcheck.Engine { return e.rowChecks }

// rowChecks implements [rowcheck.Engine].
type rowChecks struct {
	*Engine
	pool    pool
	changed func(rowcheck.Check)

	// byReads means that the last call of Advance did without the feed, so each mark needs a read.
	byReads atomic.Bool
	// answered is when the database was last found to answer. Advance owns it.
	answered time.Time
}

func (c *rowChecks) Configure(limit int, changed func(rowcheck.Check)) {
	c.mu.Lock() // A running engine already looks for lingering checks.
	defer c.mu.Unlock()
	c.pool = newPool(limit)
	c.changed = changed
}

func (c *rowChecks) Count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pool.size
}

// checkOf returns the hidden query of a rule, or nil.
func (d *declarations) checkOf(rule rowcheck.Rule) *template {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byRule[rule]
}

// declareCheck returns the hidden query of a rule, which it declares if there is none.
func (d *declarations) declareCheck(ctx context.Context, rule rowcheck.Rule, s service) (*template, error) {
	if tp := d.checkOf(rule); tp != nil {
		return tp, nil
	}
	d.mu.Lock()
	entity, known := d.entities.byName[rule.Entity]
	generation := d.generation
	d.mu.Unlock()
	if !known {
		return nil, fmt.Errorf("%w: there is no entity %q", rowcheck.ErrInvalid, rule.Entity)
	}
	table, err := d.describe(ctx, row.ParseName(d.db.Engine(), entity.From))
	if err != nil {
		return nil, err
	}
	def := query.Definition{Name: "row guard of " + rule.Entity, Visible: rule.Condition, Columns: []string{}}
	if rule.Condition != "" {
		def.Name += " with " + rule.Condition
	}
	if rule.Every > 0 {
		def.Name += " every " + rule.Every.String()
	}
	var keyColumns, pins []string
	for i, column := range table.Key {
		keyColumns = append(keyColumns, table.Columns[column].Name)
		pins = append(pins, sqltext.Quote(keyColumns[i])+" = $"+keyParam(i))
	}
	def.Where = strings.Join(pins, " AND ")
	def.From, def.EntityVisible = entity.From, entity.Visible
	def.Generated = true
	tp := d.newTemplate(def, entity.Policy, entity.Name, s)
	tp.generation = generation
	tp.checkedKey = keyColumns
	tp.guardEvery = rule.Every

	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.generation != generation:
		return nil, ErrRedeclared
	case d.byRule[rule] != nil:
		return d.byRule[rule], nil
	case d.namedLocked(def.Name) != nil:
		return nil, fmt.Errorf("%w: a query has the reserved name %q", rowcheck.ErrInvalid, def.Name)
	}
	d.hidden[def.Name] = tp
	d.byRule[rule] = tp
	return tp, nil
}

// plan returns the compiled hidden query of a rule.
func (c *rowChecks) plan(ctx context.Context, rule rowcheck.Rule) (*plan, error) {
	tp, err := c.declared.declareCheck(ctx, rule, rowCheckService(&c.pool))
	if err != nil {
		return nil, invalidIfRefused(err)
	}
	p, err := c.compile(ctx, tp)
	if errors.Is(err, errPolicies) {
		return nil, fmt.Errorf("%w: %s", rowcheck.ErrClosed, compileProblem(tp, err))
	}
	if errors.Is(err, query.ErrDefinition) {
		return nil, fmt.Errorf("%w: %s", rowcheck.ErrInvalid, compileProblem(tp, err))
	}
	if err != nil {
		return nil, invalidIfRefused(err)
	}
	for _, param := range p.q.InputParams() {
		if !isKeyParam(param.Name, len(tp.checkedKey)) {
			return nil, fmt.Errorf("%w: the rule reads $%s, but a row guard has no input", rowcheck.ErrInvalid, param.Name)
		}
	}
	if literal := p.q.ClockLiteral; literal != "" {
		return nil, fmt.Errorf("%w: the rule reads %s, which a row guard cannot follow: compare a column with $now in the rule itself", rowcheck.ErrInvalid, literal)
	}
	if err := p.checkPrompt(); err != nil {
		return nil, err
	}
	return p, nil
}

// compileProblem words the error of a hidden query for the author of the row guard, who has written
// no query, and whose write condition the compiler calls visible.
func compileProblem(tp *template, err error) string {
	problem := query.ReasonOf(tp.def.Name, err)
	if rest, ofWrite := strings.CutPrefix(problem, "visible"); ofWrite {
		problem = "write" + rest
	}
	return problem
}

// invalidIfRefused tells the errors of a declaration from those of an unavailable database.
func invalidIfRefused(err error) error {
	refusals := []error{ErrRefused, feed.ErrNoTable, feed.ErrTableUnfit}
	if slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) }) {
		return fmt.Errorf("%w: %w", rowcheck.ErrInvalid, err)
	}
	return err
}

func (c *rowChecks) Compile(ctx context.Context, rule rowcheck.Rule) ([]string, error) {
	p, err := c.plan(ctx, rule)
	if tp := c.declared.checkOf(rule); tp != nil && errors.Is(err, rowcheck.ErrClosed) {
		return tp.checkedKey, err
	}
	if err != nil {
		return nil, err
	}
	return p.t.checkedKey, nil
}

func (c *rowChecks) CheckKey(rule rowcheck.Rule, key rowcheck.Key) error {
	tp := c.declared.checkOf(rule)
	if tp == nil {
		return nil
	}
	p := tp.plan.Load()
	if p == nil {
		return nil
	}
	_, err := keyValues(p, key)
	return err
}

func (c *rowChecks) Acquire(ctx context.Context, client string, rule rowcheck.Rule, key rowcheck.Key, actor json.RawMessage) (rowcheck.Check, error) {
	for {
		en, err := c.acquire(ctx, client, rule, key, actor)
		switch {
		case err == nil:
			return (*rowCheck)(en), nil
		case errors.Is(err, ErrEntries):
			return nil, rowcheck.ErrLimit
		case !errors.Is(err, errReplanned) && !errors.Is(err, ErrRedeclared):
			return nil, err
		}
	}
}

func (c *rowChecks) acquire(ctx context.Context, client string, rule rowcheck.Rule, key rowcheck.Key, actor json.RawMessage) (*Entry, error) {
	p, err := c.plan(ctx, rule)
	if err != nil {
		return nil, err
	}
	values, err := keyValues(p, key)
	if err != nil {
		return nil, err
	}
	params := map[string]json.RawMessage{}
	for i, value := range values {
		params[keyParam(i)] = value
	}
	input, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}
	return c.acquireOnce(ctx, client, p.t, input, actor)
}

// rowCheck implements [rowcheck.Check].
type rowCheck Entry

func (c *rowCheck) Release() { (*Entry)(c).Release() }

func (c *rowCheck) TokenClaims() []string { return (*Entry)(c).TokenClaims() }

func (c *rowCheck) Ended() bool { return c.dead.Load() }

func (c *rowCheck) Verdict(key rowcheck.Key) rowcheck.Verdict {
	en := (*Entry)(c)
	sharedExpired := en.sharedExpired()
	c.logMu.Lock()
	defer c.logMu.Unlock()
	w := c.win
	shown := w != nil && slices.ContainsFunc(w.Slots[:w.Shown()], func(s window.Slot) bool { return spellsKey(w.Query.Table, s.Image.Row, key) })
	switch {
	case shown && !sharedExpired && !en.expired():
		return rowcheck.Visible
	case shown, c.undecided:
		return rowcheck.Undecided
	}
	return rowcheck.Hidden
}

func (c *rowCheck) Explain(ctx context.Context, key rowcheck.Key) (json.RawMessage, error) {
	c.mu.Lock()
	p := c.plan
	c.mu.Unlock()
	values, err := keyValues(p, key)
	if err != nil {
		return nil, err
	}
	whole := values[0]
	if len(values) > 1 {
		whole, err = json.Marshal(values)
		if err != nil {
			return nil, err
		}
	}
	x, err := c.e.Explain(ctx, (*Entry)(c), whole)
	if err != nil {
		return nil, err
	}
	return json.Marshal(x)
}
