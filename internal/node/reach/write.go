package reach

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/write"
)

// Mutation is what the checks need to know of a mutation.
type Mutation struct {
	Name     string
	Audience Audience
	Require  string
	// Write is nil if a function or the application's backend does the write.
	Write *write.Definition
}

func (m Mutation) subject() string { return fmt.Sprintf("mutation %q", m.Name) }

// Mutation checks the tables that a mutation writes.
func (s Scope) Mutation(m Mutation) error {
	if m.Audience == Nobody {
		return nil
	}
	if m.Audience != Chosen {
		if err := s.requireWritables(m.subject(), m.Require); err != nil {
			return err
		}
	}
	switch {
	case m.Write == nil:
		return nil
	case m.Write.SQL != nil:
		return checkStatements(m)
	}
	for _, step := range stepsOf(*m.Write) {
		if err := s.step(m, step); err != nil {
			return err
		}
	}
	return nil
}

// checkStatements demands a rule of the mutation itself, since those of entities do not apply to
// it.
func checkStatements(m Mutation) error {
	if !m.Audience.NeedsRules() || isGiven(m.Require) || m.Write.RowSecurity || m.Write.Unfiltered {
		return nil
	}
	return fmt.Errorf("%s: it has no rule, and those of entities do not apply to sql, so its users could write any row: "+
		"add a condition such as require: $id IN WRITABLE ENTITY, or unfiltered: true if its guard and its statements check enough", m.subject())
}

// stepsOf returns the steps of a write. A write without steps is its own only step.
func stepsOf(d write.Definition) []write.Step {
	if d.Steps != nil {
		return d.Steps
	}
	return []write.Step{{
		Entity: d.Entity, Insert: d.Insert, Upsert: d.Upsert, On: d.On, Update: d.Update,
		Increment: d.Increment, Decrement: d.Decrement, Delete: d.Delete, Where: d.Where,
	}}
}

func (s Scope) step(m Mutation, step write.Step) error {
	if m.Audience.NeedsRules() {
		if err := s.requireVisible(step.Entity, m.subject()+" would let its users write"); err != nil {
			return err
		}
	}
	e, declared := s.Entity(step.Entity)
	if !declared || m.Audience == Chosen {
		return nil
	}
	if err := s.requireWritables(m.subject(), append(rulesFor(step, e), step.Where)...); err != nil {
		return err
	}
	verb, hasRule := "change", hasUpdateRule(e)
	if step.Delete {
		verb, hasRule = "delete", isGiven(e.Delete) || isGiven(e.Write) || hasDatabaseRules(e)
	}
	switch {
	case step.Insert != nil, hasRule, onlyCounts(step):
		return nil
	case m.Audience == Everybody && e.Policy == nil && !s.mentionsActor(e.Visible):
		return nil // No row belongs to a user, and the guard says that anybody may write.
	case s.testsActor(e.Visible), s.testsActor(m.Require), s.findsOwnRows(step):
		return nil
	}
	return lacksWriteRule(e, fmt.Sprintf("%s would let users %s the rows of others", m.subject(), verb))
}

// rulesFor returns the write rules of an entity that apply to a step.
func rulesFor(step write.Step, e live.Entity) []string {
	insert, update := cmp.Or(e.Insert, e.Write), cmp.Or(e.Update, e.Write)
	switch {
	case step.Insert != nil:
		return []string{insert}
	case step.Upsert != nil:
		return []string{insert, update, e.UpdateCheck}
	case step.Delete:
		return []string{cmp.Or(e.Delete, e.Write)}
	}
	return []string{update, e.UpdateCheck}
}

// hasUpdateRule leaves out update_check, which lets a user take over any row that they see.
func hasUpdateRule(e live.Entity) bool {
	return isGiven(e.Update) || isGiven(e.Write) || hasDatabaseRules(e)
}

func lacksWriteRule(e live.Entity, effect string) error {
	cause := "not every branch of its visible tests the user"
	if e.Policy != nil {
		cause = "its policy may show a row to users who do not own it"
	}
	return &EntityError{e.Name, "it has no write rule, and " + cause + ", so " + effect +
		`: add a condition such as write: owner_id = $actor.id, or write: "TRUE" if users may change every row that they see`}
}

// onlyCounts reports whether a step does nothing but add constant amounts, as a view counter does.
func onlyCounts(step write.Step) bool {
	if step.Delete || step.Upsert != nil || len(step.Update) > 0 {
		return false
	}
	amounts := slices.Concat(slices.Collect(maps.Values(step.Increment)), slices.Collect(maps.Values(step.Decrement)))
	return !slices.ContainsFunc(amounts, func(amount any) bool {
		_, isParameter := amount.(string)
		return isParameter
	})
}

// findsOwnRows reports whether a step finds its rows by the user, or by a row that an earlier step
// was allowed to write.
func (s Scope) findsOwnRows(step write.Step) bool {
	key := slices.Collect(maps.Values(step.Key))
	for _, column := range step.On {
		key = append(key, step.Upsert[column])
	}
	if len(step.On) == 0 { // The primary key is unknown here, but a column of this name is part of it.
		key = append(key, step.Upsert["id"])
	}
	return s.testsActor(step.Where) || slices.ContainsFunc(key, func(value any) bool {
		text, _ := value.(string)
		name, isParameter := strings.CutPrefix(text, "$")
		return isParameter && isBoundToActor(name)
	})
}

// requireWritables checks the entities that conditions name with IN WRITABLE. Such a test is the
// rule for updates, so the default of that rule must be safe here too.
func (s Scope) requireWritables(subject string, conditions ...string) error {
	for _, tree := range s.withCalledRules(conditions) {
		for _, item := range syntax.All[syntax.FromItem](tree) {
			if !item.Writable {
				continue
			}
			if e, declared := s.Entity(item.Name.Text); declared && !hasUpdateRule(e) && !s.testsActor(e.Visible) {
				return lacksWriteRule(e, fmt.Sprintf("the IN WRITABLE of %s would admit users for the rows of others", subject))
			}
		}
	}
	return nil
}
