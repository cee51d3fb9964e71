package server

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

// reload takes from another configuration what can change without harm, and logs which other keys
// need a restart. It also reads the certificate and the key set again. Changed declarations must
// pass the verdict. After an error, nothing has changed.
func (s *Server) reload(ctx context.Context, next config.Config, verdict Verdict) (err error) {
	now := &s.Loaded
	changed := config.Differing("", reflect.ValueOf(*now), reflect.ValueOf(next))
	var pair *keyPairState
	if s.pair != nil && next.TLS.Cert != "" {
		if pair, err = readKeyPair(next.TLS); err != nil {
			return err
		}
	}
	before := *now
	defer func() {
		if err != nil {
			_ = s.usePasswords(before) // They have been in use.
		}
	}()
	if err := s.usePasswords(next); err != nil { // Checking the declarations needs connections.
		return err
	}
	if err := s.redeclare(ctx, next, verdict); errors.Is(err, ErrUnreachable) {
		return wire.Busy(wire.CodeDatabaseUnavailable, err.Error())
	} else if err != nil {
		return err
	}
	s.reloadIssuers(ctx, &next.Auth)
	if pair != nil {
		s.pair.last.Store(pair)
		now.TLS = next.TLS
	}
	if s.apiKeys != nil {
		s.apiKeys.replace(next.Auth.APIKeys)
		for _, gone := range now.Auth.APIKeys {
			if s.apiKeys.has(gone.Name) { // kept or rotated
				continue
			}
			if _, err := s.Node.Disconnect(ctx, gone.Name); err != nil {
				s.Log.Error("clients with a removed API key may still be connected to other nodes", "key", gone.Name, "error", err)
			}
		}
		now.Auth.APIKeys = next.Auth.APIKeys
	}
	if s.backendKeys != nil {
		s.backendKeys.replace(next.BackendKeys)
		now.BackendKeys = next.BackendKeys
	}
	s.Node.DisconnectRevoked()
	_ = s.Level.UnmarshalText([]byte(next.Log.Level)) // checked by config.check
	now.Log.Level = next.Log.Level
	waiting := config.Differing("", reflect.ValueOf(*now), reflect.ValueOf(next))
	s.reportDigest(*now)
	s.configHealth.Set(reloadApplied)
	s.pending.Set(float64(len(waiting)))
	applied := slices.DeleteFunc(changed, func(key string) bool { return slices.Contains(waiting, key) })
	s.Node.ReportReload(node.ReloadResult{Applied: applied, Pending: waiting})
	s.Log.Info("configuration reloaded", "applied", applied)
	if len(waiting) > 0 {
		s.Log.Warn("these settings have changed and need a restart", "keys", waiting)
	}
	return nil
}

// reloadFailed reports a configuration that could not be read or applied.
func (s *Server) reloadFailed(err error) {
	s.configHealth.Set(reloadRejected)
	s.Node.ReportReload(node.ReloadResult{Err: err})
	if wire.AsError(err).Code == wire.CodeDatabaseUnavailable {
		s.Log.Error("database unavailable; keeping the previous configuration", "error", err)
		return
	}
	s.Log.Error("invalid configuration; keeping the previous one", "error", err)
}

// reloadRequests delivers the requests of the admin API. The receiver reloads, and sends the
// outcome on the request's channel, which has room for it.
func (s *Server) reloadRequests() <-chan chan<- error { return s.reloads }

// requestReload waits for a reload. One that has begun goes on if ctx ends.
func (s *Server) requestReload(ctx context.Context) error {
	outcome := make(chan error, 1)
	select {
	case s.reloads <- outcome:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
