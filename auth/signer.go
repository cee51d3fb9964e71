package auth

import (
	"bytes"
	"context"
	"crypto"
	"slices"
	"strings"

	"github.com/MicahParks/jwkset"
	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"
)

// Signer identifies the secret or public key that verified a token.
type Signer struct{ key any }

// VerifySigner is [JWT.Verify], and also returns the token's signer for [JWT.Trusts].
func (j *JWT) VerifySigner(ctx context.Context, token string) (Identity, Signer, error) {
	var candidates any
	id, parsed, err := j.verify(token, func(t *jwt.Token) (_ any, err error) {
		candidates, err = j.keyOf(ctx, t)
		return candidates, err
	})
	if err != nil {
		return Identity{}, Signer{}, err
	}
	set, several := candidates.(jwt.VerificationKeySet)
	if !several {
		return id, Signer{candidates}, nil
	}
	// The parser does not tell which key matched. If no other does, it is the last one.
	signed, last := token[:strings.LastIndexByte(token, '.')], len(set.Keys)-1
	for _, key := range set.Keys[:last] {
		if parsed.Method.Verify(signed, parsed.Signature, key) == nil {
			return id, Signer{key}, nil
		}
	}
	return id, Signer{set.Keys[last]}, nil
}

// Trusts reports whether the verifier has the key of a signer, which may come from another
// verifier. It fetches nothing.
func (j *JWT) Trusts(s Signer) bool {
	if j.keys != nil {
		return j.keys.has(s)
	}
	if set, several := j.key.(jwt.VerificationKeySet); several {
		return slices.ContainsFunc(set.Keys, func(key jwt.VerificationKey) bool { return s.is(key) })
	}
	return s.is(j.key)
}

func (s Signer) is(key any) bool {
	switch own := s.key.(type) {
	case []byte:
		secret, ok := key.([]byte)
		return ok && bytes.Equal(own, secret)
	case interface{ Equal(crypto.PublicKey) bool }:
		return own.Equal(key)
	}
	return false
}

// has looks in the last set that was fetched.
func (k *keySet) has(s Signer) bool {
	k.mu.Lock()
	keys := k.keys
	k.mu.Unlock()
	return s.isIn(keysIn(keys))
}

func (s Signer) isIn(keys []jwkset.JWK) bool {
	return slices.ContainsFunc(keys, func(key jwkset.JWK) bool { return s.is(key.Key()) })
}

// keysIn lists the keys of a set, which may be nil.
func keysIn(set keyfunc.Keyfunc) []jwkset.JWK {
	if set == nil {
		return nil
	}
	all, _ := set.Storage().KeyReadAll(context.Background()) // in memory
	return all
}
