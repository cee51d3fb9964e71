package lineage

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// In a JSON object, a later member replaces an earlier one of the same name. So the id in
// to_jsonb(p) || p.extra may not be that of p, and must not decide who gets the other members.

// replacedBy marks the members of an object that something else may set too.
func replacedBy(maySet func(name string) bool, reads []Read) []Read {
	return changed(reads, func(r *Read) {
		if len(r.Path) == 1 && r.arrays == 0 && maySet(r.Path[0]) {
			r.MayBeReplaced = true
		}
	})
}

// concatenated takes the operands of || and their reads.
func (s *Statement) concatenated(left, right tokens, earlier, later []Read) []Read {
	_, isObject := spelledMembers(left)
	if !isObject {
		later = changed(later, func(r *Read) { r.mayBeAppended = true })
	}
	names, isObject := spelledMembers(right)
	if !isObject {
		return slices.Concat(replacedBy(func(string) bool { return true }, earlier), later)
	}
	// In a recursion, an object may meet one that the same call has built in an earlier step. It
	// then replaces all members of that one, or none if it is appended to a list.
	var twins, others []Read
	for _, r := range earlier {
		if len(r.Path) == 1 && r.Object == (Object{s.original, right.at(2).Pos}) {
			twins = append(twins, r)
		} else {
			others = append(others, r)
		}
	}
	return slices.Concat(twins, withoutMembers(names, others), later)
}

// spelledMembers recognizes an object whose names are all spelled out.
func spelledMembers(object tokens) (names []string, ok bool) {
	if value := withoutCasts(object); isLiteral(value) {
		var members map[string]json.RawMessage
		err := json.Unmarshal([]byte(value[0].Text), &members)
		return slices.Collect(maps.Keys(members)), err == nil && members != nil
	}
	_, function, call := object.cutName()
	arguments, rest := call.cutParentheses()
	if !isAny(function, "json_build_object", "jsonb_build_object") || len(withoutCasts(rest)) > 0 {
		return nil, false
	}
	for pair := range slices.Chunk(arguments.split(","), 2) {
		name := withoutCasts(pair[0])
		if !isLiteral(name) || mayTruncate(pair[0]) {
			return nil, false
		}
		names = append(names, name[0].Text)
	}
	return names, true
}

// countPairsNamed takes the arguments of json_build_object. A computed name may be any.
func countPairsNamed(arguments []tokens, name string) (count int) {
	for pair := range slices.Chunk(arguments, 2) {
		if written := withoutCasts(pair[0]); !isLiteral(written) || mayTruncate(pair[0]) || written[0].Text == name {
			count++
		}
	}
	return count
}

func isLiteral(ts tokens) bool { return len(ts) == 1 && ts[0].Raw == sqltext.Literal(ts[0].Text) }

// mayTruncate recognizes a cast after which a name may differ from its literal.
func mayTruncate(name tokens) bool { return name.contain("char", "character", "varchar", "bpchar") }

// memberOf returns the reads of one member of an object or a composite value.
func memberOf(name string, object []Read) []Read {
	kept := slices.DeleteFunc(onlyObjects(object), func(r Read) bool {
		return r.Path != nil && r.Path[0] != name
	})
	return changed(kept, func(r *Read) {
		if len(r.Path) == 1 {
			r.Path = nil
			r.IsNamed = r.IsNamed || r.Form == Copied
			r.Form = max(r.Form, Converted)
		} else if r.Path != nil {
			r.Path = r.Path[1:]
			r.enclosing = nil
			r.MayBeReplaced = true // It is not known whether the member is an object or a list.
		}
	})
}

// removedBy applies the right operand of - to the members of an object.
func removedBy(operand tokens, reads []Read) []Read {
	names, isKnown := namesIn(operand)
	if !isKnown || mayTruncate(operand) {
		return replacedBy(func(string) bool { return true }, reads)
	}
	return withoutMembers(names, reads)
}

// removedAt applies the right operand of #-. The path is nil if it is unknown.
func removedAt(path []string, reads []Read) []Read {
	if len(path) == 1 {
		return withoutMembers(path, reads)
	}
	return replacedBy(func(member string) bool { return path == nil || path[0] == member }, reads)
}

// withoutMembers leaves the objects in an array as they are, like the operators of jsonb. A key is
// only marked, so that the same key in another branch of a CASE does not stand in for it.
func withoutMembers(names []string, reads []Read) []Read {
	isRemoved := func(member string) bool { return slices.Contains(names, member) }
	var kept, removed []Read
	for _, r := range reads {
		// An unknown operand on either side of || may be an array.
		mayBeInArray := r.arrays > 0 || r.mayBeAppended || r.MayBeReplaced
		if r.Path != nil && isRemoved(r.Path[0]) && !mayBeInArray && !r.IdentifiesRow() {
			removed = append(removed, r)
		} else {
			kept = append(kept, r)
		}
	}
	for i := range kept {
		kept[i].noteRemoval(removed)
	}
	return replacedBy(isRemoved, kept)
}

var arrayOfNames = regexp.MustCompile(`^\{ *[a-zA-Z_]\w*( *, *\w+)* *\}$`)

// namesIn reads 'a', '{a,b}'::text[] and ARRAY['a', 'b'].
func namesIn(operand tokens) (names []string, isKnown bool) {
	if operand.beginWith("array") && operand.at(1).Is("[") {
		for _, item := range operand[2:].before("]").split(",") {
			if !isLiteral(withoutCasts(item)) {
				return nil, false
			}
			names = append(names, item[0].Text)
		}
		return names, len(withoutCasts(operand[2:].after("]"))) == 0
	}
	if operand.last().Is("]") {
		names = namesInArrayLiteral(operand)
		return names, names != nil
	}
	return []string{operand.at(0).Text}, isLiteral(withoutCasts(operand))
}

// namesInArrayLiteral returns nil unless it is given a literal such as '{a,b}'.
func namesInArrayLiteral(ts tokens) []string {
	ts = withoutCasts(ts)
	if !isLiteral(ts) || !arrayOfNames.MatchString(ts[0].Text) {
		return nil
	}
	return strings.FieldsFunc(ts[0].Text, func(r rune) bool { return strings.ContainsRune("{, }", r) })
}
