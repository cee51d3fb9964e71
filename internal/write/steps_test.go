package write_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/write"
)

type object = map[string]any

func TestCheckNamesThePlaceAndTheFix(t *testing.T) {
	steps := func(all ...write.Step) write.Definition {
		for i := range all {
			all[i].Entity = "thing"
		}
		return write.Definition{Steps: all}
	}
	parent := write.Step{Name: "parent", Insert: object{"title": "$title"}}
	child := write.Step{Insert: object{"parent_id": "$step.parent.id"}}
	for want, def := range map[string]write.Definition{
		"":                      steps(parent, child),
		"it has 0 steps":        {Steps: []write.Step{}},
		"each step names its":   {Entity: "thing", Steps: []write.Step{parent}},
		"steps[0]: it needs an": {Steps: []write.Step{child}},
		"steps[0]: column parent_id: $step.parent.id refers to steps[1] \"parent\", which has not run yet: move": steps(child, parent),
		"refers to no step: give an earlier one name: parent":                                                    steps(child),
		"writes a row for each item":                   steps(write.Step{Name: "parent", Each: "$all", Insert: object{}}, child),
		"want $step.NAME.column":                       steps(parent, write.Step{Insert: object{"a": "$step.parent"}}),
		"an earlier step has the same name":            steps(parent, parent),
		"$item.text needs a list: add each":            steps(write.Step{Insert: object{"a": "$item.text"}}),
		"either a value or an object":                  steps(write.Step{Each: "$all", Insert: object{"a": "$item.text", "b": "$item"}}),
		`each is "all", want an input`:                 steps(write.Step{Each: "all", Insert: object{}}),
		"$title is the list of steps[1]":               steps(parent, write.Step{Each: "$title", Insert: object{}}),
		"key is missing":                               steps(write.Step{Delete: true}),
		"only an update, an increment or a delete has": steps(write.Step{Key: object{"id": 1}, Insert: object{}}),
		"a step has one of":                            steps(write.Step{Insert: object{}, Increment: object{"n": 1}}),
		"n is both set and incremented":                {Entity: "thing", Update: object{"n": 1}, Increment: object{"n": 1}},
		"b is in on or insert_only":                    {Entity: "thing", Upsert: object{"a": 1}, On: []string{"b"}},
		"only an upsert has on":                        {Entity: "thing", Insert: object{"a": 1}, On: []string{"a"}},
		"only an update can have a conflict":           {Entity: "thing", Increment: object{"a": 1}, Conflict: true},
	} {
		err := def.Check()
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("Check = %v, want %q", err, want)
		}
	}
}
