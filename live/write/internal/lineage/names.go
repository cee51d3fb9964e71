package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// builtInValues are the keywords and system columns that stand for a value but are in no star.
var builtInValues = map[sqltext.Dialect][]string{
	sqltext.PostgreSQL: strings.Fields(`null true false default current_date current_time current_timestamp localtime
		localtimestamp user current_user session_user system_user current_role current_catalog current_schema
		nfc nfd nfkc nfkd tableoid ctid xmin xmax cmin cmax`),
	sqltext.SQLite: strings.Fields("null true false current_date current_time current_timestamp rowid _rowid_ oid docid rank"),
}

func (s *Statement) isBuiltIn(name sqltext.Token) bool {
	return slices.Contains(builtInValues[s.dialect], s.nameOf(name))
}

// reference is a name such as salary, people.* or public.people.salary. Missing parts are zero.
type reference struct{ schema, qualifier, name sqltext.Token }

func cutReference(ts tokens) (ref reference, rest tokens) {
	ref.qualifier, ref.name, rest = ts.cutName()
	ref.schema = ts.at(len(ts) - len(rest) - 5)
	return ref, rest
}

// readsOfName takes a column, a whole row or a constant.
func (s *Statement) readsOfName(b *block, ref reference) []Read {
	reads, isResolved := s.resolve(b, ref)
	if !isResolved {
		return unresolved()
	}
	return reads
}

func (s *Statement) resolve(b *block, ref reference) (reads []Read, isResolved bool) {
	if isName(ref.qualifier) {
		return s.resolveQualified(b, ref)
	}
	if !isName(ref.name) {
		return nil, true
	}
	var scopes [][]output
	for outer := b; outer != nil; outer = outer.parent {
		scopes = append(scopes, outer.joined)
	}
	reads, match := s.searchColumn(scopes, ref.name)
	switch whole := s.sourceNamed(b, ref.name); {
	case match == certainMatch:
	case whole != nil:
		return s.readsOfRow(whole, ref.name), true
	case s.isBuiltIn(ref.name) && (match == noMatch || ref.name.Kind == sqltext.Word):
		return nil, true
	}
	return reads, match != noMatch
}

func (s *Statement) resolveQualified(b *block, ref reference) (reads []Read, isResolved bool) {
	sources := s.sourcesFor(b, ref)
	if sources == nil {
		return nil, false
	}
	var scopes [][]output
	for _, from := range sources {
		scopes = append(scopes, from.outputs)
	}
	reads, match := s.searchColumn(scopes, ref.name)
	switch {
	case match == certainMatch:
	case isAny(ref.name, "*", "to_json", "to_jsonb", "row_to_json"):
		reads = s.readsOfRow(sources[0], ref.name)
	case match == noMatch && !s.isBuiltIn(ref.name):
		// PostgreSQL reads people.f as f(people).
		reads = passedTo(s.nameOf(ref.name), s.readsOfRow(sources[0], ref.name))
	}
	return reads, true
}

// match says whether a name is that of a column.
type match uint8

const (
	noMatch       match = iota
	possibleMatch       // Some columns have unknown names.
	certainMatch
)

// searchColumn takes scopes from the innermost, and returns the reads of all that a name may mean.
func (s *Statement) searchColumn(scopes [][]output, name sqltext.Token) (reads []Read, result match) {
	wanted := s.nameOf(name)
	for _, outputs := range scopes {
		if found := outputsNamed(outputs, wanted); found != nil {
			if result == possibleMatch { // It must not pass for a key, since an inner column may hide it.
				return slices.Concat(reads, converted(asNamed(readsOf(found)))), certainMatch
			}
			s.understood[name.Pos] = true
			return asNamed(readsOf(found)), certainMatch
		}
		if at := slices.IndexFunc(outputs, func(o output) bool { return slices.Contains(o.columns, wanted) }); at >= 0 {
			return slices.Concat(reads, outputs[at].reads), certainMatch
		}
		for _, o := range outputs {
			if o.name == "" && o.columns == nil {
				reads = bounded(slices.Concat(reads, converted(o.reads)))
				result = possibleMatch
			}
		}
	}
	return reads, result
}

func asNamed(reads []Read) []Read {
	return changed(reads, func(r *Read) { r.IsNamed = r.IsNamed || r.Form == Plain })
}

// readsOfRow makes the columns of a source the members of an object.
func (s *Statement) readsOfRow(whole *source, mention sqltext.Token) (reads []Read) {
	for _, o := range whole.outputs {
		if o.name == "" {
			reads = append(reads, rearranged(o.reads)...)
		} else {
			reads = append(reads, asMember(Object{s.original, mention.Pos}, o.name, o.reads)...)
		}
	}
	return replacedBy(func(member string) bool { return len(outputsNamed(whole.outputs, member)) > 1 }, reads)
}

// sourcesFor returns those in which the database looks for a qualified name, from the innermost.
// PostgreSQL stops at the first, and SQLite goes on until one has the column.
func (s *Statement) sourcesFor(b *block, ref reference) (found []*source) {
	for ; b != nil && isName(ref.qualifier); b = b.parent {
		for _, from := range slices.Concat(b.sources, b.aliases) {
			switch {
			case s.nameOf(from.alias) != s.nameOf(ref.qualifier):
			case s.dialect == sqltext.SQLite:
				found = append(found, from)
			case !isName(ref.schema), from.schema == s.nameOf(ref.schema) && !from.hasAlias:
				return []*source{from}
			}
		}
	}
	return found
}

// sourceFor returns the first of [Statement.sourcesFor], or nil.
func (s *Statement) sourceFor(b *block, ref reference) *source {
	if found := s.sourcesFor(b, ref); found != nil {
		return found[0]
	}
	return nil
}

func (s *Statement) sourceNamed(b *block, name sqltext.Token) *source {
	return s.sourceFor(b, reference{qualifier: name})
}

// columnNamed searches no further than the first block that may have the column.
func (s *Statement) columnNamed(b *block, name sqltext.Token) []output {
	for ; b != nil; b = b.parent {
		if found := outputsNamed(b.joined, s.nameOf(name)); found != nil || slices.ContainsFunc(b.joined, isUnknown) {
			return found
		}
	}
	return nil
}
