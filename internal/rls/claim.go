package rls

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// claim returns a claim as an attribute of the actor, with its JSON type.
func claim(path ...string) value {
	if slices.Contains(claims.OfToken, path[0]) || slices.Contains(path, "") || path[0] == "sub" && len(path) > 1 {
		fail("the claim %q is not available to rules", strings.Join(path, "."))
	}
	if path[0] == "sub" {
		path = []string{"id"}
	}
	return value{kind: isClaim, sql: "$actor." + claims.FormatPath(path), path: path, typ: "text"}
}

// claimText returns a claim as ->> and settings give it.
func (p *parser) claimText(path ...string) value {
	if !p.Token || path[0] == "sub" || slices.Contains(path, "") {
		return claim(path...)
	}
	v := value{kind: isClaim, path: path, typ: "text", textual: true}
	v.sql = "$actor." + claims.FormatPath(append(slices.Clip(path), claims.AsText))
	if slices.Contains(claims.OfToken, path[0]) {
		v.path = append([]string{claims.TokenMember}, path...) // the path id alone is the actor's
	}
	return v
}

// castClaim casts the text of a claim to a number, a UUID or a boolean.
func (p *parser) castClaim(v value, typ string) value {
	p.casts = append(p.casts, Cast{v.path, typ})
	switch {
	case !v.textual:
	case !v.parameter && v.path[0] != claims.TokenMember:
		v.sql = claim(v.path...).sql
	case typ == "boolean": // rules read a string as a number or a UUID, but not as a boolean
		fail("the cast of %s to boolean is not supported", v.sql)
	}
	v.textual = false
	return v
}

// Cast is a cast of a claim that a translation has left out. PostgreSQL raises an error for a value
// that is not of the type, or converts it, so the translation holds only for values that fit.
type Cast struct {
	Path []string // in the attributes of an actor
	Type string
}

// uuidAsText is the type of a claim that is cast to uuid and back, which makes it lower case.
const uuidAsText = "uuid::text"

var (
	plainUUID   = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	integerBits = map[string]int{"smallint": 16, "integer": 32, "bigint": 64}
)

// Fits reports whether the cast leaves a value as it is. A missing value fits. Numbers are of the
// type json.Number.
func (c Cast) Fits(value any) bool {
	var text string
	switch value := value.(type) {
	case nil:
		return true
	case bool:
		return c.Type == "boolean"
	case string:
		text = value
	case interface{ String() string }:
		text = value.String()
	}
	switch c.Type {
	case "boolean":
		return false
	case "uuid":
		return plainUUID.MatchString(strings.ToLower(text))
	case uuidAsText:
		return plainUUID.MatchString(text)
	case "numeric":
		return number.MatchString(text)
	}
	_, err := strconv.ParseInt(text, 10, integerBits[c.Type])
	return err == nil
}

// addCasts appends those casts that a list lacks.
func addCasts(list, more []Cast) []Cast {
	for _, c := range more {
		if !slices.ContainsFunc(list, func(known Cast) bool { return known.Type == c.Type && slices.Equal(known.Path, c.Path) }) {
			list = append(list, c)
		}
	}
	return list
}

// userID translates auth.uid(). Applications whose ids are no UUIDs make it return text.
func (p *parser) userID() value {
	for _, f := range p.db.Functions {
		if f.Schema == "auth" && f.Name == "uid" && len(f.Args) == 0 {
			return p.cast(claim("sub"), canonicalType(f.Returns))
		}
	}
	return p.cast(claim("sub"), "uuid")
}

// userRole translates auth.role().
func (p *parser) userRole() value {
	if p.Role != "" {
		return value{kind: isString, sql: sqltext.Literal(p.Role), text: p.Role, typ: "text"}
	}
	return value{kind: isRole, sql: "auth.role()", typ: "text", decides: p.DecidesRole}
}
