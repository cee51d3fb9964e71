package inputs

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

const (
	// maxFailures bounds the fields of one rejection.
	maxFailures = 20
	// maxDefaultBytes bounds what defaults add, since each item of a list may get them.
	maxDefaultBytes = 1 << 20
	// exactBits is the size of the whole numbers that every JSON reader keeps exact.
	exactBits = 53
)

// Valid is an input that has passed its rules. The zero value stands for one without rules.
type Valid struct {
	Rules Rules
	// JSON has the declared names and the defaults.
	JSON json.RawMessage
	// Defaulted has the paths that the client has left to a default, such as "lines.2.qty".
	Defaulted map[string]bool
}

type validKey struct{}

// With returns the context for a declared write of an input.
func With(ctx context.Context, in Valid) context.Context {
	return context.WithValue(ctx, validKey{}, in)
}

// From returns what [With] has put into a context.
func From(ctx context.Context) Valid {
	in, _ := ctx.Value(validKey{}).(Valid)
	return in
}

// Apply resolves aliases, fills in defaults and validates the input of a mutation. The error is a
// [*mutation.Refusal].
func (rules Rules) Apply(name string, input json.RawMessage) (Valid, error) {
	if rules == nil {
		return Valid{JSON: input}, nil
	}
	refusal := &mutation.Refusal{Code: wire.CodeInputInvalid, Message: "the input of " + name + ": "}
	var given map[string]json.RawMessage
	if len(input) > 0 && json.Unmarshal(input, &given) != nil {
		refusal.Message += "an input is a JSON object"
		return Valid{}, refusal
	}
	v := validation{defaulted: map[string]bool{}}
	valid := v.object(rules, "", given)
	switch {
	case len(v.failures) > 0:
		refusal.Message += v.summary()
		refusal.Input = &mutation.InvalidInput{Fields: v.failures}
	case v.malformed != "":
		refusal.Message += v.malformed
	default:
		return Valid{Rules: rules, JSON: valid, Defaulted: v.defaulted}, nil
	}
	return Valid{}, refusal
}

// validation is one pass over an input. Its methods return the value to use in place of theirs.
type validation struct {
	failures     []mutation.FieldError
	malformed    string // a problem that belongs to no field
	defaulted    map[string]bool
	defaultBytes int
}

func (v *validation) fail(path, rule, message string) {
	if len(v.failures) < maxFailures {
		v.failures = append(v.failures, mutation.FieldError{Name: path, Rule: rule, Message: message})
	}
}

func (v *validation) summary() string {
	sentences := make([]string, len(v.failures))
	for i, f := range v.failures {
		sentences[i] = f.Name + " " + f.Message
	}
	return strings.Join(sentences, "; ")
}

func (v *validation) object(rules Rules, prefix string, given map[string]json.RawMessage) json.RawMessage {
	if given == nil {
		given = map[string]json.RawMessage{}
	}
	for _, r := range rules {
		path := prefix + r.Name
		sent := slices.DeleteFunc(r.names(), func(name string) bool { return given[name] == nil })
		switch {
		case len(sent) > 1:
			v.fail(path, "aliases", "is also given as "+sent[1])
		case len(sent) == 1:
			raw := given[sent[0]]
			delete(given, sent[0])
			given[r.Name] = v.value(r, path, raw)
		case r.Default != nil && v.defaultBytes > maxDefaultBytes:
			v.malformed = fmt.Sprintf("its defaults add more than %d bytes: send fewer items", maxDefaultBytes)
		case r.Default != nil:
			v.defaulted[path] = true
			v.defaultBytes += len(path) + len(r.Default)
			given[r.Name] = v.value(r, path, r.Default)
		case !r.Optional:
			v.fail(path, "required", "is required")
		}
	}
	// A backend that ignores case would take another spelling for the value that was checked.
	for name := range given {
		i := slices.IndexFunc(rules, func(r *Rule) bool { return strings.EqualFold(r.Name, name) })
		if i >= 0 && rules.Find(name) == nil {
			v.malformed = fmt.Sprintf("it has no parameter %q; did you mean %q?", prefix+name, prefix+rules[i].Name)
		}
	}
	return encode(given)
}

func (v *validation) value(r *Rule, path string, raw json.RawMessage) json.RawMessage {
	if string(raw) == "null" {
		if !r.Optional {
			v.fail(path, "required", "is required")
		}
		return raw
	}
	if !r.List {
		return v.scalar(r, path, raw)
	}
	var items []json.RawMessage
	if json.Unmarshal(raw, &items) != nil {
		v.fail(path, "list", "must be a list")
		return raw
	}
	if !v.fits(r, path, size{len(items), "item"}, size{len(items), "item"}) {
		return raw
	}
	for i, item := range items {
		items[i] = v.item(r, path+"."+strconv.Itoa(i), item)
	}
	return encode(items)
}

func (v *validation) item(r *Rule, path string, raw json.RawMessage) json.RawMessage {
	if r.Members == nil {
		return v.scalar(r, path, raw)
	}
	var given map[string]json.RawMessage
	if json.Unmarshal(raw, &given) != nil || given == nil {
		v.fail(path, "type", "must be an object")
		return raw
	}
	return v.object(r.Members, path+".", given)
}

func (v *validation) scalar(r *Rule, path string, raw json.RawMessage) json.RawMessage {
	if !hasType(r.Type, raw) {
		v.fail(path, "type", "must be "+typeNouns[r.Type])
		return raw
	}
	text := textOf(raw)
	if !r.List && !v.fits(r, path, size{bytesOf(r.Type, text), "byte"}, size{utf8.RuneCountInString(text), "character"}) {
		return raw
	}
	number := parseNumber(text)
	if bound := r.Range.violation(number); bound != "" {
		v.fail(path, "range", "must be "+bound)
		return raw
	}
	if r.In != nil {
		return v.choice(r, path, raw)
	}
	if r.Type == "int" && number.Num().BitLen() <= exactBits {
		return json.RawMessage(number.Num().String())
	}
	return raw
}

func (v *validation) choice(r *Rule, path string, raw json.RawMessage) json.RawMessage {
	var texts []string
	for _, allowed := range r.In {
		if matches(allowed, raw) {
			return allowed
		}
		texts = append(texts, textOf(allowed))
	}
	v.fail(path, "in", "must be one of "+strings.Join(texts, ", "))
	return raw
}

// size is a number of bytes, characters or items.
type size struct {
	n    int
	unit string
}

// demand words a bound that the size fails.
func (s size) demand(bound string) string {
	if strings.HasSuffix(bound, " 1") {
		return "must have " + bound + " " + s.unit
	}
	return "must have " + bound + " " + s.unit + "s"
}

// fits checks max and length.
func (v *validation) fits(r *Rule, path string, forMax, forLength size) bool {
	if r.Max > 0 && forMax.n > r.Max {
		v.fail(path, "max", forMax.demand("at most "+strconv.Itoa(r.Max)))
		return false
	}
	bound := r.Length.violation(count(forLength.n))
	if bound != "" {
		v.fail(path, "length", forLength.demand(bound))
	}
	return bound == ""
}

func encode(parts any) json.RawMessage {
	raw, _ := wire.Marshal(parts) // They are all valid JSON.
	return raw
}
