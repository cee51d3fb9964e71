package nest

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/verify"
)

// Verification is one pass over the cells on which access depends: see package verify.
type Verification struct {
	cells  []*cell // those that it has not reached
	scopes map[*scope]bool
}

// NewVerification returns a pass over the present cells.
func (s *Store) NewVerification() *Verification {
	v := &Verification{scopes: map[*scope]bool{}}
	for _, inc := range s.includes {
		if inc.Proof != nil || len(inc.Query.Watches()) > 0 || inc.canHideRows() {
			v.cells = append(v.cells, inc.allCells()...)
		}
	}
	return v
}

// hasRule reports whether an access rule applies to the include's rows, in any of its forms.
func (inc *include) hasRule() bool {
	return inc.Inherited || inc.Checked != nil || inc.Query.Restricted
}

func (inc *include) canHideRows() bool { return inc.hasRule() && verify.CanHideItself(inc.Query) }

// Step adds the next cells to a batch, as many as end the pass in so many steps.
func (v *Verification) Step(b *verify.Batch, steps int) {
	taken := (len(v.cells) + steps - 1) / steps
	for _, c := range v.cells[:taken] {
		if c.scope == nil || c.unheld() { // It was never read, or nobody shows it.
			continue
		}
		if !v.scopes[c.scope] {
			v.scopes[c.scope] = true
			c.scope.tracker.Verify(b)
		}
		c.verify(b)
	}
	v.cells = v.cells[taken:]
}

func (c *cell) verify(b *verify.Batch) {
	inc := c.level.include
	if inc.canHideRows() {
		for _, m := range c.group.rows {
			b.Shown(c, inc.Query, m.row)
		}
	}
	if inc.Proof == nil {
		return
	}
	var rows []row.Row
	for _, m := range c.group.rows {
		b.Granting(c, inc.Query, m.row)
		rows = append(rows, m.row)
	}
	if !inc.Query.Negated {
		return
	}
	if bound, err := inc.Bind(c.level.root(), c.parent); err == nil {
		b.Exhaustive(c, bound, rows)
	} else {
		b.Suspects = append(b.Suspects, c)
	}
}

// Owners replaces the suspects that come from a [Verification] by the owners of their leases. It
// returns each once.
func Owners(suspects []any) (owners []any) {
	seen := map[any]bool{nil: true}
	var visit func(suspect any)
	visit = func(suspect any) {
		if seen[suspect] {
			return
		}
		seen[suspect] = true
		switch suspect := suspect.(type) {
		case *scope:
			for c := range suspect.level.cells.all() {
				visit(c)
			}
		case *cell:
			for upper := range suspect.uppers.all() {
				visit(upper)
			}
			for l := range suspect.leases.all() {
				visit(l.Owner)
			}
		default:
			owners = append(owners, suspect)
		}
	}
	for _, suspect := range suspects {
		visit(suspect)
	}
	return owners
}
