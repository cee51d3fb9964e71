package typegen

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// inputField returns a member of an input type. typ is what the write takes, and rules narrow it.
func (t *typeModel) inputField(rules inputs.Rules, p write.Param, typ string) string {
	r := rules.Find(p.Name)
	if r == nil || r.Unlisted {
		return t.field(p.Name, typ, p.Optional, p.Null)
	}
	untyped := p.Type.Kind == row.Null && !p.List
	if untyped || r.In != nil {
		typ = cmp.Or(declaredType(r), typ)
	}
	return t.field(p.Name, typ, r.Optional || r.Default != nil, r.Optional && (p.Null || untyped))
}

// declaredType returns the type that a rule alone gives an input, or "".
func declaredType(r *inputs.Rule) string {
	var typ string
	switch {
	case r.Members != nil:
		typ = openInput(r.Members)
	case r.In != nil:
		choices := make([]string, len(r.In))
		for i, raw := range r.In {
			choices[i] = jsonLiteral(raw)
		}
		typ = strings.Join(choices, " | ")
	case r.Type != "":
		typ = cmp.Or(map[string]string{"bool": "boolean", "int": "number", "number": "number | string"}[r.Type], "string")
	}
	if r.List {
		return "ReadonlyArray<" + cmp.Or(typ, "unknown") + ">"
	}
	return typ
}

// openInput returns the type of an object that may have members without rules, as that of a call.
func openInput(rules inputs.Rules) string {
	var members []string
	for _, r := range rules {
		members = append(members, field(r.Name, cmp.Or(declaredType(r), "unknown"), r.Optional || r.Default != nil, r.Optional))
	}
	return objectOf(append(members, "[other: string]: unknown"))
}

// membersOf returns the rules for the items of a list.
func membersOf(rules inputs.Rules, list string) inputs.Rules {
	if r := rules.Find(list); r != nil {
		return r.Members
	}
	return nil
}

func jsonLiteral(raw json.RawMessage) string {
	var text string
	if json.Unmarshal(raw, &text) == nil {
		return quoted(text)
	}
	return string(raw)
}
