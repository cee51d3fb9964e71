package rlsplan

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// The translator knows auth.uid(), auth.email(), auth.role() and auth.jwt() by their names. A trial
// shows that one of them returns its claim for one actor. It does so for all actors only if its
// body has nothing that could depend on the actor, such as a table, a branch or another claim.

// claimOfFunction has the claim that each of these functions returns, or "" for the whole token.
var claimOfFunction = map[string]string{"uid": "sub", "email": "email", "role": "role", "jwt": ""}

var plainWords = strings.Fields("select begin atomic return end coalesce nullif cast as pg_catalog current_setting true " +
	"text varchar uuid json jsonb ( ) , ; . :: ->>")

// onlyReadsItsClaim reports whether the body of such a function has nothing but settings that hold
// its claim, and the casts and defaults around them.
func onlyReadsItsClaim(f *survey.Function, config sqlrole.Config) bool {
	setsMore := slices.ContainsFunc(f.Settings, func(s string) bool { return !strings.HasPrefix(s, "search_path=") })
	if setsMore || f.Language != "sql" && f.Language != "plpgsql" {
		return false
	}
	claim, s := claimOfFunction[f.Name], lexSQL(f.Body)
	for i, t := range s {
		var plain bool
		switch {
		case t.Kind == sqltext.String && s.At(i-2).Is("current_setting"):
			plain = holdsClaim(config.Source(t.Text), claim)
		case t.Kind == sqltext.String:
			plain = t.Text == "" || t.Text == claim && s.At(i-1).Is("->>") || t.Text == "{}" && claim == ""
		case s.At(i - 1).Is("as"): // the name of the result, or a type
			plain = !s.At(i + 1).Is("(")
		case nameAt(s, i) == "auth":
			plain = s.At(i+1).Is(".") && nameAt(s, i+2) == "jwt"
		case nameAt(s, i) == "jwt":
			plain = nameAt(s, i-2) == "auth"
		default:
			plain = t.IsAny(plainWords...)
		}
		if !plain {
			return false
		}
	}
	return true
}

// holdsClaim reports whether the source of a setting is a claim, all claims, or nothing at all.
func holdsClaim(source any, claim string) bool {
	spelled, _ := source.(string)
	path, _ := sqlrole.SourcePath(spelled)
	return source == nil || spelled == sqlrole.Unset || spelled == sqlrole.AllClaims || slices.Equal(path, []string{claim})
}
