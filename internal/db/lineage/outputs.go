package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// output is a column of a block or a source.
type output struct {
	name  string
	reads []Read
	// isUnknown makes it stand for any number of columns, such as those of a function.
	isUnknown bool
	// followsTable means that it comes from a table's star, to which a migration may add columns.
	followsTable bool
}

// star is * or alias.* as an item of a list.
type star struct {
	item    tokens
	sources []*source
}

// These bound the analysis, since each level of subqueries can multiply the outputs and reads of
// the one below. Neither database returns more columns than maxOutputs.
const (
	maxOutputs = 2000
	maxReads   = 4000
)

func unknownOutputs() []output { return []output{{isUnknown: true}} }

func isUnknown(o output) bool { return o.isUnknown }

// unknownReads returns the operands of the functions among some outputs.
func unknownReads(outputs []output) []Read {
	return readsOf(slices.DeleteFunc(slices.Clone(outputs), func(o output) bool { return !o.isUnknown }))
}

func (s *Statement) parseList(b *block) {
	for _, item := range b.list.split(",") {
		if item.last().Is("*") {
			b.outputs = append(b.outputs, s.expandStar(b, item)...)
			continue
		}
		value, name := cutLabel(item)
		// Without AS, the last name may also be an operand, unless a call precedes it.
		if len(value) < len(item) && value.last().Is(")") && !value.contain("operator") {
			s.understood[name.Pos] = true
		}
		o := output{name: s.nameOf(name), reads: bounded(s.readsIn(b, value))}
		if inner := s.blocks[value.at(1).Pos]; inner != nil && value.beginWith("(") && len(value) == len(item) {
			o.name = inner.outputs[0].name
		}
		if s.dialect == sqltext.PostgreSQL && len(value) == len(item) {
			o.name = defaultName(value, o.name)
		}
		b.outputs = append(b.outputs, o)
	}
	if len(b.outputs) == 0 || len(b.outputs) > maxOutputs {
		b.outputs = unknownOutputs()
	}
}

// defaultName corrects the name of an unlabeled item in PostgreSQL, which is "" if it is unknown.
// That of a mere operand must not be used, since moved.to_json would call that function.
func defaultName(value tokens, first string) string {
	inside, rest := value.skipAny("cast").cutParentheses()
	switch {
	case value.beginWith("case"):
		return first
	case isOperation(value), len(value) == 1 && !isName(value[0]):
		return "?column?"
	case inside == nil, inside.beginWith("select", "with"), rest.beginWith("."):
		return first
	}
	name := defaultName(inside, first)
	if isCast := len(rest) > 0 || value.beginWith("cast"); isCast && name != first {
		return ""
	}
	return name
}

func isOperation(value tokens) bool {
	operators := strings.Fields("is not and or in like ilike similar")
	for _, t := range value {
		if t.Kind == sqltext.Symbol && !isAny(t, ".", "::", "(", "[") && !slices.Contains(operators, t.Text) {
			operators = append(operators, t.Text)
		}
	}
	return value.index(operators...) < len(value)
}

// cutLabel returns the expression of an item, and the token after which the database names it.
func cutLabel(item tokens) (value tokens, name sqltext.Token) {
	last, previous := item.last(), item.at(len(item)-2)
	endsValue := isAny(previous, ")", "]") || previous.Kind != sqltext.Symbol && !previous.Is("collate")
	switch {
	case previous.Is("as"):
		return item[:len(item)-2], last
	case len(item) > 1 && isName(last) && endsValue && !isAny(last, "end", "null", "true", "false", "precision", "varying", "zone"):
		return item[:len(item)-1], last
	case previous.Is("."):
		return item, last
	}
	_, name, _ = item.skipAny("(", "cast").cutName()
	return item, name
}

func (s *Statement) expandStar(b *block, item tokens) []output {
	if len(item) == 1 {
		b.stars = append(b.stars, star{item, b.sources})
		return b.joined
	}
	qualifier, _, _ := item.cutName()
	if inside, _ := item.cutParentheses(); len(inside) == 1 {
		qualifier = inside[0]
	}
	from := s.sourceNamed(b, qualifier)
	isComposite := item.beginWith("(") && s.columnNamed(b, qualifier) != nil
	if from == nil || isComposite {
		return []output{{isUnknown: true, reads: computed(s.readsIn(b, item[:max(len(item)-2, 0)]))}}
	}
	if slices.Contains(b.sources, from) && !item.beginWith("(") {
		s.understood[qualifier.Pos] = true
		b.stars = append(b.stars, star{item, []*source{from}})
	}
	return from.outputs
}

