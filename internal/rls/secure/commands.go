package secure

import (
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// Permit returns what the policies and grants of a command require of an entity's readable rows.
// The set has the plan of that [rlsplan.CommandNeed]. PostgreSQL cannot be asked about a delete
// within an expression, so the permit of an evaluated one is empty.
func (v View) Permit(entity string, command survey.Command) (query.Permit, error) {
	name := rlsplan.CommandNeed(entity, command).Name
	p := v.Set.Plan(name)
	switch {
	case v.Set.Plan(entity).Kind == rlsplan.Closed:
		return query.Permit{Condition: "FALSE"}, nil
	case !v.applies(entity):
		return query.Permit{}, nil
	case v.Set.Plans[name] == nil:
		return query.Permit{}, errors.New("the policies have not been read")
	case v.Set.Outdated: // a probe may lack a new WITH CHECK
		return query.Permit{}, rlsplan.ErrDistrusted
	case p.Readers&v.Roles == 0:
		return query.Permit{Condition: "FALSE"}, nil
	case !v.Evaluates(name):
		return query.Permit{Condition: v.condition(name)}, nil
	case !v.AsRole:
		return query.Permit{}, errors.New("PostgreSQL evaluates its update policies, so the rules of a write cannot read it: use require")
	case p.Unprobed[v.Roles] != "":
		return query.Permit{}, errors.New(p.Unprobed[v.Roles])
	}
	probe := p.Probes[v.Roles]
	return query.Permit{Before: probe.Before, After: probe.After}, nil
}

// Updates returns [query.Environment.Updates] for some entities with row-level security.
func (v View) Updates(entities []rlsplan.Entity) func(entity string) (query.Permit, error) {
	return func(entity string) (query.Permit, error) {
		if !declares(entities, entity) {
			return query.Permit{}, nil
		}
		return v.Permit(entity, survey.Update)
	}
}

func declares(entities []rlsplan.Entity, name string) bool {
	return slices.ContainsFunc(entities, func(e rlsplan.Entity) bool { return e.Name == name })
}

// NoteUpdates returns a [query.Environment.Updates] that requires nothing, and collects the plans
// that WRITABLE needs for some entities with row-level security.
func NoteUpdates(entities []rlsplan.Entity, needs *[]rlsplan.Need) func(entity string) (query.Permit, error) {
	return func(entity string) (query.Permit, error) {
		if need := rlsplan.CommandNeed(entity, survey.Update); declares(entities, entity) && !slices.Contains(*needs, need) {
			*needs = append(*needs, need)
		}
		return query.Permit{}, nil
	}
}

// UpdateNeeds returns the plans that WRITABLE needs in some conditions. It asks no database.
func (s Source) UpdateNeeds(c query.Catalog, conditions ...string) (needs []rlsplan.Need) {
	c = s.Declared(c)
	c.Updates = NoteUpdates(s.Entities(), &needs)
	for _, condition := range conditions {
		// The error is reported when the condition is compiled for its table.
		_, _ = query.CompileWith(query.Definition{Visible: condition}, sqlinfo.Undescribed(row.PostgreSQL), c)
	}
	return needs
}
