package typegen

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// stepsOf returns the writes of a mutation with an upsert, an amount, a where or steps, and nil
// for any other. A single write is one step.
func stepsOf(m server.DeclaredMutation, w write.Description) []write.StepDescription {
	if m.Upsert == nil && m.Increment == nil && m.Decrement == nil && m.Where == "" {
		return w.Steps
	}
	step := write.StepDescription{Entity: m.Entity, Description: w, Inserts: m.Upsert != nil, Deletes: m.Delete}
	if m.Upsert == nil && m.Where == "" {
		step.KeyValues = map[string]any{}
		for _, column := range w.Key {
			step.KeyValues[column] = "$" + column
		}
	}
	return []write.StepDescription{step}
}

// stepsOption returns the option from which tidewire/local predicts such a mutation. It is not
// part of the option write, because earlier clients take a write of an unknown kind for a delete.
func (t *typeModel) stepsOption(steps []write.StepDescription, params []write.Param) string {
	all := make([]string, len(steps))
	for i, s := range steps {
		all[i] = t.stepLiteral(s, t.keyInput(s, params))
	}
	return "steps: [" + strings.Join(all, ", ") + "]"
}

// keyInput returns the optional input through which a page gives a named step's new row a temporary
// key, such as ticketId, or "" if the step has none.
func (t *typeModel) keyInput(s write.StepDescription, params []write.Param) string {
	if !t.Local || s.Name == "" || s.List != "" || !s.Inserts || s.On != nil || len(s.Key) != 1 {
		return ""
	}
	if value, set := s.Values[s.Key[0]]; set && !strings.HasPrefix(fmt.Sprint(value), "$new.") {
		return ""
	}
	name := s.Name + "Id"
	if slices.ContainsFunc(params, func(p write.Param) bool { return p.Name == name }) {
		return ""
	}
	return name
}

func (t *typeModel) stepLiteral(s write.StepDescription, keyInput string) string {
	members := []string{t.targetOf(s.Entity), "key: " + literal(s.Key)}
	add := func(name string, values map[string]any) {
		if len(values) > 0 {
			members = append(members, name+": "+literal(values))
		}
	}
	if s.Name != "" {
		members = append(members, "name: "+quoted(s.Name))
	}
	if s.List != "" {
		members = append(members, "each: "+quoted(s.List))
	}
	where, update := s.KeyValues, s.Values
	if s.Inserts {
		insert := maps.Clone(s.Values)
		if keyInput != "" {
			insert[s.Key[0]] = "$" + keyInput
		}
		members = append(members, "insert: "+literal(insert))
		add("defaults", s.Defaults)
		where, update = upsertValues(s.Description)
	}
	add("where", where)
	add("update", update)
	add("increment", s.Increments)
	add("decrement", s.Decrements)
	if s.Where != nil {
		predicate, _ := json.Marshal(s.Where) // It has only texts and valid JSON.
		members = append(members, "match: "+string(predicate))
	}
	if s.Deletes {
		members = append(members, "delete: true")
	}
	return "{ " + strings.Join(members, ", ") + " }"
}

// upsertValues returns the values that find an existing record, and those that are set in it. Both
// are empty for an insert.
func upsertValues(d write.Description) (where, update map[string]any) {
	if d.On == nil {
		return nil, nil
	}
	where, update = map[string]any{}, map[string]any{}
	for _, column := range d.On {
		where[column] = d.Values[column]
	}
	for column, value := range d.Values {
		if _, added := d.Increments[column]; !added && !slices.Contains(d.InsertOnly, column) {
			update[column] = value
		}
	}
	return where, update
}

// stepsInput returns the input type of such a mutation.
func (t *typeModel) stepsInput(steps []write.StepDescription, params []write.Param, rules inputs.Rules) string {
	var members []string
	for _, p := range params {
		typ := t.stepValueType(steps, "$"+p.Name, p)
		if p.List {
			typ = "ReadonlyArray<" + t.itemType(steps, p, membersOf(rules, p.Name)) + ">"
		}
		members = append(members, t.inputField(rules, p, typ))
	}
	for _, s := range steps {
		if name := t.keyInput(s, params); name != "" {
			members = append(members, t.field(name, "string", true, false))
		}
	}
	return t.inputOf(members)
}

func (t *typeModel) itemType(steps []write.StepDescription, list write.Param, rules inputs.Rules) string {
	readers := slices.DeleteFunc(slices.Clone(steps), func(s write.StepDescription) bool { return s.List != list.Name })
	var members []string
	for _, p := range list.Items {
		if p.Name == "" {
			return orNull(t.stepValueType(readers, "$item", p), p.Null)
		}
		members = append(members, t.inputField(rules, p, t.stepValueType(readers, "$item."+p.Name, p)))
	}
	if members == nil {
		return "unknown"
	}
	return objectOf(members)
}

// stepValueType returns the type of a parameter, which allows for a temporary key if a step puts
// the value into a column that may hold one.
func (t *typeModel) stepValueType(steps []write.StepDescription, value string, p write.Param) string {
	typ := t.valueType(p.Type)
	for _, s := range steps {
		input := strings.TrimPrefix(value, "$")
		if slices.ContainsFunc(s.Params, func(own write.Param) bool { return own.Name == input }) {
			columns := append(writtenTo(s.Values, s.Key, input), writtenTo(s.KeyValues, nil, input)...)
			typ = t.wide.widenInput(typ, p.Type, columns, t.entities[s.Entity].table)
		}
		for column, temporary := range t.entities[s.Entity].temporary {
			if temporary && (isText(s.Values[column], value) || isText(s.KeyValues[column], value)) {
				return orTemporary(t.typeOf(p.Type))
			}
		}
	}
	return typ
}

func isText(value any, text string) bool {
	own, ok := value.(string)
	return ok && own == text
}

// countType is the result of a write with a where.
const countType = "{ readonly count: number }"

// stepsResult returns the result type of a mutation with steps. A row is null if it was deleted, or
// if the user cannot see it.
func (t *typeModel) stepsResult(m declared.Mutation, steps []write.StepDescription) string {
	var members []string
	for _, s := range steps {
		if s.Name == "" {
			continue
		}
		typ := t.storedRow(m, s.Entity, s.Description) + " | null"
		if s.Deletes {
			typ = "null"
		}
		if s.Where != nil {
			typ = countType
		}
		if s.List != "" {
			typ = t.listOf(typ)
		}
		members = append(members, "readonly "+t.field(s.Name, typ, false, false))
	}
	if members == nil {
		return "null"
	}
	return objectOf(members)
}
