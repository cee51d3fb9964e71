package mutations

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/inputs"
	"github.com/tidewire/tidewire/internal/write/inputs/usage"
	"github.com/tidewire/tidewire/mutation"
)

// doValidated runs a mutation that declares its input.
//
// A transaction sees the validated input, but its key is stored with the input as sent, and is
// looked up before a rejection. So the retry of a committed write gets its answer, however limits,
// defaults and aliases have changed since.
func (d *declared) doValidated(ctx context.Context, run mutation.Runner, c *mutation.Call, keep time.Duration) (mutation.Answer, error) {
	valid, invalid := d.input.Apply(c.Name, c.Input)
	inner, transactional := run.(mutation.Mutation)
	switch {
	case !transactional && invalid != nil:
		return mutation.Answer{}, invalid
	case !transactional:
		c.Input = valid.JSON
		return d.doRequired(ctx, run, c, keep)
	case invalid != nil:
		reject := func(context.Context, mutation.Tx, *mutation.Call) (any, []mutation.Record, error) {
			return nil, nil, invalid
		}
		return mutation.Mutation{Store: inner.Store, Run: reject}.Do(ctx, c, keep)
	}
	if err := d.checkUsage(ctx); err != nil {
		return mutation.Answer{}, err
	}
	outer := inner
	outer.Run = func(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		sent := c.Input
		c.Input = valid.JSON
		defer func() { c.Input = sent }()
		if d.write != nil {
			ctx = inputs.With(ctx, valid)
		}
		return inner.Run(ctx, tx, c)
	}
	return d.doRequired(ctx, outer, c, keep)
}

// checkUsage compares the declared input with the write, until that has succeeded once.
func (d *declared) checkUsage(ctx context.Context) error {
	if d.input == nil || d.write == nil || d.inputFits.Load() {
		return nil
	}
	if err := d.write.Prepare(ctx); err != nil {
		return err
	}
	if err := usage.Check(d.input, d.Write, d.write); err != nil {
		return query.Invalidf("mutation", d.Name, "%w", err)
	}
	d.inputFits.Store(true)
	return nil
}
