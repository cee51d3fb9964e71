package rlsplan

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// Statement is one insert, update or delete of an entity.
type Statement struct {
	Command survey.Command
	// Columns are those that it sets.
	Columns []string
	// ByServer are the columns among them whose values the client does not choose.
	ByServer []string
}

// MissingGrant is the cause of a write that cannot switch to its role. Only an operator can correct
// that, so clients are told to keep the write and to send it again.
type MissingGrant struct{ Problem, Fix string }

func (m *MissingGrant) Error() string { return m.Problem + "; fix: " + m.Fix }

// callerReader is a trigger or a default whose effect may depend on who writes.
type callerReader struct {
	name     string // for operators, such as "the default of owner"
	commands []survey.Command
	// updateOf limits it to the updates that set one of these columns. Empty means all updates.
	updateOf []string
	// defaultOf limits it to the inserts that leave out this column. Empty means all inserts.
	defaultOf string
}

// namesOf lists readers for a message. The partitions of a table repeat its triggers.
func namesOf(readers []callerReader) string {
	var names []string
	for _, reader := range readers {
		if !slices.Contains(names, reader.name) {
			names = append(names, reader.name)
		}
	}
	return strings.Join(names, " or ")
}

func (c callerReader) isUsedBy(s Statement) bool {
	sets := func(column string) bool { return slices.Contains(s.Columns, column) }
	switch {
	case !slices.Contains(c.commands, s.Command):
		return false
	case s.Command == survey.Insert && c.defaultOf != "":
		return !sets(c.defaultOf)
	case s.Command == survey.Update && len(c.updateOf) > 0:
		return slices.ContainsFunc(c.updateOf, sets)
	}
	return true
}

// readsCaller reports whether the outcome of a statement may depend on the role and the settings.
func (p *Plan) readsCaller(s Statement) bool {
	return slices.ContainsFunc(p.callerReaders, func(c callerReader) bool { return c.isUsedBy(s) })
}

// ExceedsGrants reports whether a statement on imported rules sets a column from the server's own
// value that the role may not set, as updated_at often is. It could never succeed under the role.
func (p *Plan) ExceedsGrants(s Statement) bool {
	return slices.ContainsFunc(s.ByServer, func(column string) bool { return slices.Contains(p.ungranted[s.Command], column) })
}

// ModeOf returns how a statement of an entity runs for a role. For [Postponed], it also returns the
// finding that has the missing grant. The set may be nil.
//
// Copied rules were once all that applied, and writes ran as Tidewire. Such a write still does
// where the role is no option, unless a trigger or a default would then see the wrong caller.
func (s *Set) ModeOf(entity string, role survey.Roles, statement Statement) (WriteMode, finding.Finding) {
	p := s.Plan(entity)
	if p.Writes == AsActor && s.Assumable&role != 0 {
		if role == survey.SignedIn && p.ExceedsGrants(statement) && !p.readsCaller(statement) {
			return AsTidewire, finding.Finding{}
		}
		return AsActor, finding.Finding{}
	}
	copiedRulesSuffice := p.Writes == AsTidewire || p.Writes == AsActor && p.AnonymousAsTidewire
	if copiedRulesSuffice && !p.readsCaller(statement) {
		return AsTidewire, finding.Finding{}
	}
	for _, f := range p.Findings {
		if f.Code == CodeRole {
			return Postponed, f
		}
	}
	return Rejected, finding.Finding{}
}
