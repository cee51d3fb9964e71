package auth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"iter"
	"time"
)

// APIKeys verifies tokens against a fixed set of keys.
type APIKeys struct {
	digests [][sha256.Size]byte
	ids     []Identity // of the digest at the same place
}

// NewAPIKeys returns a verifier for keys, by key. An empty key is never accepted. The map is
// copied.
func NewAPIKeys(keys map[string]Identity) *APIKeys {
	a := &APIKeys{}
	for key, id := range keys {
		if key != "" {
			a.digests = append(a.digests, sha256.Sum256([]byte(key)))
			a.ids = append(a.ids, id)
		}
	}
	return a
}

// Digests yields the SHA-256 digest of each key with its identity. A node derives secrets from the
// digests of its backend keys, so that it can read the tickets of other nodes.
func (a *APIKeys) Digests() iter.Seq2[[sha256.Size]byte, Identity] {
	return func(yield func([sha256.Size]byte, Identity) bool) {
		for i, digest := range a.digests {
			if !yield(digest, a.ids[i]) {
				return
			}
		}
	}
}

// Verify implements [Verifier]. It always compares the digest of the token with those of all keys.
// So its time reveals neither how much of a key was right nor which key matched.
func (a *APIKeys) Verify(_ context.Context, token string) (Identity, error) {
	digest := sha256.Sum256([]byte(token))
	match := -1
	for i := range a.digests {
		match = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(digest[:], a.digests[i][:]), i, match)
	}
	if match < 0 {
		return Identity{}, deny("unknown API key")
	}
	id := a.ids[match]
	if !id.ExpiresAt.IsZero() && !time.Now().Before(id.ExpiresAt) {
		return Identity{}, deny("expired")
	}
	return id, nil
}
