package rls

import (
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// allClaims is the source of a setting that holds all claims.
const allClaims = "$claims"

// setting translates current_setting(). optional means that an unknown setting is NULL.
func (p *parser) setting(name value, optional bool) value {
	if name.kind != isString {
		fail("the name of a setting is computed")
	}
	for configured, source := range p.Settings {
		if strings.EqualFold(configured, name.text) {
			if source == sqlrole.Unset && !optional {
				fail("the setting %q is declared unset, and current_setting() raises an error without its second argument", name.text)
			}
			v := p.mapped(name.text, source)
			v.blank = v.kind == isClaim && (v.path[0] != "id" || p.roles != survey.SignedIn)
			return v
		}
	}
	if name.text == "request.jwt.claims" {
		return value{kind: isJSON, sql: name.text}
	}
	if path, ok := strings.CutPrefix(name.text, "request.jwt.claim."); ok {
		switch {
		case !p.Token:
			return claim(path)
		case optional: // Tidewire does not set it
			return null
		}
	}
	if name.text == "request.headers" {
		fail(headerAdvice)
	}
	fail("the setting %q is unknown; map it to a claim with --setting %[1]s=CLAIM", name.text)
	return value{}
}

const headerAdvice = "it reads a request header; map the header to a claim, as in --setting request.headers:x-org=org"

// mapped returns the value of a setting, or of a member of one that is a JSON object.
func (p *parser) mapped(name string, source any) value {
	if fields, ok := source.(map[string]any); ok {
		return value{kind: isJSON, sql: name, fields: fields}
	}
	spelled, _ := source.(string)
	if spelled == allClaims {
		return value{kind: isJSON, sql: name}
	}
	if spelled == sqlrole.Unset {
		return null
	}
	if text, ok := sqlrole.Constant(source); ok {
		return value{kind: isString, sql: sqltext.Literal(text), text: text, typ: "text"}
	}
	path, ok := sqlrole.SourcePath(spelled)
	if !ok {
		fail("%s is mapped to %q, which is not the path of a claim", name, spelled)
	}
	return p.claimText(path...)
}

// member translates -> and ->> on a setting that is a JSON object of claims.
func (p *parser) member(object value, operator, key string) value {
	source, found := object.fields[key]
	if !found {
		fail("%s has no member %q, only %s", object.sql, key, strings.Join(slices.Sorted(maps.Keys(object.fields)), ", "))
	}
	v := p.mapped(object.sql+" -> "+sqltext.Literal(key), source)
	if operator != map[kind]string{isClaim: "->>", isString: "->>", isConstant: "->>", isJSON: "->"}[v.kind] {
		fail("%s %s %s is not supported", object.sql, operator, sqltext.Literal(key))
	}
	return v
}
