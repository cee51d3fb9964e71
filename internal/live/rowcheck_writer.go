package live

import (
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

func (c *rowChecks) Writer(ctx context.Context, entity string, actor json.RawMessage) (*sqlrole.Identity, error) {
	if declared, _ := c.Entity(entity); !declared.RowSecurity {
		return nil, nil
	}
	all, err := c.policies.Plans(ctx)
	if err != nil {
		return nil, err
	}
	set, refused := all.For(actor)
	if refused != nil || set.Plan(entity).Writes != rlsplan.AsActor || set.Assumable&rlsplan.RoleOf(sqlrole.Anonymous(actor)) == 0 {
		return nil, nil
	}
	return new(set.WriteIdentity(entity, actor)), nil
}
