// Package actorjson reads the JSON by which a backend or an operator names an actor.
//
// # Shapes
//
// The nested shape, {"id": "7", "claims": {"org": "x"}}, is what a backend returns from connect and
// gets in its handlers. It stands for a connected client with that id and those claims. An object
// has this shape if claims is an object or is absent, and it has no members but id and claims. The
// other results of connect, data and for, may stand beside claims, and are ignored.
//
// Any other object has the flat shape, {"id": "7", "org": "x"}, in which every member is a claim.
package actorjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// Parse returns the actor that a text of either shape describes. An empty text is anonymous.
func Parse(text []byte) (access.Actor, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return access.Actor{}, nil
	}
	members, err := auth.ParseClaims(text)
	if err != nil {
		return access.Actor{}, wire.Errorf(wire.CodeInputInvalid, `actor is not a JSON object such as {"id": "7", "claims": {}}`)
	}
	if isNested(members) {
		return nested(members)
	}
	actor := access.Actor{Claims: members}
	if id := members["id"]; id != nil {
		actor.ID = fmt.Sprint(id)
	}
	return actor, nil
}

// Attributes returns what $actor parameters are read from, for a text of either shape. All but the
// nested shape is returned as it is, for the query to check.
func Attributes(text json.RawMessage) (json.RawMessage, error) {
	members, err := auth.ParseClaims(text)
	if err != nil || !isNested(members) {
		return text, nil
	}
	actor, err := nested(members)
	if err != nil {
		return nil, err
	}
	return claims.WithToken(query.Attributes(actor.ID, actor.Claims), actor.Claims), nil
}

// New returns the actor with an id and claims. Unless it is anonymous, it has the claim sub, as the
// actors of tokens and sessions do.
func New(id string, claims map[string]any) access.Actor {
	actor := access.Actor{ID: id, Claims: map[string]any{}}
	if id != "" {
		actor.Claims["sub"] = id
	}
	maps.Copy(actor.Claims, claims)
	return actor
}

// Claims returns the claims in a decoded member claims, and whether it is an object. An empty array
// counts as one, because that is how PHP encodes an empty map.
func Claims(member any) (claims map[string]any, ok bool) {
	if list, isList := member.([]any); isList {
		return nil, len(list) == 0
	}
	claims, ok = member.(map[string]any)
	return claims, ok
}

func isNested(members map[string]any) bool {
	_, hasClaims := Claims(members["claims"])
	for name, value := range members {
		switch {
		case name == "id":
		case name == "claims" && (hasClaims || value == nil):
		case hasClaims && (name == "data" || name == "for"):
		default:
			return false
		}
	}
	return true
}

func nested(members map[string]any) (access.Actor, error) {
	var id string
	switch given := members["id"].(type) {
	case nil:
	case string, int64:
		id = fmt.Sprint(given)
	default:
		return access.Actor{}, wire.Errorf(wire.CodeInputInvalid, "the id of actor must be a string, an integer, or null for an anonymous one")
	}
	claims, _ := members["claims"].(map[string]any)
	return New(id, claims), nil
}
