package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// maxKeySet bounds the size of a key set, in bytes.
const maxKeySet = 1 << 20

// unavailableError is an ErrUnavailable of a key set. It is a type so that it survives the parser's
// wrapping.
type unavailableError struct{ cause error }

func (e *unavailableError) Error() string {
	return ErrUnavailable.Error() + ": key set: " + e.cause.Error()
}
func (e *unavailableError) Is(target error) bool { return target == ErrUnavailable }
func (e *unavailableError) Unwrap() error        { return e.cause }

// keySet is a JSON Web Key Set that is fetched when needed. The library for keys could fetch them
// too. But it starts a goroutine when it is made, reads without a bound, and does not tell a failed
// fetch from a missing key.
type keySet struct {
	// Set by newKeySet, then read-only.
	fetch                                   func(ctx context.Context) (io.ReadCloser, error)
	timeout, refresh, minRefresh, staleness time.Duration
	onError                                 func(error)
	onWithdrawn                             func()
	mayBeEmpty                              bool          // the set is a file, which its owner may empty on purpose
	failed                                  chan struct{} // tells run that a fetch failed; never closed

	mu      sync.Mutex    // guards below
	ended   chan struct{} // closed when the fetch in progress ends; nil without one
	keys    keyfunc.Keyfunc
	fetched time.Time // when keys was
	tried   time.Time // when the last fetch ended
	err     error     // of the last fetch
}

func newKeySet(o JWTOptions) (*keySet, error) {
	def := func(d, zero time.Duration) time.Duration {
		if d <= 0 {
			return zero
		}
		return d
	}
	k := &keySet{
		onError:    o.OnFetchError,
		timeout:    def(o.FetchTimeout, 5*time.Second),
		refresh:    def(o.RefreshInterval, 15*time.Minute),
		minRefresh: def(o.MinRefresh, 5*time.Second),
		staleness:  def(o.MaxStale, 24*time.Hour),
	}
	k.failed = make(chan struct{}, 1)
	k.onWithdrawn = o.OnKeysWithdrawn
	if k.onWithdrawn == nil {
		k.onWithdrawn = func() {}
	}
	if o.JWKSFile != "" {
		k.mayBeEmpty = true
		k.fetch = func(context.Context) (io.ReadCloser, error) { return os.Open(o.JWKSFile) }
		return k, nil
	}
	client := cmp.Or(o.Client, http.DefaultClient)
	switch {
	case o.Discover && !isHTTP(o.Issuer):
		return nil, errors.New("auth: discovery needs an issuer that is an http or https URL")
	case o.Discover:
		k.fetch = func(ctx context.Context) (io.ReadCloser, error) { return discover(ctx, client, o.Issuer) }
	case !isHTTP(o.JWKSURL):
		return nil, errors.New("auth: JWKSURL is not an http or https address")
	default:
		k.fetch = func(ctx context.Context) (io.ReadCloser, error) { return get(ctx, client, o.JWKSURL) }
	}
	return k, nil
}

// errNotAskedAgain is why an unknown key is not denied while no fetch is allowed.
var errNotAskedAgain = errors.New("unknown key, and the last fetch was just now")

// keyOf finds the key that a token names, or all keys if it names none. Only a set that was fetched
// since the call began denies a key: an older one may lack it.
func (k *keySet) keyOf(ctx context.Context, t *jwt.Token) (any, error) {
	began := time.Now()
	keys, err := k.current(ctx, k.refresh, false)
	if err != nil {
		return nil, err
	}
	key, err := keys.KeyfuncCtx(ctx)(t)
	if !errors.Is(err, jwkset.ErrKeyNotFound) {
		return key, err
	}
	// The key may be new: fetch the set again, unless that was just done.
	keys, ferr := k.current(ctx, k.minRefresh, true)
	if ferr != nil {
		return nil, ferr
	}
	if key, err = keys.KeyfuncCtx(ctx)(t); !errors.Is(err, jwkset.ErrKeyNotFound) {
		return key, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case !k.fetched.Before(began):
		return nil, err
	case k.err != nil:
		return nil, &unavailableError{k.err}
	}
	return nil, &unavailableError{errNotAskedAgain}
}

// current returns the key set. It fetches the set again if it is older than maxAge, unless the last
// attempt was just now. If the fetch fails, the old set serves until it is too old. If wait is
// false, the old set also serves while another caller fetches.
func (k *keySet) current(ctx context.Context, maxAge time.Duration, wait bool) (keyfunc.Keyfunc, error) {
	k.mu.Lock()
	if k.recentLocked(maxAge) {
		k.mu.Unlock()
		return k.last(ctx)
	}
	first := k.ended == nil
	ended := k.fetchLocked()
	k.mu.Unlock()
	if keys, err := k.last(ctx); err == nil && !wait && !first {
		return keys, nil
	}
	select {
	case <-ended:
	case <-ctx.Done():
	}
	return k.last(ctx)
}

// recentLocked reports whether no fetch is needed, or none is allowed yet.
func (k *keySet) recentLocked(maxAge time.Duration) bool {
	return k.keys != nil && time.Since(k.fetched) < maxAge || !k.tried.IsZero() && time.Since(k.tried) < k.minRefresh
}

// fetchLocked begins a fetch, unless one is in progress, and returns a channel that is closed when
// it ends. The fetch belongs to no caller: one that gives up does not end it.
func (k *keySet) fetchLocked() <-chan struct{} {
	if k.ended != nil {
		return k.ended
	}
	ended := make(chan struct{})
	k.ended = ended
	go func() { // ends after k.timeout at the latest
		keys, err := k.load(context.Background())
		k.mu.Lock()
		k.tried = time.Now()
		withdrawn := k.recordLocked(keys, err)
		k.ended = nil
		close(ended)
		k.mu.Unlock()
		if withdrawn {
			k.onWithdrawn()
		}
	}()
	return ended
}

