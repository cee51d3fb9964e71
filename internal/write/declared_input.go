package write

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// A mutation's declared input is validated before its write runs. This file has what the write
// still needs to know of that declaration.

// defaultedPrefix begins the marks in an [item] of the members that come from a default.
const defaultedPrefix = "defaulted."

// UseInput tells the write what its mutation declares of the input. Call it before Prepare.
func (w *Write) UseInput(rules inputs.Rules) { w.input = rules }

// UseInput sets the rules that apply to the input before the condition. Call it before Prepare.
func (r *Requirement) UseInput(rules inputs.Rules) { r.input = rules }

// declaredInput returns the rules of the mutation that the write belongs to.
func (w *Write) declaredInput() inputs.Rules { return w.whole.input }

// ruleOf returns the rule for the value of a parameter, which may be part of an item, or nil.
func (w *Write) ruleOf(param string) *inputs.Rule {
	if w.isItemParam(param) {
		param = w.step.list() + strings.TrimPrefix(param, itemParam)
	}
	return w.declaredInput().Find(param)
}

// hasOwnMinimum reports whether a range says how small the amount of a decrement may be. A maximum
// alone does not allow negative amounts.
func (w *Write) hasOwnMinimum(column string) bool {
	value, _ := w.def.Decrement[column].(string)
	rule := w.ruleOf(strings.TrimPrefix(value, "$"))
	return rule != nil && rule.Range.Min != ""
}

// useDeclared gives a value to the optional inputs that the write cannot do without: NULL to those
// of statements, and no items to a list.
func (w *Write) useDeclared(in *input, declared inputs.Valid) {
	in.declared = declared
	for _, r := range declared.Rules {
		if raw := in.given[r.Name]; r.Unlisted || raw != nil && string(raw) != "null" {
			continue
		}
		if w.def.SQL != nil {
			in.given[r.Name] = json.RawMessage("null")
		}
		for _, s := range w.steps {
			if s.list() == r.Name {
				in.given[r.Name] = json.RawMessage("[]")
			}
		}
	}
}

// markDefaulted notes in the items of a list which of their members come from a default.
func (in *input) markDefaulted(list string, items []item) {
	r := in.declared.Rules.Find(list)
	if r == nil {
		return
	}
	for i, it := range items {
		for _, member := range r.Members {
			if in.declared.Defaulted[fmt.Sprintf("%s.%d.%s", list, i, member.Name)] {
				it[defaultedPrefix+itemPrefix+member.Name] = json.RawMessage("true")
			}
		}
	}
}

// keepsStored reports whether an upsert leaves a column of an existing row alone, because its value
// is only a default.
func (r *run) keepsStored(s set) bool {
	if !r.w.updatesForUpsert() || s.adds {
		return false
	}
	return r.in.declared.Defaulted[s.param] || r.in.given[defaultedPrefix+s.param] != nil
}

// typedParams declares the inputs of the condition that would otherwise be compared as texts, as in
// $low < $high.
func (r *Requirement) typedParams() map[string]query.Param {
	params := map[string]query.Param{}
	tokens, _ := sqltext.Lex(r.condition, sqltext.DialectOf(r.decider.db.Engine())) // The compiler reports errors.
	for _, t := range tokens {
		rule := r.input.Find(t.Text)
		if t.Kind == sqltext.Param && rule != nil && rule.Type != "" && rule.Type != "text" && rule.Type != "uuid" {
			params[t.Text] = query.Param{Type: rule.Type, List: rule.List}
		}
	}
	return params
}
