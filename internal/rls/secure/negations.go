package secure

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// CheckNegations rejects a statement in which the role would widen a rule. Under the role, every
// table has only the rows that its policies allow, so NOT EXISTS over it holds more often.
func CheckNegations(q *query.Query, policed []row.Name) error {
	if !q.AsRole() {
		return nil
	}
	for _, s := range q.Sources() {
		if s.Negated && !s.Evaluated && slices.Contains(policed, s.Table.Identity()) {
			return fmt.Errorf("%w: the query runs as the actor's role, to which the policies of %s apply, so a negation, "+
				"a scalar subquery or a set over that table could allow too much: move the condition into a policy",
				query.ErrDefinition, s.Table.Name)
		}
	}
	return nil
}