// sourceNamed searches the innermost block first.
func (s *Statement) sourceNamed(b *block, name sqltext.Token) *source {
	for ; b != nil && isName(name); b = b.parent {
		for _, from := range slices.Concat(b.sources, b.aliases) {
			if s.nameOf(from.alias) == s.nameOf(name) {
				return from
			}
		}
	}
	return nil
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

func outputsNamed(outputs []output, name string) (found []output) {
	for _, o := range outputs {
		if o.name == name && name != "" {
			found = append(found, o)
		}
	}
	return found
}

func readsOf(outputs []output) (reads []Read) {
	for _, o := range outputs {
		reads = append(reads, o.reads...)
	}
	return bounded(reads)
}

// bounded replaces too many reads by one of an unknown row for each column.
func bounded(reads []Read) (fewer []Read) {
	if len(reads) <= maxReads {
		return reads
	}
	for _, r := range reads {
		if !slices.ContainsFunc(fewer, func(other Read) bool { return other.Table == r.Table && other.Origin == r.Origin }) {
			fewer = append(fewer, Read{Column: r.Column})
		}
	}
	return fewer
}

// outputAt returns column i of a result that has some width. Between unknown outputs, only the name
// hints at it, so its rows are unknown.
func outputAt(outputs []output, i, width int, name string) output {
	fits := len(outputs) == width || slices.ContainsFunc(outputs, isUnknown)
	fromEnd := len(outputs) - (width - i)
	switch {
	case fits && i < len(outputs) && !slices.ContainsFunc(outputs[:i+1], isUnknown):
		return outputs[i]
	case fits && fromEnd >= 0 && !slices.ContainsFunc(outputs[fromEnd:], isUnknown):
		return outputs[fromEnd]
	}
	return output{name: name, reads: slices.Concat(withoutRows(readsOf(outputsNamed(outputs, name))), unknownReads(outputs))}
}

func withoutRows(reads []Read) []Read { return changed(reads, func(r *Read) { r.Row = nil }) }

// united returns the outputs of a set operation, which have the names of its first branch.
func united(branches [][]output) []output {
	known := slices.IndexFunc(branches, func(outputs []output) bool { return !slices.ContainsFunc(outputs, isUnknown) })
	if known < 0 {
		return slices.Concat(unknownOutputs(), slices.Concat(branches...), unknownOutputs())
	}
	all := slices.Clone(branches[known])
	for i, o := range all {
		var same []output
		for _, branch := range branches {
			same = append(same, outputAt(branch, i, len(all), o.name))
		}
		all[i].name = same[0].name
		all[i].reads = changed(readsOf(same), func(r *Read) {
			if r.Key && slices.ContainsFunc(same, r.isMissingFrom) {
				r.IsMixedKey = true
			}
		})
	}
	return all
}

func (r Read) isMissingFrom(o output) bool {
	return !slices.ContainsFunc(o.reads, func(other Read) bool { return other.Table == r.Table && other.Origin == r.Origin })
}

// through returns the outputs of a subquery or a table as the block around it sees them.
func through(from *source, inner []output) []output {
	outer := slices.Clone(inner)
	for i, o := range outer {
		outer[i].reads = changed(o.reads, func(r *Read) {
			if r.Row != nil {
				r.Row = slices.Concat(Row{from}, r.Row)
			}
		})
	}
	return outer
}

// changed returns a changed copy.
func changed(reads []Read, change func(*Read)) []Read {
	reads = slices.Clone(reads)
	for i := range reads {
		change(&reads[i])
	}
	return reads
}

// renamed applies a list of column names, as in WITH paid (who, amount).
func (s *Statement) renamed(outputs []output, list tokens) []output {
	outputs = slices.Clone(outputs)
	for i, name := range list.split(",") {
		if i == len(outputs) || outputs[i].isUnknown {
			known := slices.DeleteFunc(slices.Clone(outputs[i:]), isUnknown)
			reads := slices.Concat(withoutRows(readsOf(known)), unknownReads(outputs[i:]))
			outputs = slices.Insert(outputs, i, output{reads: reads})
		}
		outputs[i].name = s.nameOf(name.at(0))
	}
	return outputs
}
