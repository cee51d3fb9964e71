package rlsplan

import (
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// A result that PostgreSQL evaluates belongs to the claims that it was read with. If those always
// included exp and jti, each refresh of a token would read it again. So this file finds out which
// claims the policies can read, and the others are left out.
//
// The token comes from current_setting, and passes through casts, nullif, coalesce, variables and
// the results of functions. Wherever it ends in ->> with a constant, that one claim is read. Any
// other use may read all of them:
//
//	(SELECT auth.jwt()) ->> 'jti'    reads jti
//	auth.jwt() ->> name              reads all
//
// The claim role is followed in the same way. Compared with authenticated or anon, it asks for the
// database role, and gets that. Any other use gets the token's own value.

// TokenUse is what policies can read of a token beyond the attributes of its actor.
type TokenUse struct {
	// Claims are some of [claims.OfToken], in order.
	Claims []string
	// Role means that they read the claim role for more than a test of the database role.
	Role bool
}

// With returns what either use reads.
func (u TokenUse) With(other TokenUse) TokenUse {
	return TokenUse{Claims: slices.Compact(slices.Sorted(slices.Values(slices.Concat(u.Claims, other.Claims)))), Role: u.Role || other.Role}
}

// carried says what the value of an expression holds.
type carried uint8

const (
	nothing carried = iota
	wholeToken
	roleClaim
)

// tokenScan follows the token through some SQL.
type tokenScan struct {
	db      *survey.Database
	config  sqlrole.Config
	results map[*survey.Function]carried

	read         map[string]bool // the claims that are read by name
	readsAll     bool
	mentionsRole bool // a string has the word, so readsAll may be after that claim
	testsRole    bool // the database role is tested
}

// scanToken scans all that a reach has come to.
func scanToken(r *reach, config sqlrole.Config) *tokenScan {
	ts := &tokenScan{db: r.db, config: config, results: map[*survey.Function]carried{}, read: map[string]bool{}}
	for _, s := range r.texts {
		ts.scan(s)
	}
	if r.dynamic != "" {
		ts.readsAll = true
		ts.mentionsRole = true
	}
	return ts
}

func (ts *tokenScan) use() (u TokenUse) {
	for _, name := range claims.OfToken {
		if ts.readsAll || ts.read[name] {
			u.Claims = append(u.Claims, name)
		}
	}
	u.Role = ts.read["role"] || ts.readsAll && ts.mentionsRole
	return u
}

// tokenUse returns what the policies that a reach has followed can read of a token.
func (pl *planner) tokenUse(r *reach) TokenUse {
	if pl.operatorUse == nil {
		// No name leads to the function behind an operator or a cast, so each counts everywhere.
		hidden := newReach(pl.db)
		hidden.distrustPath() // The caller may have set any.
		for _, o := range pl.db.Operators {
			hidden.call(o.FunctionSchema, o.Function, scope{})
		}
		pl.operatorUse = new(scanToken(hidden, pl.set.Config).use())
	}
	return scanToken(r, pl.set.Config).use().With(*pl.operatorUse)
}

// result returns what a call of the functions with a name may return.
func (ts *tokenScan) result(schema, name string) carried {
	out := nothing
	for i := range ts.db.Functions {
		f := &ts.db.Functions[i]
		if f.Name != name || schema != "" && f.Schema != schema {
			continue
		}
		if _, known := ts.results[f]; !known {
			ts.results[f] = nothing // ends a recursion
			ts.results[f] = ts.scan(reached{text: lexSQL(f.Body), function: f})
		}
		out = ts.either(out, ts.results[f])
	}
	return out
}

// either merges two values that one expression may have.
func (ts *tokenScan) either(a, b carried) carried {
	if a != nothing && b != nothing && a != b {
		ts.read["role"] = true
		return wholeToken
	}
	return max(a, b)
}

// scan notes what a text reads, and returns what it returns as the body of a function.
func (ts *tokenScan) scan(in reached) carried {
	variables := map[string]bool{} // that hold the token
	for {
		known, returned := len(variables), nothing
		for i, t := range in.text {
			if t.Kind == sqltext.String && strings.Contains(t.Text, "role") && (in.function == nil || in.function.Schema != "auth") {
				ts.mentionsRole = true
			}
			if value, e := ts.source(in.text, i, variables); value != nothing {
				returned = ts.either(returned, ts.follow(in, value, e, variables))
			}
		}
		if len(variables) == known { // otherwise a loop may use a variable above its assignment
			return returned
		}
	}
}

// source returns what the call or the variable at a position carries, and its extent.
func (ts *tokenScan) source(s sqltext.Tokens, i int, variables map[string]bool) (carried, span) {
	name, e := nameAt(s, i), span{i, i}
	schema := ""
	if s.At(i - 1).Is(".") {
		schema, e.from = nameAt(s, i-2), i-2
	}
	switch {
	case name == "":
		return nothing, e
	case !s.At(i + 1).Is("("):
		if variables[name] && !isAssigned(s, i) {
			return wholeToken, e
		}
		return nothing, e
	}
	e.to = s.Closing(i + 1)
	if name != "current_setting" {
		return ts.result(schema, name), e
	}
	setting := settingName(s, i+2)
	if setting == "" {
		for _, source := range ts.config.Settings {
			ts.noteSource(source)
		}
		return nothing, e
	}
	source := ts.config.Source(setting)
	if source == sqlrole.AllClaims {
		return wholeToken, e
	}
	ts.noteSource(source)
	return nothing, e
}

// noteSource notes the claims in the value of a setting. A setting that is mapped to the claim role
// always has the token's.
func (ts *tokenScan) noteSource(source any) {
	switch source := source.(type) {
	case map[string]any:
		for field := range maps.Values(source) {
			ts.noteSource(field)
		}
	case string:
		if source == sqlrole.AllClaims {
			ts.readsAll = true
		} else if path, ok := sqlrole.SourcePath(source); ok && path[0] != "role" {
			ts.read[path[0]] = true
		}
	}
}

// follow notes how a text uses a value. It returns the value if the text returns it.
func (ts *tokenScan) follow(in reached, value carried, e span, variables map[string]bool) carried {
	s := in.text
	e = widen(s, e)
	switch {
	case in.function != nil && isReturned(s, e):
		return value
	case value == roleClaim:
		ts.testsRole = true
		if !isComparedWithAll(s, e, func(name string) bool { return decidesRole(ts.config, name) }) {
			ts.read["role"] = true
		}
		return nothing
	case s.At(e.to + 1).Is("is"), isComparedWithAll(s, e, func(text string) bool { return text == "" }):
		if !s.At(e.to+2).Is("distinct") && !s.At(e.to+3).Is("distinct") {
			return nothing
		}
	}
	key, end := memberAfter(s, e)
	switch variable := assignedTo(s, e); {
	case key == "role" && s.At(e.to+1).Is("->>"):
		return ts.follow(in, roleClaim, span{e.from, end}, variables)
	case key != "":
		ts.read[key] = true
	case variable != "" && in.function != nil && !in.function.Modes: // an OUT argument is a result
		variables[variable] = true
	default:
		ts.readsAll = true
	}
	return nothing
}

// decidesRole reports whether the claim role has a value only for actors with that database role.
// Supabase's three names are never passed on from a token.
func decidesRole(config sqlrole.Config, name string) bool {
	return name == sqlrole.DefaultRole || name == sqlrole.DefaultAnonymousRole || name == "service_role" || slices.Contains(config.AllowedRoles, name)
}
