package rowguard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

// Rule is the row guard of one pattern. It is immutable, and belongs to no node, so that a reload
// can move it. A nil *Rule stands for a pattern without one.
type Rule struct {
	access.RowGuard
	// Kind names what has the pattern, such as "channel".
	Kind         string
	Pattern      string
	Placeholders []string
	// Scope is the kind and the pattern without the names of its placeholders. It identifies the
	// pattern's data, also after a placeholder or the entity has been renamed.
	Scope string
	// Lifetime is how long the pattern's data lasts at most, or zero without a bound.
	Lifetime time.Duration
	// IsTransient means that the pattern keeps no data, as a channel without a history.
	IsTransient bool

	subject string                  // such as `channel "project.{id}"`
	pattern *access.Rules[struct{}] // has the one pattern
}

// NewRule checks all that needs no database. what names the kind of thing that has the pattern. It
// returns nil if guard is nil.
func NewRule(what, pattern string, guard *access.RowGuard) (*Rule, error) {
	if guard == nil {
		return nil, nil
	}
	r := &Rule{RowGuard: *guard, Kind: what, Pattern: pattern, subject: fmt.Sprintf("%s %q", what, pattern)}
	r.Key = maps.Clone(guard.Key)
	r.pattern = access.NewRules[struct{}](what, nil)
	if err := r.pattern.Declare(pattern, struct{}{}); err != nil {
		return nil, err
	}
	r.Scope = what + " " + pattern
	for _, part := range strings.Split(pattern, "{")[1:] {
		name, _, _ := strings.Cut(part, "}")
		r.Placeholders = append(r.Placeholders, name)
		r.Scope = strings.Replace(r.Scope, "{"+name+"}", "{}", 1)
	}
	if r.Entity == "" {
		return nil, r.invalid("entity is missing")
	}
	if r.Write != "" && strings.TrimSpace(r.Write) == "" {
		return nil, r.invalid(`write is empty: use "TRUE" to let all who see the row publish, or leave it out`)
	}
	if r.Every != 0 && r.Every < time.Second {
		return nil, r.invalid("every is %v, but must be at least 1s", r.Every)
	}
	for _, column := range slices.Sorted(maps.Keys(r.Key)) {
		if !slices.Contains(r.Placeholders, r.Key[column]) {
			return nil, r.invalid("key maps the column %q to {%s}, which is not in the pattern", column, r.Key[column])
		}
	}
	return r, nil
}

func (r *Rule) invalid(format string, args ...any) error {
	return wire.Errorf(wire.CodeConfigInvalid, "%s: row: %s", r.subject, fmt.Sprintf(format, args...))
}

// Equal reports whether two rules, which may be nil, decide alike.
func (r *Rule) Equal(o *Rule) bool {
	if r == nil || o == nil {
		return r == o
	}
	return r.subject == o.subject && r.Entity == o.Entity && r.Write == o.Write && r.NoBarrier == o.NoBarrier &&
		r.NeverReused == o.NeverReused && r.Every == o.Every && maps.Equal(r.Key, o.Key)
}

// HasBarrier reports whether the data of backends waits for revocations. r may be nil.
func (r *Rule) HasBarrier() bool { return r != nil && !r.NoBarrier }

// checkOf returns what the engine is asked for an action.
func (r *Rule) checkOf(action access.Action) rowcheck.Rule {
	if action == access.Publish {
		return rowcheck.Rule{Entity: r.Entity, Condition: r.Write, Every: r.Every}
	}
	return rowcheck.Rule{Entity: r.Entity, Every: r.Every}
}

// verify checks the rule against the entities and tables of an engine. An error that is no
// [*wire.Error] wraps [rowcheck.ErrClosed], or means that the database is unavailable.
func (r *Rule) verify(ctx context.Context, engine rowcheck.Engine) error {
	columns, err := engine.Compile(ctx, r.checkOf(access.Subscribe))
	if err == nil && r.Write != "" {
		_, err = engine.Compile(ctx, r.checkOf(access.Publish))
	}
	if errors.Is(err, rowcheck.ErrInvalid) {
		return r.invalid("%s", strings.TrimPrefix(err.Error(), rowcheck.ErrInvalid.Error()+": "))
	}
	if columns == nil {
		return err
	}
	for _, column := range slices.Sorted(maps.Keys(r.Key)) {
		if !slices.Contains(columns, column) {
			return r.invalid("key has the column %q, but the primary key of entity %q is (%s)", column, r.Entity, strings.Join(columns, ", "))
		}
	}
	for _, column := range columns {
		if r.placeholderOf(column) < 0 {
			return r.invalid("the key column %q has no placeholder: put {%s} in the pattern, or add key: {%s: PLACEHOLDER}", column, column, column)
		}
	}
	return err
}

// placeholderOf returns the place of a column's placeholder among those of the pattern, or -1.
func (r *Rule) placeholderOf(column string) int {
	name, mapped := r.Key[column]
	if !mapped {
		name = column
	}
	return slices.Index(r.Placeholders, name)
}

// key implements [rowcheck.Key] for one name that matches the pattern.
type key struct {
	rule   *Rule
	values []string // of the rule's placeholders
}

func (r *Rule) keyOf(name string) key {
	_, params, _ := r.pattern.Match(name)
	k := key{r, make([]string, len(r.Placeholders))}
	for i, placeholder := range r.Placeholders {
		k.values[i] = params[placeholder]
	}
	return k
}

// Matches reports whether a name fits the pattern.
func (r *Rule) Matches(name string) bool {
	_, _, matches := r.pattern.Match(name)
	return matches
}

// KeyOf returns the key of the row that a name stands for.
func (r *Rule) KeyOf(name string) rowcheck.Key {
	k := r.keyOf(name)
	return &k
}

func (k *key) Column(name string) (string, bool) {
	i := k.rule.placeholderOf(name)
	if i < 0 {
		return "", false
	}
	return k.values[i], true
}
