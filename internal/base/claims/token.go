package claims

import (
	"bytes"
	"encoding/json"
	"slices"
)

// The attributes of an actor leave out the claims that change with each token, and their id is the
// actor's. PostgreSQL's policies may read the token's own values, so these travel in one further
// member, which Tidewire's own rules ignore:
//
//	{"id":"ann","org":7,"tidewire.token":{"exp":1800000000,"id":"u-1","jti":"a1"}}

// TokenMember is the name of that member.
const TokenMember = "tidewire.token"

// OfToken lists the claims that it holds, in order.
var OfToken = []string{"exp", "iat", "id", "jti", "nbf"}

// WithToken adds [TokenMember] to attributes that were made from some claims.
func WithToken(attributes json.RawMessage, claims map[string]any) json.RawMessage {
	own := map[string]any{}
	for _, name := range OfToken {
		if value, found := claims[name]; found {
			own[name] = value
		}
	}
	raw, err := json.Marshal(own)
	if len(own) == 0 || err != nil || len(attributes) <= len("{}") {
		return attributes
	}
	return slices.Concat(attributes[:len(attributes)-1], []byte(`,"`+TokenMember+`":`), raw, []byte("}"))
}

// WithoutToken returns attributes without [TokenMember].
func WithoutToken(attributes json.RawMessage) json.RawMessage {
	var all map[string]json.RawMessage
	if !bytes.Contains(attributes, []byte(TokenMember)) || json.Unmarshal(attributes, &all) != nil {
		return attributes
	}
	delete(all, TokenMember)
	raw, _ := json.Marshal(all) // it was decoded from JSON
	return raw
}

// FromToken returns the token's own value of a top-level claim, or nil. A backend may give
// attributes without [TokenMember], in which each claim but id stands for itself.
func FromToken(attributes map[string]json.RawMessage, name string) json.RawMessage {
	if !slices.Contains(OfToken, name) {
		return attributes[name]
	}
	var own map[string]json.RawMessage
	if json.Unmarshal(attributes[TokenMember], &own) != nil && name != "id" {
		return attributes[name]
	}
	return own[name]
}

// AsText ends the path of a parameter that is read as PostgreSQL's ->> reads a token, as in
// $actor.org."::text". Translated policies have such parameters.
const AsText = "::text"

// Text converts a JSON number or boolean to the string that ->> makes of it. The text of an object,
// of an array and of a number with an exponent depends on whether the token is json or jsonb, so
// those become or remain values that equal no string.
func Text(value json.RawMessage) json.RawMessage {
	text := string(value)
	switch {
	case text == "" || text == "null" || bytes.ContainsAny(value[:1], `"[{`):
		return value
	case text != "true" && text != "false" && bytes.ContainsAny(value, "eE"):
		return json.RawMessage("[" + text + "]")
	}
	return json.RawMessage(`"` + text + `"`)
}

// SameToken reports whether two actors have the same values of some of the token's own claims.
func SameToken(a, b json.RawMessage, names []string) bool {
	if len(names) == 0 {
		return true
	}
	var x, y map[string]json.RawMessage
	if json.Unmarshal(a, &x) != nil || json.Unmarshal(b, &y) != nil {
		return false
	}
	return !slices.ContainsFunc(names, func(name string) bool { return !bytes.Equal(FromToken(x, name), FromToken(y, name)) })
}
