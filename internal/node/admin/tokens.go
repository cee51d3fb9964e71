package admin

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

const maxTokenBytes = 16 << 10

// TokenRejected records a failed authentication. remote is empty for a token that was sent on an
// open connection. The token is not kept.
func (a *API) TokenRejected(remote, token, reason string) {
	e := Event{
		Type: "authenticate", Code: wire.CodeSocketUnauthenticated, Unverified: true,
		Address: strings.TrimPrefix(access.Address(remote), "address "),
		Message: "The credential was rejected.",
		Rule:    activity.Clip(cmp.Or(strings.TrimPrefix(reason, auth.ErrDenied.Error()+": "), "denied by the application's authenticator")),
	}
	if remote == "" {
		e.Code = wire.CodeAuthRefreshRefused
	}
	e.Actor, e.Operands = describeJWT(token)
	a.rejectedTokens.add(e)
}

// describeJWT returns the subject of a JWT and the fields that verification reads, without checking
// them. It returns nothing for other tokens.
func describeJWT(token string) (subject string, operands []access.Operand) {
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 || len(token) > maxTokenBytes {
		return "", nil
	}
	var header, claims map[string]json.RawMessage
	for i, into := range []any{&header, &claims} {
		if raw, err := base64.RawURLEncoding.DecodeString(parts[i]); err != nil || json.Unmarshal(raw, into) != nil {
			return "", nil
		}
	}
	add := func(from map[string]json.RawMessage, names ...string) {
		for _, name := range names {
			if from[name] != nil {
				operands = append(operands, rejection.NewOperand("token."+name, from[name]))
			}
		}
	}
	add(header, "alg", "kid")
	add(claims, "iss", "aud", "nbf", "exp")
	if json.Unmarshal(claims["sub"], &subject) != nil {
		subject = string(claims["sub"]) // may be an integer
	}
	return subject, operands
}
