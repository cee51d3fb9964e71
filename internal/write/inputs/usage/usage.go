// Package usage checks the declared inputs of a mutation against what its write does with them.
package usage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// Check returns an error for a rule that does not fit a prepared write.
func Check(rules inputs.Rules, def *write.Definition, w *write.Write) error {
	if rules == nil {
		return nil
	}
	if err := checkNames(rules, "", w.Describe().Params); err != nil {
		return err
	}
	for _, s := range append([]write.Step{{Update: def.Update}}, def.Steps...) {
		for column, value := range s.Update {
			text, _ := value.(string)
			path, isParam := strings.CutPrefix(strings.Replace(text, "$item.", s.Each+".", 1), "$")
			if r := rules.Find(path); isParam && r != nil && r.Default != nil {
				return fmt.Errorf("input %q: its default would overwrite the stored %s in an update; use optional: true", path, column)
			}
		}
	}
	return nil
}

func checkNames(rules inputs.Rules, prefix string, params []write.Param) error {
	for _, r := range rules {
		path := prefix + r.Name
		i := slices.IndexFunc(params, func(p write.Param) bool { return p.Name == r.Name })
		if i < 0 {
			return fmt.Errorf("input %q: the mutation does not use it; correct the name, or remove it", path)
		}
		if j := slices.IndexFunc(params, func(p write.Param) bool { return slices.Contains(r.Aliases, p.Name) }); j >= 0 {
			return fmt.Errorf("input %q: its alias %q is another input of the mutation", path, params[j].Name)
		}
		p := params[i]
		if isList := p.List || p.Type.Kind == row.Array; isList && !r.List && (r.Type != "" || r.In != nil) {
			return fmt.Errorf("input %q: the mutation reads it as a list; add list: true", path)
		}
		if !p.List { // The members of a JSON value are not known.
			continue
		}
		if err := checkNames(r.Members, path+".", p.Items); err != nil {
			return err
		}
	}
	return nil
}
