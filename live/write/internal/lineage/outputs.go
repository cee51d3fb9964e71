package lineage

import "slices"

// output is a column of a block or a source.
type output struct {
	name  string
	reads []Read
	// isUnknown makes it stand for any number of columns, such as those of a function.
	isUnknown bool
	// columns has all names that an unknown output stands for, or is nil if they may be any.
	columns []string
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

// unknownReads returns the reads of the outputs without known names, such as those of a function.
func unknownReads(outputs []output) []Read {
	return readsOf(slices.DeleteFunc(slices.Clone(outputs), func(o output) bool { return o.name != "" }))
}

func (s *Statement) parseList(b *block) {
	for _, item := range b.list.split(",") {
		if item.last().Is("*") {
			b.outputs = append(b.outputs, s.expandStar(b, item)...)
		} else {
			b.outputs = append(b.outputs, s.parseItem(b, item))
		}
	}
	switch {
	case b.body.beginWith("select") && b.body.at(1).Is("from"): // PostgreSQL allows an empty list.
		b.outputs = unknownOutputs()
	case len(b.outputs) == 0, len(b.outputs) > maxOutputs:
		b.outputs = unresolvedOutputs()
	}
}

func (s *Statement) parseItem(b *block, item tokens) output {
	value, label := s.cutLabel(item)
	reads := bounded(s.readsIn(b, value))
	switch {
	case value.withoutParentheses().last().Is("*"): // PostgreSQL expands (people.*) too, and ignores a label.
		return output{isUnknown: true, reads: computed(reads)}
	case len(value) == len(item):
		return output{name: s.defaultName(value), reads: reads}
	case value.last().Is(")") && !value.contain("operator"):
		// Without AS, the last name may also be an operand, unless a call precedes it.
		s.understood[label.Pos] = true
	}
	return output{name: s.nameOf(label), reads: reads}
}

func (s *Statement) expandStar(b *block, item tokens) []output {
	if len(item) == 1 {
		b.stars = append(b.stars, star{item, b.sources})
		return b.joined
	}
	ref, _ := cutReference(item)
	if inside, _ := item.cutParentheses(); len(inside) == 1 {
		ref.qualifier = inside[0]
	}
	from := s.sourceFor(b, ref)
	isComposite := item.beginWith("(") && s.columnNamed(b, ref.qualifier) != nil
	if from == nil || isComposite {
		return []output{{isUnknown: true, reads: computed(s.readsIn(b, item[:max(len(item)-2, 0)]))}}
	}
	if slices.Contains(b.sources, from) && !item.beginWith("(") {
		s.understood[ref.qualifier.Pos] = true
		b.stars = append(b.stars, star{item, []*source{from}})
	}
	return from.outputs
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
			fewer = append(fewer, Read{Column: r.Column, RowKey: r.RowKey})
		}
	}
	return fewer
}

// outputAt returns column i of a result that has some width. Between unknown outputs, only the name
// hints at it, so its rows are unknown. The name is "" if it may differ from that of the output.
func outputAt(outputs []output, i, width int, name string) output {
	start, end := unknownSpan(outputs)
	fromEnd := len(outputs) - (width - i)
	switch {
	case start == end && len(outputs) != width:
		return output{name: name, reads: unresolved()}
	case i < start:
		return outputs[i]
	case fromEnd >= end:
		return outputs[fromEnd]
	}
	var reads []Read
	for _, o := range outputs[start:end] {
		switch {
		case o.isUnknown:
			reads = append(reads, o.reads...)
		case name == "", o.name == "", o.name == name:
			reads = append(reads, withoutRows(o.reads)...)
		}
	}
	return output{name: name, reads: bounded(reads)}
}

// unknownSpan returns the shortest range with all unknown outputs, or an empty one at the end.
func unknownSpan(outputs []output) (start, end int) {
	start, end = len(outputs), len(outputs)
	for i, o := range outputs {
		if o.isUnknown {
			start = min(start, i)
			end = i + 1
		}
	}
	return start, end
}

func withoutRows(reads []Read) []Read { return changed(reads, func(r *Read) { r.Row = nil }) }

// united returns the outputs of a set operation, which have the names of its first branch.
func united(branches [][]output) []output {
	known := slices.IndexFunc(branches, func(outputs []output) bool { return !slices.ContainsFunc(outputs, isUnknown) })
	if known < 0 {
		return unitedAtEnds(branches)
	}
	all := slices.Clone(branches[known])
	for i := range all {
		var same []output
		for _, branch := range branches {
			same = append(same, outputAt(branch, i, len(all), ""))
		}
		all[i].name = same[0].name
		reads := readsOf(same)
		hasExpression := slices.ContainsFunc(reads, func(r Read) bool { return r.Form > Recast })
		all[i].reads = changed(reads, func(r *Read) {
			if r.IdentifiesRow() && slices.ContainsFunc(same, r.isMissingFrom) {
				r.IsMixedKey = true
			}
			if r.isRecast() && (r.IsMixedKey || hasExpression) { // The column has more than keys.
				r.Form = Copied
			}
		})
	}
	return all
}

// unitedAtEnds takes branches that all have unknown outputs, so only their first and last columns
// can be matched.
func unitedAtEnds(branches [][]output) []output {
	if len(branches) < 2 {
		return slices.Concat(branches...)
	}
	leading, trailing := maxOutputs, maxOutputs
	for _, outputs := range branches {
		start, end := unknownSpan(outputs)
		leading = min(leading, start)
		trailing = min(trailing, len(outputs)-end)
	}
	var first, last [][]output
	var between []output
	for _, outputs := range branches {
		end := len(outputs) - trailing
		first = append(first, outputs[:leading])
		between = append(between, outputs[leading:end]...)
		last = append(last, outputs[end:])
	}
	middle := output{isUnknown: true, reads: withoutRows(readsOf(between))}
	return slices.Concat(united(first), []output{middle}, united(last))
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
			for later := range outputs[i:] { // It may be one of their columns that loses its name.
				outputs[i+later].columns = nil
			}
			known := slices.DeleteFunc(slices.Clone(outputs[i:]), isUnknown)
			reads := slices.Concat(withoutRows(readsOf(known)), unknownReads(outputs[i:]))
			if i == len(outputs) {
				reads = unresolved()
			}
			outputs = slices.Insert(outputs, i, output{reads: reads})
		}
		outputs[i].name = s.nameOf(name.at(0))
	}
	return outputs
}
