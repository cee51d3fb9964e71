package auth_test

import (
	"context"
	"crypto"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/auth"
)

const noKeys = `{"keys": []}`

func oneKey() string { return keySet(map[string]crypto.PublicKey{"a": edKey().Public()}) }

// runUntilCleanup runs a verifier in a synctest bubble, and returns after its first fetch.
func runUntilCleanup(t *testing.T, j *auth.JWT) {
	go func() { _ = j.Run(t.Context()) }()
	synctest.Wait()
}

func TestKeysAreFetchedSoonAfterAnOutage(t *testing.T) {
	for _, c := range []struct {
		name           string
		hadKeys        bool
		outage, within time.Duration
	}{
		{"at startup", false, 76 * time.Second, 5 * time.Second},
		{"long, at startup", false, time.Hour + time.Second, 5 * time.Second},
		{"with cached keys", true, time.Hour, time.Minute},
		{"after the cached keys expired", true, 25 * time.Hour, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := &endpoint{}
			e.fail()
			if c.hadKeys {
				e.serve(200, oneKey())
			}
			j := e.verifier(nil)
			runUntilCleanup(t, j)
			e.fail()
			time.Sleep(c.outage)
			if j.KeyStatus().Err == nil {
				t.Errorf("%s: no error during the outage", c.name)
			}
			e.serve(200, oneKey())
			time.Sleep(c.within)
			synctest.Wait()
			if status := j.KeyStatus(); !status.Usable || status.Err != nil {
				t.Errorf("%s: %v after the outage, the status is %+v", c.name, c.within, status)
			}
		})
	}
}

func TestRunRetriesAFetchThatFailedElsewhere(t *testing.T) {
	for name, fetch := range map[string]func(context.Context, *auth.JWT){
		"Load":           func(ctx context.Context, j *auth.JWT) { _ = j.Load(ctx) },
		"an unknown key": func(ctx context.Context, j *auth.JWT) { _, _ = j.Verify(ctx, edToken("new")) },
	} {
		synctest.Test(t, func(t *testing.T) {
			e := &endpoint{}
			e.serve(200, oneKey())
			j := e.verifier(nil)
			runUntilCleanup(t, j)
			time.Sleep(time.Minute)
			e.fail()
			fetch(t.Context(), j)
			if status := j.KeyStatus(); !status.Usable || status.Err == nil {
				t.Errorf("%s: after the failure, the status is %+v", name, status)
			}
			e.serve(200, oneKey())
			time.Sleep(6 * time.Second)
			if err := j.KeyStatus().Err; err != nil {
				t.Errorf("%s: 6 s later: %v", name, err)
			}
		})
	}
}

func TestEmptyKeySetOfAProviderIsAFailedFetch(t *testing.T) {
	t.Parallel()
	e := &endpoint{}
	e.serve(200, noKeys)
	j := e.verifier(nil)
	if err := j.Load(t.Context()); !errors.Is(err, auth.ErrNoKeys) || j.Loaded() {
		t.Errorf("Load = %v, Loaded = %v; want ErrNoKeys and false", err, j.Loaded())
	}
	for _, body := range []string{oneKey(), noKeys} {
		e.serve(200, body)
		_ = j.Load(t.Context())
		if _, err := j.Verify(t.Context(), edToken("a")); err != nil {
			t.Errorf("after %s: %v", body, err)
		}
	}
}

func TestEmptyKeyFileWithdrawsAllKeys(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "keys.json")
	j := must(auth.NewJWT(auth.JWTOptions{JWKSFile: path, AllowNoExpiry: true}))
	for _, body := range []string{oneKey(), noKeys} {
		if err := errors.Join(os.WriteFile(path, []byte(body), 0o600), j.Load(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := j.Verify(t.Context(), edToken("a")); err == nil {
		t.Error("a withdrawn key verifies")
	}
	if status := j.KeyStatus(); status.Usable || !errors.Is(status.Err, auth.ErrNoKeys) {
		t.Errorf("status = %+v, want ErrNoKeys", status)
	}
}

func TestWithdrawnKeysAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &endpoint{}
		e.serve(200, oneKey())
		var calls atomic.Int32
		j := e.verifier(func(o *auth.JWTOptions) { o.OnKeysWithdrawn = func() { calls.Add(1) } })
		runUntilCleanup(t, j)
		for _, step := range []struct {
			name, body string
			want       int32
		}{
			{"the same set", oneKey(), 0},
			{"an added key", keySet(map[string]crypto.PublicKey{"a": edKey().Public(), "b": &ecKey().PublicKey}), 0},
			{"a failure", "not JSON", 0},
			{"a removed key", oneKey(), 1},
			{"another key with the same ID", keySet(map[string]crypto.PublicKey{"a": &ecKey().PublicKey}), 2},
		} {
			e.serve(200, step.body)
			time.Sleep(16 * time.Minute)
			if got := calls.Load(); got != step.want {
				t.Errorf("after %s: %d calls, want %d", step.name, got, step.want)
			}
		}
	})
}
