// Package verdict decides whether declarations may serve clients. It is the one judge of a
// configuration file and of a Go program. [OfDeclarations] and [OfDatabase] find the problems, and
// [Judge] says which of them refuse. A node that serves already is not stopped by a later finding,
// as after a migration.
package verdict

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/wire"
)

// These are the codes of the checks that this package makes itself.
const (
	codeExposed = "DOCUMENT_EXPOSED"
	// CodeUndated says that a key can be reused unseen during an outage.
	CodeUndated = "ROW_WITHOUT_CREATION_TIME"
)

// Acceptable has the codes of the findings that refuse, unless their declaration lists the code in
// accept. They come from heuristics, so a flagged rule can be right.
var Acceptable = []string{
	accesslint.CodeUngrouped, accesslint.CodeUnfiltered, accesslint.CodeWrongTable, accesslint.CodeUnjoined,
	accesslint.CodeSuspect, accesslint.CodeUnruled, accesslint.CodeEscalation, accesslint.CodeReference,
	accesslint.CodeWider, accesslint.CodeForbidden, accesslint.CodeDenyList, accesslint.CodeLeak,
	accesslint.CodeSecondEntity, accesslint.CodeStoredExpression, codeExposed, documents.CodeShared,
}

// certain has the codes that always refuse, because another key than accept states the intent.
var certain = []string{accesslint.CodeMissing, rlsplan.CodeBypassed, CodeUndated}

// Refuses reports whether a finding with a code keeps declarations from serving.
func Refuses(code string) bool {
	return slices.Contains(Acceptable, code) || slices.Contains(certain, code)
}

// lints are the heuristics that need no database, in the order of their reports.
var lints = []func(declared.All) []finding.Finding{
	accesslint.IgnoresActor, accesslint.Unfiltered, accesslint.Ungrouped, accesslint.Check, accesslint.Unruled,
	accesslint.Wider, accesslint.FilteredDenyLists, accesslint.Mistaken, accesslint.Disconnected,
	accesslint.OptionalEquals, accesslint.Misspelled, accesslint.QuotedParameters, accesslint.Advise,
}

// OfDeclarations returns the problems that show without a database.
func OfDeclarations(all declared.All) []finding.Finding {
	missing := accesslint.MissingRules(all)
	var found []finding.Finding
	for _, lint := range lints {
		unfinished := finding.Attempt("configuration", func() { found = append(found, lint(all)...) })
		found = append(found, unfinished...)
	}
	// A mutation without any rule needs only one finding.
	found = slices.DeleteFunc(found, func(f finding.Finding) bool {
		isSame := func(m finding.Finding) bool { return m.Kind == f.Kind && m.Subject == f.Subject }
		return f.Code == accesslint.CodeUnruled && slices.ContainsFunc(missing, isSame)
	})
	return slices.Concat(missing, found, sharedDocuments(all, func(string) *row.Table { return nil }))
}

// Judge makes a finding that refuses critical, and says how to accept it. isAccepted means that its
// declaration has done so. Any other word in accept has no effect.
func Judge(all declared.All, f finding.Finding) (_ finding.Finding, isAccepted bool) {
	if !Refuses(f.Code) {
		return f, false
	}
	if slices.Contains(Acceptable, f.Code) {
		if slices.Contains(all.Find(f.Kind, f.Subject).Accept, f.Code) {
			return f, true
		}
		f.Fix = fmt.Sprintf("%s. If it is intended, add accept: %s to this %s", strings.TrimSpace(f.Fix), f.Code, f.Kind)
	}
	return f.As(finding.Critical), false
}

// Refusal returns an error for each judged finding that refuses, or nil if none does.
func Refusal(judged []finding.Finding) error {
	var errs []error
	for i, f := range judged {
		if Refuses(f.Code) && !slices.Contains(judged[:i], f) {
			errs = append(errs, wire.Errorf(wire.CodeConfigInvalid, "%s. Fix: %s", f.Message, strings.TrimSpace(f.Fix)))
		}
	}
	return errors.Join(errs...)
}

// sharedDocuments finds the different names that lead to one document. tableNamed returns nil for a
// table whose key is not known.
func sharedDocuments(all declared.All, tableNamed func(string) *row.Table) (found []finding.Finding) {
	var earlier []documents.Declared
	for _, g := range all.RowGuards {
		if g.Updates == "" {
			continue
		}
		d := documents.Declared{Pattern: g.Pattern, Row: g.Row.Options(), Updates: g.Updates, Columns: g.Columns}
		if len(d.Undecided()) > 0 {
			if table := tableNamed(all.EntityNamed(g.Row.Entity).From); table != nil {
				d.Key = documents.Tables{Entity: table}.EntityKey()
			}
		}
		for _, f := range documents.FindConflicts(all.Engine, earlier, d) {
			f.Message = fmt.Sprintf("document %q: %s", g.Pattern, f.Message)
			found = append(found, f.About("document"))
		}
		earlier = append(earlier, d)
	}
	return found
}
