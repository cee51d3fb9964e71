package auth

import (
	"errors"
	"time"
)

// ErrNoKeys means that a key set is well formed but empty. From a URL, such a set counts as a
// failed fetch, so the previous keys stay. In a file, it withdraws all keys.
var ErrNoKeys = errors.New("the key set is empty")

// KeyStatus describes the keys of a [JWT], for monitoring.
type KeyStatus struct {
	// Usable reports whether there is a key to verify tokens with.
	Usable bool
	// Fetched is when the key set was last read. It is zero before that, and for a secret or a
	// public key.
	Fetched time.Time
	// Err is why the last fetch gave no keys, or nil. It may quote the URL of the key set.
	Err error
}

// KeyStatus returns the state of the verifier's keys. It fetches nothing.
func (j *JWT) KeyStatus() KeyStatus {
	if j.keys == nil {
		return KeyStatus{Usable: true}
	}
	return j.keys.status()
}

func (k *keySet) status() KeyStatus {
	k.mu.Lock()
	defer k.mu.Unlock()
	status := KeyStatus{Fetched: k.fetched, Err: k.err}
	hasKeys := len(keysIn(k.keys)) > 0
	status.Usable = hasKeys && (k.err == nil || time.Since(k.fetched) < k.staleness)
	if k.keys != nil && !hasKeys && k.err == nil {
		status.Err = ErrNoKeys
	}
	return status
}
