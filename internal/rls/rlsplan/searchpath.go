package rlsplan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/survey"
)

// reportSearchPath reports a function that the policies, the triggers or the defaults of a table
// call without its schema, and that is not on the search path. The application's own connections
// may have another path, as those of Supabase's API have the schema extensions.
func (pl *planner) reportSearchPath(p *Plan, t *survey.Table) {
	r := pl.reachOfAllPolicies(t)
	for _, c := range t.Def.Columns {
		r.follow(c.Default, scope{})
	}
	for _, f := range t.Firings {
		r.follow(f.Function+"()", scope{})
	}
	for _, in := range r.texts {
		missing := pl.offPath(in)
		if missing == nil {
			continue
		}
		// With its own path, a function fails for every caller.
		target, path := "ROLE "+survey.Quote(pl.db.User), pl.db.Path()
		if own := in.function.Path(nil); own != nil {
			target, path = "FUNCTION "+survey.Quote(in.function.Schema)+"."+survey.Quote(in.function.Name), own
		}
		var schemas []string
		for _, schema := range append(slices.Clip(path), missing.Schema) {
			if schema != "" {
				schemas = append(schemas, survey.Quote(schema))
			}
		}
		p.report(CodeSearchPath,
			fmt.Sprintf("%s() fails where it calls %s(), because the schema %s is not on the search path", in.function.Name, missing.Name, missing.Schema),
			"ALTER "+target+" SET search_path = "+strings.Join(schemas, ", "))
		return
	}
}

// callLikeKeywords are followed by a parenthesis without calling a function of that name, such as
// Supabase's realtime.cast.
var callLikeKeywords = strings.Fields("cast coalesce nullif greatest least exists in any all array row values filter over " +
	"and or not if return conflict using")

// offPath returns a function that the body of another calls and cannot find, or nil.
func (pl *planner) offPath(in reached) *survey.Function {
	if in.function == nil {
		return nil
	}
	s := in.text
	for i := range s {
		name := nameAt(s, i)
		// After these words, a name before a parenthesis is a table or an alias.
		isCall := name != "" && s.At(i+1).Is("(") && !s.At(i-1).IsAny(".", "into", "as", "with")
		if !isCall || s[i].IsAny(callLikeKeywords...) || slices.Contains(pl.db.Builtins, name) {
			continue
		}
		var elsewhere *survey.Function
		found := false
		for j, f := range pl.db.Functions {
			if f.Name == name {
				elsewhere = &pl.db.Functions[j]
				found = found || slices.Contains(in.path, f.Schema)
			}
		}
		if elsewhere != nil && !found {
			return elsewhere
		}
	}
	return nil
}

// skippedCall is a function that has the name of a call, but is not on the caller's search path.
type skippedCall struct {
	function *survey.Function
	in       scope
}

// changesPath matches SQL that may set the search path while it runs.
var changesPath = regexp.MustCompile(`(?i)search_path|\bset\s+(\w+\s+)?schema\b`)

// maySearch reports whether a call without a schema may find a function in one.
func (r *reach) maySearch(schema string, in scope) bool {
	// In a statement that runs as Tidewire, $user is Tidewire's role.
	if r.anyPath || schema == r.db.User || slices.Contains(r.schemas(in), schema) {
		return true
	}
	// Tidewire's sessions also search the schemas of extension types, which have native functions.
	return in.path == nil && slices.ContainsFunc(r.db.Functions, func(f survey.Function) bool {
		return f.Schema == schema && (f.Language == "c" || f.Language == "internal")
	})
}

// distrustPath follows the calls that the search path has ruled out, and rules out no more.
func (r *reach) distrustPath() {
	skipped := r.skipped
	r.anyPath = true
	r.skipped = nil
	for _, c := range skipped {
		r.call(c.function.Schema, c.function.Name, c.in)
	}
}
