package app

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/units"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/actorjson"
)

// The types of questions other than those of guards.
const (
	typeConnect = "connect"
	typePublish = "publish"
	typeState   = "state"
)

const maxWelcomeBytes = 16 << 10

// question is an entry of a request's "ask".
type question struct {
	ID        string            `json:"id"`
	Type      string            `json:"type"`
	Channel   string            `json:"channel,omitempty"`
	Params    map[string]string `json:"params,omitempty"`
	Actor     *actor            `json:"actor,omitempty"`
	Input     json.RawMessage   `json:"input,omitempty"`
	Data      json.RawMessage   `json:"data,omitempty"`
	Key       string            `json:"key,omitempty"`
	MessageID string            `json:"messageId,omitempty"`
}

// questionAbout omits the claims that differ in every token, so that a cached answer survives a
// token refresh.
func questionAbout(kind string, a access.Access) question {
	claims := maps.Clone(a.Actor.Claims)
	for _, name := range []string{"exp", "iat", "nbf", "jti"} {
		delete(claims, name)
	}
	return question{Type: kind, Channel: a.Channel, Params: a.Params, Input: a.Input, Actor: &actor{a.Actor.ID, claims}}
}

// answer is an entry of a response's "answers". It is read-only once parsed.
type answer struct {
	Refuse  *string
	Message string
	Allow   []access.Action
	Actor   json.RawMessage
	For     string
	Data    json.RawMessage
	Key     *string
	Handled bool

	PresenceData json.RawMessage

	actor   access.Actor // whom it is about
	expires time.Time    // zero if it is not cached
	size    int
	logins  []uint64 // see [flight]; guarded by the cache's mu
}

func parseAnswer(q question, raw json.RawMessage) (_ *answer, err error) {
	a := &answer{size: len(raw) + entryOverhead}
	if err := json.Unmarshal(raw, a); err != nil {
		return nil, err
	}
	if a.For != "" {
		d, err := units.Duration(a.For)
		if err != nil {
			return nil, fmt.Errorf("for: %w", err)
		}
		a.expires = time.Now().Add(d)
	}
	if q.Actor != nil {
		a.actor.ID = q.Actor.ID
	}
	switch {
	case a.Refuse != nil && q.Type == typeConnect:
		a.expires = time.Time{} // a login may keep the cookie
	case a.Refuse != nil, q.Type == typeState, q.Type == typeSeed, q.Type == typePublish && a.Handled:
	case q.Type == typeConnect && len(a.Data) > maxWelcomeBytes:
		err = fmt.Errorf("data has more than %d bytes", maxWelcomeBytes)
	case q.Type == typeConnect:
		a.actor, err = parseActor(a.Actor)
	case a.Allow == nil:
		err = errors.New("the answer has neither allow nor refuse")
	}
	return a, err
}

func parseActor(raw json.RawMessage) (who access.Actor, err error) {
	fields, err := auth.ParseClaims(raw)
	switch id := fields["id"].(type) {
	case string, int64:
		who.ID = fmt.Sprint(id)
	}
	claims, ok := actorjson.Claims(fields["claims"])
	if err != nil || who.ID == "" || !ok && fields["claims"] != nil {
		return who, errors.New(`the answer needs refuse, or an actor such as {"id": "7", "claims": {}}`)
	}
	who.Claims = map[string]any{}
	maps.Copy(who.Claims, claims)
	who.Claims["sub"] = who.ID
	return who, nil
}

func (a *answer) refusal() *access.Refusal {
	return &access.Refusal{Reason: fmt.Sprintf("%.64s", *a.Refuse), Message: fmt.Sprintf("%.500s", a.Message)}
}

func (a *answer) permits(action access.Action) error {
	switch {
	case a.Refuse != nil:
		return a.refusal()
	case !slices.Contains(a.Allow, action):
		return access.ErrDenied
	}
	return nil
}
