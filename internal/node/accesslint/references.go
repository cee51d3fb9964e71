package accesslint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Reference is a column that clients can point at a row which they cannot see.
type Reference struct {
	Mutation, Entity, Column string
	// Parent is the entity of the rows that the column refers to.
	Parent string
	// Rule is the key of the entity's rule that has to test the column, such as write.
	Rule string
}

// Finding returns the reference as a problem of its mutation.
func (r Reference) Finding() finding.Finding {
	return mutationNamed(r.Mutation).warn(CodeReference,
		fmt.Sprintf("clients can point %s at a row of %q that they cannot see", r.Column, r.Parent),
		fmt.Sprintf("require %q IN VISIBLE %s in the %s rule of entity %q; "+
			"if the reference is optional, require (%[1]q IS NULL OR %[1]q IN VISIBLE %[2]s)",
			r.Column, r.Parent, r.Rule, r.Entity))
}

// UncheckedReferences returns the columns that clients set and no rule tests, although they refer
// to private rows: by an include, by their name or by a foreign key. A reference to a user needs no
// test, because users share things with people whose rows they cannot see.
func UncheckedReferences(cfg declared.All, schema Schema) (found []Reference) {
	l, keys := newLinter(cfg), newKeyWalk(cfg, schema)
	l.keys = keys
	parentOf := func(e declared.Entity, column string) declared.Entity {
		if parent := l.parentByName(e, column); parent.Name != "" {
			return parent
		}
		return l.privateEntity(keys.entitiesReferredTo(e, column)...)
	}
	for _, m := range l.openWrites() {
		found = append(found, l.uncheckedReferences(m, parentOf)...)
	}
	return slices.Compact(found)
}

// uncheckedReferences examines one write. parentOf returns the zero value for a column that needs
// no test.
func (l *linter) uncheckedReferences(m declared.Mutation, parentOf func(declared.Entity, string) declared.Entity) (found []Reference) {
	e := l.cfg.EntityNamed(m.Entity)
	e.Update = cmp.Or(e.UpdateCheck, e.Update) // Only this rule limits the new values.
	w := l.writeOf(m, e)
	for _, column := range w.inputs {
		if slices.Contains(w.stored, column) || !l.free(w, column) {
			continue
		}
		if parent := parentOf(e, column); parent.Name != "" {
			found = append(found, Reference{m.Name, e.Name, column, parent.Name, w.ruleKey()})
		}
	}
	return found
}

// parentByName returns the private entity that an include reaches by a column, or after which the
// column is named.
func (l *linter) parentByName(e declared.Entity, column string) declared.Entity {
	name := l.parents[reference{e.Name, column}]
	if stem := snake.IDStem(column); name == "" && !strings.EqualFold(stem, e.Name) {
		name = stem
	}
	return l.privateEntity(l.entities[strings.ToLower(name)])
}

// privateEntity returns one of a table's entities if each of them hides rows from some users, and
// those rows are not users. Otherwise it returns the zero value.
func (l *linter) privateEntity(entities ...declared.Entity) declared.Entity {
	isPrivate := func(e declared.Entity) bool { return l.mentionedIn(e.Visible) && !l.holdsUsers(e) }
	if len(entities) == 0 || !all(entities, isPrivate) {
		return declared.Entity{}
	}
	showsRows := func(e declared.Entity) bool { return !showsNoRow(e) }
	return entities[max(0, slices.IndexFunc(entities, showsRows))]
}

// holdsUsers reports whether an entity's table is named like one of users, or has the user's id as
// its own. Only the database shows that a table with such a name has memberships.
func (l *linter) holdsUsers(e declared.Entity) bool {
	isNamed := userTable.MatchString(tableOf(e))
	if isNamed && l.keys != nil {
		t := l.keys.schema.Table(e.From)
		isNamed = t == nil || l.keys.isUserTable(t.Identity())
	}
	return isNamed || slices.ContainsFunc(outermostTests(parse(e.Visible)), func(t syntax.Test) bool {
		return hasName(equatedColumns(t, actorID[1:]), "id")
	})
}

// entitiesReferredTo returns the entities of the table to which a column has a foreign key, unless
// that key leads to the table of users.
func (w *keyWalk) entitiesReferredTo(e declared.Entity, column string) []declared.Entity {
	from := w.columnOf(e, column)
	if from.name == "" {
		return nil
	}
	for _, fk := range w.schema.ForeignKeys(from.table) {
		if slices.Equal(fk.Columns, []string{from.name}) && !w.holdsUserID(from) {
			return slices.DeleteFunc(entitiesOver(w.cfg, strings.ToLower(fk.Target.Table)), func(parent declared.Entity) bool {
				t := w.schema.Table(parent.From)
				return t == nil || t.Identity() != fk.Target
			})
		}
	}
	return nil
}
