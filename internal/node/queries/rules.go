package queries

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// rules are a query's guard, and the claims that its row-level rules read.
type rules struct {
	guard        access.Declared
	policyClaims []string      // nil means any
	paths        [][]string    // in SQL
	warned       []atomic.Bool // for each of paths

	guardReadsInputs bool
}

func (qs *Queries) newRules(q Query) *rules {
	entity, _ := qs.engine.Entity(q.Entity)
	r := &rules{guard: access.Declared{Guard: q.Guard}, policyClaims: q.PolicyClaims}
	r.guardReadsInputs = (&exposure.Query{GuardInputs: q.GuardInputs}).GuardReadsInputs()
	if q.Policy == nil && entity.Policy == nil {
		r.policyClaims = []string{}
	}
	r.paths = claims.FindPaths(entity.Visible + " " + q.Visible + " " + q.Where + " " + q.SQL)
	r.warned = make([]atomic.Bool, len(r.paths))
	return r
}

func (qs *Queries) rulesOf(name string) *rules {
	qs.mu.RLock()
	defer qs.mu.RUnlock()
	return qs.guards[name]
}

// lacks reports whether a claim that is not optional is missing or null. Rules cannot tell the two
// apart.
func (qs *Queries) lacks(actor access.Actor, path []string) bool {
	value, _ := claims.Lookup(actor.Claims, path)
	return value == nil && !claims.Optional(qs.OptionalClaims).Covers(path)
}

// warnMissing explains an unexpectedly empty result, once for each query and claim.
func (qs *Queries) warnMissing(name string, r *rules, actor access.Actor) {
	for i, path := range r.paths {
		if qs.lacks(actor, path) && actor.ID != "" && !r.warned[i].Swap(true) {
			qs.Logger.Warn("an actor lacks a claim that a query reads; it counts as NULL", "query", name, "claim", claims.FormatPath(path), "actor", actor.ID)
		}
	}
}

// outdated reports whether a claim that the query reads has changed since the entry was acquired.
func (s *subscription) outdated(e *live.Entry) bool {
	now := attributes(s.client.Actor())
	switch {
	case bytes.Equal(now, s.actor):
		return false
	case !claims.SameToken(now, s.actor, e.TokenClaims()):
		return true
	case bytes.Equal(claims.WithoutToken(now), claims.WithoutToken(s.actor)):
		return false
	}
	names := s.rules.policyClaims
	var before, after map[string]json.RawMessage
	if names == nil || e.Query().Role != "" || json.Unmarshal(s.actor, &before) != nil || json.Unmarshal(now, &after) != nil ||
		slices.ContainsFunc(names, func(name string) bool { return !bytes.Equal(before[name], after[name]) }) {
		return true
	}
	if len(e.Query().RowSecurity) > 0 && !e.SameStanding(s.actor, now) {
		return true
	}
	_, input, err := e.Query().Window(s.input)
	was, errWas := e.Query().Input(input, s.actor)
	is, errIs := e.Query().Input(input, now)
	return err != nil || errWas != nil || errIs != nil || was.Text != is.Text
}
