package lineage

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// join has the columns on both sides of a JOIN.
type join struct {
	left, right []output
	shared      []string
	// keepsRight means that a row may have no left side, so a shared column has its right value.
	keepsRight bool
}

// sharedNames returns the list of USING, or the names of a natural join if that is empty.
func (s *Statement) sharedNames(j join, using tokens) (names []string) {
	for _, t := range using.split(",") {
		names = append(names, s.nameOf(t.at(0)))
	}
	for _, o := range j.left {
		if len(using) == 0 && outputsNamed(j.right, o.name) != nil {
			names = append(names, o.name)
		}
	}
	return names
}

func (j join) shares(o output) bool { return slices.Contains(j.shared, o.name) }

// merged returns the columns of the join, with each shared one once.
func (j join) merged(dialect sqltext.Dialect) (outputs []output) {
	if dialect == sqltext.SQLite {
		return j.mergedInPlace()
	}
	for _, name := range j.shared {
		outputs = append(outputs, j.sharedColumn(name))
	}
	return slices.Concat(outputs, slices.DeleteFunc(slices.Concat(j.left, j.right), j.shares))
}

// mergedInPlace keeps each shared column where the left side has it.
func (j join) mergedInPlace() (outputs []output) {
	for _, o := range j.left {
		if j.keepsRight && j.shares(o) {
			o.reads = j.sharedColumn(o.name).reads
		}
		if j.keepsRight && o.isUnknown { // It may stand for any of the shared columns.
			for _, name := range j.shared {
				o.reads = slices.Concat(o.reads, readsOf(outputsNamed(j.right, name)))
			}
		}
		outputs = append(outputs, o)
	}
	return slices.Concat(outputs, slices.DeleteFunc(slices.Clone(j.right), j.shares))
}

func (j join) sharedColumn(name string) output {
	reads := readsOnSide(j.left, name)
	if j.keepsRight {
		reads = bounded(slices.Concat(reads, readsOnSide(j.right, name)))
	}
	return output{name: name, reads: reads}
}

func readsOnSide(side []output, name string) []Read {
	if found := outputsNamed(side, name); found != nil {
		return readsOf(found)
	}
	return unknownReads(side)
}
