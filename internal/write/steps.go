package write

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

const (
	maxSteps = 64
	maxItems = 1000 // of one list

	itemParam  = "item"
	itemPrefix = "item."
	stepPrefix = "step."
	keyPrefix  = "key." // of the inputs through which a step names the record of its write
)

// Step is one write of [Definition.Steps]. It has Insert, Upsert, Update, Increment or Delete, with
// the meaning that they have in a [Definition].
type Step struct {
	// Name lets later steps refer to the row as $step.NAME.column, and puts it into the result.
	Name   string
	Entity string
	// Each repeats the step for the items of a list in the input, such as "$items".
	Each string
	// Key names the record of an update, an increment or a delete, by its primary key.
	Key map[string]any

	Insert, Upsert, Update, Increment map[string]any
	On, InsertOnly                    []string
	Delete                            bool

	Decrement map[string]any
	MayHide   []string
	// Where takes the place of Key. If no row matches, the mutation ends with RECORD_GONE, unless
	// MayMiss is set.
	Where   string
	MayMiss bool
}

// definition returns the step as a write of its own.
func (s Step) definition() Definition {
	return Definition{
		Entity: s.Entity, Insert: s.Insert, Upsert: s.Upsert, Update: s.Update, Increment: s.Increment,
		On: s.On, InsertOnly: s.InsertOnly, Delete: s.Delete, Decrement: s.Decrement, MayHide: s.MayHide, Where: s.Where,
	}
}

// step returns an upsert, or a write with a where, as the only step of its mutation.
func (d Definition) step() Step {
	return Step{
		Entity: d.Entity, Upsert: d.Upsert, Update: d.Update, Increment: d.Increment, On: d.On, InsertOnly: d.InsertOnly,
		Delete: d.Delete, Decrement: d.Decrement, MayHide: d.MayHide, Where: d.Where, MayMiss: true,
	}
}

// values returns all that give values to columns.
func (s Step) values() []map[string]any {
	return []map[string]any{s.Key, s.Insert, s.Upsert, s.Update, s.Increment, s.Decrement}
}

// hasList reports whether a step of the write may change many rows.
func (w *Write) hasList() bool {
	return slices.ContainsFunc(w.steps, func(s *step) bool { return s.Each != "" || s.Where != "" })
}

// step is a [Step], or that of [Definition.step], with the writes that do it.
type step struct {
	Step
	index int
	// insert and change are its writes. An upsert has both, and any other step one.
	insert, change *Write
	where          *matcher // nil without Where

	inputs     []string    // the parameters of the mutation that it reads
	itemParams []string    // $item, or the $item.NAME that it reads
	references []reference // to earlier steps
}

// reference is $step.NAME.column.
type reference struct {
	step   *step
	column string
}

func (r reference) param() string { return stepPrefix + r.step.Name + "." + r.column }

// label names the step in errors.
func (s *step) label() string {
	if s.Name == "" {
		return fmt.Sprintf("steps[%d]", s.index)
	}
	return fmt.Sprintf("steps[%d] %q", s.index, s.Name)
}

// list returns the name of the input that has the items, or "".
func (s *step) list() string { return strings.TrimPrefix(s.Each, "$") }

func (s *step) writes() []*Write {
	return slices.DeleteFunc([]*Write{s.insert, s.change}, func(w *Write) bool { return w == nil })
}

// parts returns the writes of all steps.
func (w *Write) parts() (all []*Write) {
	for _, s := range w.steps {
		all = append(all, s.writes()...)
	}
	return all
}

// NewSteps is [New] for a definition that may have Steps. entity finds the entities that it names.
func NewSteps(name string, def Definition, entity func(name string) (live.Entity, bool), db feed.Database) (*Write, error) {
	if def.Steps == nil {
		own, found := entity(def.Entity)
		if !found && def.Entity != "" {
			return nil, query.Errorf("mutation", name, "there is no entity %q", def.Entity)
		}
		return New(name, def, own, db)
	}
	if err := def.Check(); err != nil {
		return nil, query.Errorf("mutation", name, "%w", err)
	}
	if err := sqldialect.Check(db.Engine()); err != nil {
		return nil, query.Errorf("mutation", name, "%w", err)
	}
	w := newWrite(name, def, live.Entity{}, db)
	w.steps, _ = parseSteps(def.Steps) // Check has reported its errors.
	for _, s := range w.steps {
		own, found := entity(s.Entity)
		if !found {
			return nil, query.Errorf("mutation", name, "%s: there is no entity %q", s.label(), s.Entity)
		}
		w.addWrites(s, own)
	}
	return w, nil
}

