package write

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/wire"
)

// A template is a declared array or object that has parameters among its leaves, such as
// {from: $step.old.title, to: $title}. Each takes the place of one whole JSON value, so an input
// cannot change the structure around it.
type template struct {
	tree   any // decoded JSON, with a [source] in place of each parameter
	leaves []source
}

// leafParam matches the leaves that are meant as parameters. Other texts, such as "$5", stay.
var leafParam = regexp.MustCompile(`^\$([A-Za-z_][\w.]*|actor\..+)$`)

// sourceOfJSON is [sourceOf] for an array or an object.
func sourceOfJSON(raw json.RawMessage, inSteps bool) (source, error) {
	if !hasDollarText(raw) {
		return source{literal: raw}, nil
	}
	t := &template{}
	var err error
	t.tree, err = mapLeaves(decodeJSON(raw), func(leaf any) (any, error) {
		text, _ := leaf.(string)
		if strings.HasPrefix(text, "$$") {
			return text[1:], nil
		}
		if !leafParam.MatchString(text) {
			return leaf, nil
		}
		from, err := sourceOf(text, inSteps)
		t.leaves = append(t.leaves, from)
		return from, err
	})
	if err != nil || t.leaves != nil {
		return source{template: t}, err
	}
	raw, err = json.Marshal(t.tree)
	return source{literal: raw}, err
}

// hasDollarText reports whether JSON may have a text that begins with $.
func hasDollarText(raw json.RawMessage) bool { return bytes.Contains(raw, []byte(`"$`)) }

// decodeJSON decodes valid JSON, and keeps its numbers exact.
func decodeJSON(raw json.RawMessage) (tree any) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	_ = d.Decode(&tree)
	return tree
}

// mapLeaves returns a copy of decoded JSON in which all but arrays and objects are replaced.
func mapLeaves(tree any, replace func(leaf any) (any, error)) (_ any, err error) {
	switch tree := tree.(type) {
	case []any:
		items := make([]any, len(tree))
		for i, item := range tree {
			if items[i], err = mapLeaves(item, replace); err != nil {
				return nil, err
			}
		}
		return items, nil
	case map[string]any:
		object := map[string]any{}
		for _, name := range slices.Sorted(maps.Keys(tree)) {
			if object[name], err = mapLeaves(tree[name], replace); err != nil {
				return nil, err
			}
		}
		return object, nil
	}
	return replace(tree)
}

// json fills in the parameters. An input that the client has left out is null.
func (t *template) json(in *input) (json.RawMessage, error) {
	filled, err := mapLeaves(t.tree, func(leaf any) (any, error) {
		from, isParam := leaf.(source)
		switch {
		case !isParam:
			return leaf, nil
		case from.now != "":
			return timeformat.JSON(from.now, in.at)
		case isNew(from.param):
			return makeUUID(from.param, row.Text), nil
		}
		return from.json(in)
	})
	if err != nil {
		return nil, err
	}
	return wire.Marshal(filled) // A column of the type json keeps the text as it is.
}

// fill returns the value of a column that a template sets.
func (r *run) fill(s set) (json.RawMessage, error) {
	for _, from := range s.template.leaves {
		if !from.fromClient() || r.in.given[from.param] != nil {
			continue
		}
		if rule := r.w.ruleOf(from.param); rule == nil || !rule.Optional {
			return nil, fmt.Errorf("%s is missing", from.param)
		}
	}
	raw, err := s.template.json(&r.in)
	return r.sameInReplay(s.column, raw), err
}

// describeJSON returns decoded JSON or a template's tree in the form of [Description.Values].
func describeJSON(tree any) any {
	described, _ := mapLeaves(tree, func(leaf any) (any, error) {
		switch leaf := leaf.(type) {
		case source:
			if leaf.now != "" {
				return leaf.now, nil
			}
			return "$" + leaf.param, nil
		case string:
			if strings.HasPrefix(leaf, "$") {
				return "$" + leaf, nil
			}
		}
		return leaf, nil
	})
	return described
}

// leaves returns the parameters of a template, or else the source itself.
func (s source) leaves() []source {
	if s.template != nil {
		return s.template.leaves
	}
	return []source{s}
}

// hasInput reports whether the client chooses the value or a part of it.
func (s source) hasInput() bool { return slices.ContainsFunc(s.leaves(), source.fromClient) }

// isFixed reports whether the value is a literal or the time.
func (s source) isFixed() bool { return s.param == "" && s.template == nil }
