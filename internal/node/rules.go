package node

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/reach"
	"github.com/tidewire/tidewire/wire"
)

// ruleCheck is a check of package reach for one declaration.
type ruleCheck func(reach.Scope) error

// awaitedEntities has the checks that have met an entity before its declaration. That declaration
// repeats them, so the order in which a program declares things opens no table.
type awaitedEntities struct {
	mu     sync.Mutex // guards below
	checks map[string][]ruleCheck
}

// requireRules returns an error if a declaration would let clients reach rows without a rule.
func (n *Node) requireRules(check ruleCheck) error { return n.requireRulesWith(Entity{}, check) }

// requireRulesOf repeats the checks that have waited for an entity, which is about to be declared.
func (n *Node) requireRulesOf(e Entity) error {
	n.awaited.mu.Lock()
	checks := n.awaited.checks[e.Name]
	n.awaited.mu.Unlock()
	for _, check := range checks {
		if err := n.requireRulesWith(e, check); err != nil {
			return err
		}
	}
	return nil
}

// requireRulesWith makes a check as if one more entity were declared.
func (n *Node) requireRulesWith(next Entity, check ruleCheck) error {
	if n.queries == nil {
		return nil
	}
	find := func(name string) (Entity, bool) {
		if e, declared := n.queries.EntityOf(name); declared || name == "" {
			return e, declared
		}
		if name == next.Name {
			return next, true
		}
		n.awaited.add(name, check)
		return Entity{}, false
	}
	catalog := n.queries.Catalog(context.Background())
	if err := check(reach.Scope{Entity: find, Rules: catalog.Rules, Sets: catalog.Sets}); err != nil {
		return &wire.Error{Code: wire.CodeConfigInvalid, Message: err.Error()}
	}
	return nil
}

func (a *awaitedEntities) add(entity string, check ruleCheck) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.checks == nil {
		a.checks = map[string][]ruleCheck{}
	}
	a.checks[entity] = append(a.checks[entity], check)
}

// requireRowRules checks the row guard of a pattern, which may be nil.
func (n *Node) requireRowRules(pattern string, guard Guard, row *RowGuard) error {
	if row == nil {
		return nil
	}
	return n.requireRules(func(s reach.Scope) error { return s.RowGuard(pattern, row.Entity, row.Write, audienceOf(guard)) })
}

// audienceOf takes a program's own function for a guard that selects its users.
func audienceOf(guard Guard) reach.Audience {
	switch {
	case isOneOf(guard, nil, access.Closed):
		return reach.Nobody
	case isOneOf(guard, Public, access.Public):
		return reach.Everybody
	case isBuiltInGuard(guard):
		return reach.SignedIn
	}
	return reach.Chosen
}