// recordLocked stores the outcome of a fetch, and reports whether the set has lost a key.
func (k *keySet) recordLocked(keys keyfunc.Keyfunc, err error) (withdrawn bool) {
	k.err = err
	if err != nil {
		select {
		case k.failed <- struct{}{}:
		default:
		}
		return false
	}
	before, now := keysIn(k.keys), keysIn(keys)
	k.keys = keys
	k.fetched = time.Now()
	return slices.ContainsFunc(before, func(key jwkset.JWK) bool { return !Signer{key.Key()}.isIn(now) })
}

// last returns the result of the last fetches.
func (k *keySet) last(ctx context.Context) (keyfunc.Keyfunc, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.keys != nil && (k.err == nil || time.Since(k.fetched) < k.staleness):
		return k.keys, nil
	case k.err != nil:
		return nil, &unavailableError{k.err}
	case ctx.Err() != nil:
		return nil, &unavailableError{ctx.Err()}
	}
	return nil, &unavailableError{errors.New("not fetched yet")}
}

func (k *keySet) load(ctx context.Context) (keyfunc.Keyfunc, error) {
	ctx, cancel := context.WithTimeout(ctx, k.timeout)
	defer cancel()
	body, err := k.fetch(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	data, err := io.ReadAll(io.LimitReader(body, maxKeySet+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxKeySet {
		return nil, fmt.Errorf("more than %d bytes", maxKeySet)
	}
	keys, err := parseKeySet(ctx, data)
	if err == nil && !k.mayBeEmpty && len(keysIn(keys)) == 0 {
		return nil, ErrNoKeys
	}
	return keys, err
}

// parseKeySet reads the keys that this package can use. It ignores others, as RFC 7517 demands.
func parseKeySet(ctx context.Context, data []byte) (keyfunc.Keyfunc, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
		URI  string            `json:"jwks_uri"`
	}
	if err := json.Unmarshal(data, &set); err != nil {
		return nil, errors.New("not a JSON Web Key Set")
	}
	if set.Keys == nil && set.URI != "" {
		return nil, errors.New("this is a discovery document, not a JSON Web Key Set: use its jwks_uri, or set only the issuer")
	}
	if set.Keys == nil {
		set.Keys = certificateKeys(data)
	}
	if set.Keys == nil {
		return nil, errors.New("not a JSON Web Key Set: no keys member")
	}
	store := jwkset.NewMemoryStorage()
	usable := 0
	for _, raw := range set.Keys {
		var m jwkset.JWKMarshal
		if json.Unmarshal(raw, &m) != nil {
			continue
		}
		if m.USE != "" && m.USE != jwkset.UseSig || len(m.KEYOPS) > 0 && !slices.Contains(m.KEYOPS, jwkset.KeyOpsVerify) {
			continue // the key has another purpose
		}
		// The certificate adds nothing to the key, and providers encode thumbprints differently.
		m.X5C, m.X5T, m.X5TS256, m.X5U = nil, "", "", ""
		if m.KTY == jwkset.KtyOKP && (m.ALG == "Ed25519" || m.ALG == "") {
			m.ALG = jwkset.AlgEdDSA
		}
		// refuses shared secrets
		key, err := jwkset.NewJWKFromMarshal(m, jwkset.JWKMarshalOptions{}, jwkset.JWKValidateOptions{})
		if err != nil {
			continue
		}
		if _, err := methodsOf(key.Key()); err != nil {
			continue
		}
		if err := store.KeyWrite(ctx, key); err != nil {
			return nil, err
		}
		usable++
	}
	if usable == 0 && len(set.Keys) > 0 {
		return nil, errors.New("no usable key in the set")
	}
	return keyfunc.New(keyfunc.Options{Storage: store})
}

// maxRetryDelay bounds the time between failed fetches while cached keys still serve.
const maxRetryDelay = time.Minute

// run fetches the set at once and then whenever it becomes old. Failed fetches are retried with
// growing delays while there are usable keys. Without any, the delay stays at its minimum: an
// unready server gets no token that would cause a fetch.
func (k *keySet) run(ctx context.Context) {
	retry := backoff.Backoff{Initial: k.minRefresh, Max: min(k.refresh, max(k.minRefresh, maxRetryDelay))}
	failures := 0
	for ctx.Err() == nil {
		k.mu.Lock()
		ended := k.fetchLocked()
		k.mu.Unlock()
		select {
		case <-ended:
		case <-ctx.Done():
			return
		}
		select {
		case <-k.failed: // The status below includes this failure.
		default:
		}
		status := k.status()
		if status.Err == nil {
			failures = 0
			k.awaitRefresh(ctx)
			continue
		}
		if k.onError != nil {
			k.onError(status.Err)
		}
		failures++
		if status.Usable {
			backoff.Sleep(ctx, retry.Delay(failures))
		} else {
			backoff.Sleep(ctx, retry.Delay(1))
		}
	}
}

// awaitRefresh returns when the set is old, or shortly after another caller's fetch has failed.
func (k *keySet) awaitRefresh(ctx context.Context) {
	select {
	case <-time.After(k.refresh):
	case <-k.failed:
		backoff.Sleep(ctx, k.minRefresh)
	case <-ctx.Done():
	}
}
