package write

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// StepDescription describes one of [Definition.Steps].
type StepDescription struct {
	Name, Entity string
	// List is the input that has its items, or "".
	List string
	// Inserts is set for an insert and an upsert, and Deletes for a delete.
	Inserts, Deletes bool
	// Description is that of the single write. Its Params include those of $item and $item.NAME.
	Description
	// KeyValues are those of [Step.Key], in the form of Values.
	KeyValues map[string]any
}

// describeSteps is [Write.Describe] for an upsert or for steps.
func (w *Write) describeSteps() (d Description) {
	if w.def.Steps == nil {
		return w.steps[0].describe().Description
	}
	for _, s := range w.steps {
		described := s.describe()
		d.Steps = append(d.Steps, described)
		var ofItems []Param
		for _, p := range described.Params {
			if slices.Contains(s.itemParams, p.Name) {
				p.Name = strings.TrimPrefix(strings.TrimPrefix(p.Name, itemParam), ".")
				ofItems = append(ofItems, p)
			} else {
				d.Params = withParam(d.Params, p)
			}
		}
		if s.Each != "" {
			d.Params = withParam(d.Params, Param{Name: s.list(), List: true, Items: ofItems})
		}
	}
	return d
}

// withParam adds a parameter. One that several columns read must fit all of them.
func withParam(params []Param, p Param) []Param {
	i := slices.IndexFunc(params, func(other Param) bool { return other.Name == p.Name })
	if i < 0 {
		return append(params, p)
	}
	if params[i].Type.Kind == row.Null { // So far it was only the leaf of a template.
		params[i].Type = p.Type
	}
	params[i].Optional = params[i].Optional && p.Optional
	params[i].Null = params[i].Null && p.Null
	for _, member := range p.Items {
		params[i].Items = withParam(params[i].Items, member)
	}
	return params
}

func (s *step) describe() StepDescription {
	d := StepDescription{Name: s.Name, Entity: s.Entity, List: s.list(), Description: s.writes()[0].Describe()}
	d.Inserts = s.insert != nil
	d.Deletes = s.Delete
	if s.change == nil {
		return d
	}
	p := s.change.plan.Load()
	if p == nil {
		return d
	}
	if s.where != nil {
		s.where.describe(&d.Description)
		return d
	}
	p = p.finder()
	keyValues := map[string]any{}
	for n, from := range p.keySources {
		c := p.table.Columns[p.key[n]]
		keyValues[c.Name] = describeValue(c, from)
		if from.fromClient() {
			d.Params = withParam(d.Params, Param{Name: from.param, Type: c.Type})
		}
	}
	if s.Upsert == nil {
		d.KeyValues = keyValues
		return d
	}
	for _, c := range p.key {
		d.On = append(d.On, p.table.Columns[c].Name)
	}
	update := s.change.Describe()
	d.Increments = update.Increments
	for name := range d.Values {
		_, updated := update.Values[name]
		if _, added := d.Increments[name]; !updated && !added {
			d.InsertOnly = append(d.InsertOnly, name)
		}
	}
	slices.SortFunc(d.InsertOnly, cmp.Compare)
	return d
}
