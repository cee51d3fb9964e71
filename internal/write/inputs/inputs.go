// Package inputs validates the input of a mutation against its declaration.
//
// A verdict depends only on the declaration and the JSON, never on a table, so that the TypeScript
// client reaches the same one offline. Both run the cases in spec/vectors/input.json.
package inputs

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Field declares one input of a mutation. The public tidewire.Input documents its fields.
type Field struct {
	Name     string
	Aliases  []string
	Type     string
	List     bool
	Optional bool
	Default  any
	Max      int
	Length   Bounds
	Range    Bounds
	In       []any
}

// Bounds are inclusive limits. Each is a number, or nil for none.
type Bounds struct{ Min, Max any }

// Rule is a [Field] that has been checked. Its JSON is what the TypeScript client takes.
type Rule struct {
	Name     string            `json:"name"`
	Aliases  []string          `json:"aliases,omitempty"`
	Type     string            `json:"type,omitempty"` // also if the limits imply it
	List     bool              `json:"list,omitempty"`
	Optional bool              `json:"optional,omitempty"`
	Default  json.RawMessage   `json:"default,omitempty"`
	Max      int               `json:"max,omitempty"`
	Length   Interval          `json:"length,omitzero"`
	Range    Interval          `json:"range,omitzero"`
	In       []json.RawMessage `json:"in,omitempty"`
	Members  Rules             `json:"members,omitempty"`

	// Unlisted marks a list of which only members are declared.
	Unlisted bool `json:"-"`
}

// Rules are those of an input or of a list's items, in the order of their errors. They are not
// changed after [Compile], and nil has none.
type Rules []*Rule

// Find returns the rule of a name such as "title" or "lines.qty", or nil.
func (rules Rules) Find(path string) *Rule {
	name, member, nested := strings.Cut(path, ".")
	i := slices.IndexFunc(rules, func(r *Rule) bool { return r.Name == name })
	switch {
	case i < 0:
		return nil
	case nested:
		return rules[i].Members.Find(member)
	}
	return rules[i]
}

// Capacities returns the most bytes or items that each bounded input can have.
func (rules Rules) Capacities() map[string]int {
	capacities := map[string]int{}
	for _, r := range rules {
		longest := parseNumber(r.Length.Max)
		switch {
		case r.Max > 0:
			capacities[r.Name] = r.Max
		case longest != nil && r.List:
			capacities[r.Name] = int(longest.Num().Int64())
		case longest != nil:
			capacities[r.Name] = int(longest.Num().Int64()) * utf8.UTFMax
		}
	}
	return capacities
}

var validName = regexp.MustCompile(`^[A-Za-z_]\w{0,63}$`)

// Compile checks a declaration.
func Compile(fields []Field) (rules Rules, err error) {
	for _, f := range fields {
		if err := rules.declare(f, fields); err != nil {
			return nil, fmt.Errorf("input %q: %w", f.Name, err)
		}
	}
	for _, f := range fields { // The default of a list needs the rules of its members.
		if err := rules.Find(f.Name).checkValues(); err != nil {
			return nil, fmt.Errorf("input %q: %w", f.Name, err)
		}
	}
	return rules, nil
}

func (rules *Rules) declare(f Field, all []Field) error {
	list, member, nested := strings.Cut(f.Name, ".")
	if !nested {
		hasMembers := slices.ContainsFunc(all, func(other Field) bool { return strings.HasPrefix(other.Name, f.Name+".") })
		f.List = f.List || hasMembers
		return rules.add(f)
	}
	if rules.Find(list) == nil {
		if err := rules.add(Field{Name: list, List: true, Optional: true}); err != nil {
			return err
		}
		rules.Find(list).Unlisted = true
	}
	f.Name = member
	return rules.Find(list).Members.add(f)
}

func (rules *Rules) add(f Field) error {
	r, err := ruleOf(f)
	if err != nil {
		return err
	}
	if earlier := rules.Find(f.Name); earlier != nil && earlier.Unlisted {
		r.Members = earlier.Members
		*rules = slices.DeleteFunc(*rules, func(other *Rule) bool { return other == earlier })
	}
	names := r.names()
	for i, name := range names {
		if !validName.MatchString(name) {
			return fmt.Errorf("%q is no name: want letters, digits and _, or LIST.MEMBER as the name of an item's member", name)
		}
		taken := slices.ContainsFunc(*rules, func(other *Rule) bool { return slices.Contains(other.names(), name) })
		if taken || slices.Contains(names[:i], name) {
			return fmt.Errorf("%q is declared twice, as a name or an alias", name)
		}
	}
	*rules = append(*rules, r)
	return nil
}

func (r *Rule) names() []string { return append([]string{r.Name}, r.Aliases...) }

func ruleOf(f Field) (r *Rule, err error) {
	r = &Rule{Name: f.Name, Aliases: f.Aliases, Type: f.Type, List: f.List, Optional: f.Optional, Max: f.Max}
	if r.Length, err = intervalOf(f.Length); err != nil {
		return nil, fmt.Errorf("length: %w", err)
	}
	if r.Range, err = intervalOf(f.Range); err != nil {
		return nil, fmt.Errorf("range: %w", err)
	}
	if f.Max < 0 || !r.Length.counts() {
		return nil, errors.New("max and length take whole numbers that are not negative")
	}
	if f.Max > 0 && (Interval{Min: r.Length.Min}).violation(count(f.Max)) != "" {
		return nil, errors.New("max is less than length.min, so no value fits")
	}
	if f.In != nil && len(f.In) == 0 {
		return nil, errors.New("in is empty, so no value fits")
	}
	for _, v := range f.In {
		raw, err := json.Marshal(v)
		if err != nil || strings.ContainsAny(string(raw[:1]), "[{n") {
			return nil, fmt.Errorf("in has %v, want strings, numbers or booleans; optional allows null", v)
		}
		r.In = append(r.In, raw)
	}
	if f.Default != nil {
		if r.Default, err = json.Marshal(f.Default); err != nil {
			return nil, fmt.Errorf("default: %w", err)
		}
	}
	return r, r.settleType()
}

// settleType gives a rule the type that its limits need. Otherwise a value of another type, such as
// a list that has one huge text, would get past them.
func (r *Rule) settleType() error {
	measured := !r.List && (r.Max > 0 || r.Length != Interval{})
	ranged := r.Range != Interval{}
	switch {
	case r.Type == "" && ranged:
		r.Type = "number"
	case r.Type == "" && measured:
		r.Type = "text"
	case r.Type != "" && typeNouns[r.Type] == "":
		return fmt.Errorf("type is %q, want bool, int, number, text, uuid, date, timestamp, timestamptz or bytes", r.Type)
	}
	if ranged && r.Type != "int" && r.Type != "number" {
		return fmt.Errorf("range bounds a number, but the type is %s", r.Type)
	}
	if measured && r.Type != "text" && r.Type != "bytes" {
		return fmt.Errorf("max and length bound a text or a list, but the type is %s; a number takes range", r.Type)
	}
	return nil
}

// checkValues rejects declared values that the rule itself would reject.
func (r *Rule) checkValues() error {
	if r.Members != nil && (r.Type != "" || r.In != nil) {
		return errors.New("its items are objects, so type, range and in belong on their members")
	}
	v := validation{defaulted: map[string]bool{}}
	if r.Default != nil {
		v.value(r, "default", r.Default)
	}
	for _, allowed := range r.In {
		v.scalar(r, "each value of in", allowed)
	}
	if len(v.failures) > 0 {
		return errors.New(v.summary())
	}
	return nil
}
