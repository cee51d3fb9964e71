package server

import (
	"fmt"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
)

// setRequire replaces the issuer's condition on claims. An empty text removes it.
func (i *Issuer) setRequire(text string) error {
	if text == "" {
		i.require.Store(nil)
		return nil
	}
	condition, err := celrules.NewCondition(text)
	if err != nil {
		return config.Errorf("%s.require: %v", i.Key, err)
	}
	i.require.Store(condition)
	return nil
}

// checkRequire applies the current condition to an identity whose subject has no prefix yet.
func (i *Issuer) checkRequire(id auth.Identity) error {
	condition := i.require.Load()
	if condition == nil {
		return nil
	}
	if err := condition.Check(celrules.Actor{ID: i.prefix + id.Subject, Claims: id.Claims}); err != nil {
		return fmt.Errorf("%s.require %w", i.Key, err)
	}
	return nil
}

// reloadRequire applies the changed conditions of the issuers that keep their place and name.
func (s *Server) reloadRequire(next *config.Auth) {
	for i, now := range s.Loaded.Auth.Verifiers() {
		for _, v := range next.Verifiers() {
			if v.Key != now.Key || v.Issuer != now.Issuer || v.Require == now.Require {
				continue
			}
			if err := s.Issuers[i].setRequire(v.Require); err != nil {
				s.Log.Error("invalid condition; keeping the previous one", "error", err)
				continue
			}
			now.Require = v.Require
		}
	}
}
