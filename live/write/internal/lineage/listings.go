package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// The difference of two rows is usually taken apart by jsonb_each and put together again by
// jsonb_object_agg(key, value). Its members keep their names, so a hidden one can be left out.

// describeFunction sets the outputs of a function in FROM. It knows those of json_each, whose keys
// have no values of known members.
func (s *Statement) describeFunction(b *block, from *source, function string, arguments tokens) {
	name, givesText := strings.CutSuffix(withoutBinary(function), "_text")
	from.isElementList = name == "json_array_elements"
	if name != "json_each" || s.dialect == sqltext.SQLite {
		from.outputs = []output{{isUnknown: true, reads: bounded(s.computedBy(b, function, arguments))}}
		return
	}
	object := bounded(s.readsIn(b, arguments))
	from.outputs = []output{{name: "key", reads: computed(unplacedIn(object))}, {name: "value", reads: computed(object)}}
	if !givesText {
		from.listed = object
	}
}

func unplacedIn(object []Read) []Read {
	return slices.DeleteFunc(slices.Clone(object), func(r Read) bool { return r.Path != nil })
}

// readsInPairs takes the arguments of json_object_agg.
func (s *Statement) readsInPairs(b *block, by aggregate, arguments []tokens) []Read {
	at := slices.IndexFunc(b.sources, func(from *source) bool {
		return from.listed != nil && len(arguments) == 2 && s.namesOutput(b, arguments[0], from, 0) && s.namesOutput(b, arguments[1], from, 1)
	})
	if at < 0 {
		return rearranged(aggregated(by, s.readsInAll(b, arguments)))
	}
	object := b.sources[at].listed
	members := slices.DeleteFunc(slices.Clone(object), func(r Read) bool { return r.Path == nil })
	members = changed(aggregated(by, members), func(r *Read) {
		r.arrays--             // The result is one object.
		r.MayBeReplaced = true // Each member may come from another row.
	})
	others := slices.Concat(s.readsIn(b, arguments[0]), computed(unplacedIn(object)))
	return slices.Concat(members, rearranged(aggregated(by, others)))
}

// namesOutput reports whether an expression is certain to be column i of a source of a block.
func (s *Statement) namesOutput(b *block, ts tokens, from *source, i int) bool {
	qualifier, name, rest := ts.cutName()
	if len(rest) > 0 || !isName(name) || s.nameOf(name) != from.outputs[i].name {
		return false
	}
	if isName(qualifier) {
		return s.sourceNamed(b, qualifier) == from
	}
	// The database rejects an ambiguous name. A merged key is equal on each side that has a value.
	return i == 0 || !b.mergesColumns
}