// addWrites gives a step its writes.
func (w *Write) addWrites(s *step, entity live.Entity) {
	part := func(def Definition) *Write {
		def.Entity = entity.Name
		p := newWrite(w.name, def, entity, w.db)
		p.step = s
		p.whole = w
		p.inSteps = w.def.Steps != nil
		return p
	}
	switch {
	case s.Upsert != nil:
		// A new row starts at the amounts, as if it had been there with zeros.
		values := maps.Clone(s.Upsert)
		maps.Copy(values, s.Increment)
		s.insert = part(Definition{Insert: values})
		s.change = part(Definition{Update: s.Upsert, Increment: s.Increment})
	case s.Insert != nil:
		s.insert = part(s.definition())
	default:
		s.change = part(s.definition())
	}
	if s.where != nil {
		s.where.serve(s.change)
	}
}

// parseSteps checks steps as far as that needs no database, and finds out what each reads.
func parseSteps(declared []Step) ([]*step, error) {
	if len(declared) == 0 || len(declared) > maxSteps {
		return nil, fmt.Errorf("it has %d steps, want 1 to %d", len(declared), maxSteps)
	}
	steps := make([]*step, len(declared))
	for i, d := range declared {
		steps[i] = &step{Step: d, index: i}
	}
	for _, s := range steps {
		if err := cmp.Or(s.check(steps), s.parseValues(steps)); err != nil {
			return nil, fmt.Errorf("%s: %w", s.label(), err)
		}
	}
	for _, s := range steps {
		reader := slices.IndexFunc(steps, func(other *step) bool { return slices.Contains(other.inputs, s.list()) })
		if reader >= 0 {
			return nil, fmt.Errorf("%s: %s is the list of %s, and cannot also be a value", steps[reader].label(), s.Each, s.label())
		}
	}
	return steps, nil
}

func (s *step) check(all []*step) error {
	findsRecord := s.Insert == nil && s.Upsert == nil
	switch {
	case s.definition().Kinds() != 1:
		return errors.New("a step has one of insert, upsert, update, increment and delete")
	case s.Name != "" && !isName(s.Name):
		return errors.New("a name has letters, digits and _")
	case s.Name != "" && slices.ContainsFunc(all[:s.index], func(other *step) bool { return other.Name == s.Name }):
		return errors.New("an earlier step has the same name")
	case s.Each != "" && (s.Each == s.list() || !isInput(s.list())):
		return fmt.Errorf("each is %q, want an input such as $items", s.Each)
	case s.Where != "" && (s.Key != nil || s.Each != ""):
		return errors.New("where finds the rows, so the step has neither key nor each")
	case s.MayMiss && s.Where == "":
		return errors.New("only a step with where has may_miss")
	case findsRecord && len(s.Key) == 0 && s.Where == "":
		return errors.New("key is missing: name the row by its primary key, as in key: {id: $id}")
	case !findsRecord && s.Key != nil:
		return errors.New("only an update, an increment or a delete has a key: set the columns as values")
	}
	return s.definition().Check()
}

// parseValues notes the parameters that the values read. all is nil for the upsert of a definition.
func (s *step) parseValues(all []*step) error {
	for _, values := range s.values() {
		for _, column := range slices.Sorted(maps.Keys(values)) {
			from, err := sourceOf(values[column], all != nil)
			for _, leaf := range from.leaves() {
				err = cmp.Or(err, s.note(leaf.param, all))
			}
			if err != nil {
				return fmt.Errorf("column %s: %w", column, err)
			}
		}
	}
	if slices.Contains(s.itemParams, itemParam) && len(s.itemParams) > 1 {
		return errors.New("it reads both $item and $item.NAME: an item is either a value or an object")
	}
	return s.parseWhere(all)
}

func (s *step) note(param string, all []*step) error {
	switch {
	case isMember(param) && s.Each == "":
		return fmt.Errorf("$%s needs a list: add each: $items to the step", param)
	case isMember(param), param == itemParam && s.Each != "":
		s.itemParams = appendNew(s.itemParams, param)
	case strings.HasPrefix(param, stepPrefix):
		return s.noteReference(param, all)
	case isInput(param):
		s.inputs = appendNew(s.inputs, param)
	}
	return nil
}

func (s *step) noteReference(param string, all []*step) error {
	name, column, _ := strings.Cut(strings.TrimPrefix(param, stepPrefix), ".")
	i := slices.IndexFunc(all, func(other *step) bool { return other.Name == name })
	switch {
	case name == "" || column == "":
		return fmt.Errorf("$%s is incomplete: want $step.NAME.column", param)
	case i < 0:
		return fmt.Errorf("$%s refers to no step: give an earlier one name: %s", param, name)
	case i >= s.index:
		return fmt.Errorf("$%s refers to %s, which has not run yet: move that step before this one", param, all[i].label())
	case all[i].Where != "":
		return fmt.Errorf("$%s refers to %s, which writes any number of rows: refer to a step without where", param, all[i].label())
	case all[i].Each != "":
		return fmt.Errorf("$%s refers to %s, which writes a row for each item: refer to a step without each", param, all[i].label())
	}
	s.references = appendNew(s.references, reference{all[i], column})
	return nil
}

func appendNew[T comparable](list []T, v T) []T {
	if slices.Contains(list, v) {
		return list
	}
	return append(list, v)
}
