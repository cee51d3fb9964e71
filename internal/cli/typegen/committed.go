package typegen

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/server"
)

// writeCommitted declares the union of the events that the backend gets of mutations.
func (t *typeModel) writeCommitted(b *bytes.Buffer) {
	var events []string
	for _, m := range t.Mutations {
		if len(m.Webhooks) == 0 || m.Write == nil {
			continue
		}
		// The helpers take the input and the result from the mutation's definition.
		arguments := quoted(m.Name) + ", typeof " + identifier(m.Name)
		if t.ORM {
			arguments = quoted(m.Name) + ", " + t.serverDefinition(m)
		}
		if len(m.SQL) > 0 {
			events = append(events, t.packageType("CommittedResult")+"<"+arguments+">")
		} else {
			events = append(events, t.packageType("CommittedRecords")+"<"+arguments+", "+t.committedRecords(m)+">")
		}
	}
	if events != nil {
		b.WriteString("\n/** The events of the webhook `committed`, for `handler<Context, Calls, Committed>`. */\n")
		fmt.Fprintf(b, "export type Committed =\n  | %s\n", strings.Join(events, "\n  | "))
	}
}

// serverDefinition returns the type of a mutation's definition in the database's names, which are
// those of a webhook.
func (t *typeModel) serverDefinition(m server.DeclaredMutation) string {
	definition := t.packageType("MutationDefinition")
	plain := *t
	plain.ORM = false
	result := "unknown"
	if len(m.SQL) > 0 {
		result = plain.mutationResult(m)
	}
	return definition + "<" + plain.mutationInput(m, m.InputRules()) + ", " + result + ">"
}

// committedRecords returns the union of the records that a mutation writes. They have all columns
// of their entities, also those that no query shows.
func (t *typeModel) committedRecords(m server.DeclaredMutation) string {
	var records []string
	for _, w := range m.PlainWrites() {
		e := t.entities[w.Entity]
		var columns []int
		for i, c := range e.table.Columns {
			if slices.Contains(e.table.Key, i) || e.columns == nil && !c.Unreadable && !c.Secret || slices.Contains(e.columns, c.Name) {
				columns = append(columns, i)
			}
		}
		var key []string
		for _, i := range e.table.Key {
			c := e.table.Columns[i]
			key = append(key, t.wide.widen(TypeOf(c.Type), e.table.Name, c.Name))
		}
		id := strings.Join(key, ", ")
		if len(key) > 1 {
			id = "readonly [" + id + "]"
		}
		record := fmt.Sprintf("%s<%s, %s, %s>", t.packageType("CommittedRecord"), quoted(w.Entity), id, objectOf(t.withoutOptions().fields(e.table, columns, nil)))
		if !slices.Contains(records, record) {
			records = append(records, record)
		}
	}
	return strings.Join(records, " | ")
}
