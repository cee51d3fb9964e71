package typegen

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/server"
)

// isHandWritten reports whether a mutation has sql or call, so that its types are not fully known.
func isHandWritten(m server.DeclaredMutation) bool { return m.Write == nil || len(m.SQL) > 0 }

func (t *typeModel) writeMutation(b *bytes.Buffer, m server.DeclaredMutation) {
	declared := func(helper, known string) string {
		return t.packageType(helper) + "<MutationTypes, " + quoted(m.Name) + known + ">"
	}
	rules := m.InputRules()
	var types, options string
	switch {
	case m.Write == nil && rules != nil:
		types = declared("DeclaredInput", ", "+openInput(rules)) + ", " + declared("DeclaredResult", "")
	case m.Write == nil:
		types = declared("DeclaredInput", "") + ", " + declared("DeclaredResult", "")
	case isHandWritten(m):
		types = declared("DeclaredInput", ", "+t.mutationInput(m, rules)) + ", " + declared("DeclaredResult", ", "+t.mutationResult(m))
	default:
		types = t.mutationInput(m, rules) + ", " + t.mutationResult(m)
	}
	if len(t.entities) > 0 {
		types += ", Entities"
	}
	if m.Write != nil || rules != nil {
		options = t.predictionOf(m, t.writes[m.Name])
	}
	fmt.Fprintf(b, "\n%s defineMutation<%s>(%s%s)\n", export(identifier(m.Name)), types, quoted(m.Name), options)
}

// writeMutationTypes declares the interface that an application augments, and the list of the
// mutations that its backend handles.
func (t *typeModel) writeMutationTypes(b *bytes.Buffer) {
	if !slices.ContainsFunc(t.Mutations, isHandWritten) {
		return
	}
	b.WriteString("\n/** Augment this interface to give an `input` or a `result` to mutations with `sql` or `call`. */\n")
	b.WriteString("export interface MutationTypes {}\n")
	var calls []string
	for _, m := range t.Mutations {
		if m.Write == nil {
			calls = append(calls, "readonly "+field(m.Name, "typeof "+identifier(m.Name), false, false))
		}
	}
	if calls != nil {
		fmt.Fprintf(b, "\n/** The mutations of the backend, for `handler<Context, Calls>`. */\n%s", interfaceOf("Calls", calls))
	}
}

// valueType returns the type of what a client may write into a column.
func (t *typeModel) valueType(of row.Type) string {
	if typ := t.typeOf(of); typ != "unknown" {
		return typ
	}
	return t.packageType("JsonInput")
}

// inputOf returns the type of an input with some members.
func (t *typeModel) inputOf(members []string) string {
	if len(members) == 0 {
		return t.packageType("NoInput")
	}
	return objectOf(members)
}
