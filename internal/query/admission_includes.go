package query

import (
	"slices"
)

// An admission has only the includes that lead to its record. The guard may still read an input of
// another one, such as the user of a count of unread messages.

// inputsWithIncludes returns the parameters of the whole query, if it has includes.
func (c *compiler) inputsWithIncludes() []param {
	if len(c.q.Definition.Include) == 0 {
		return nil
	}
	// The engine must not take what this compilation reads for reads of the admission.
	catalog := c.catalog
	catalog.Environment = Environment{
		Inner: catalog.Inner, Role: catalog.Role, Policed: catalog.Policed,
	}
	whole, err := CompileWith(c.q.Definition, c.q.Table, catalog)
	if err != nil { // The guard is then asked without these inputs.
		return nil
	}
	return whole.params
}

// addInputsOfIncludes adds those that the admission lacks. Any value of theirs selects the record,
// so the guard is also asked without them.
func (c *compiler) addInputsOfIncludes() {
	a := c.admission
	for _, p := range a.declared {
		_, isPinned := a.pins[p.name]
		if isPinned || !isClientInput(p.name) || !a.GuardReads(p.name) {
			continue
		}
		if at := slices.IndexFunc(c.q.params, func(own param) bool { return own.name == p.name }); at < 0 {
			p.spec.Optional = true
			c.q.params = append(c.q.params, p)
		} else if !c.q.params[at].used {
			c.q.params[at] = p
		}
	}
}
