package access

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/wire"
)

// Rules are declarations by pattern, in order: the first that matches a name counts.
//
// A pattern is segments joined by dots. {name} or * stands for a segment, or for the rest of one
// ("process:{id}"), and a last ** for one or more segments.
type Rules[T any] struct {
	what   string
	logger *slog.Logger

	mu    sync.RWMutex // guards rules
	rules []rule[T]
}

type rule[T any] struct {
	pattern  string
	segments []segment
	value    T
}

// segment is one part of a pattern: a literal, or a literal beginning and then anything, which may
// have a name.
type segment struct {
	literal string
	open    bool   // more may follow
	name    string // of what follows
	rest    bool   // **
}

// NewRules returns empty rules. what names the declared thing in errors, such as "channel".
func NewRules[T any](what string, logger *slog.Logger) *Rules[T] {
	return &Rules[T]{what: what, logger: logger}
}

// Declare adds a declaration. It warns of one that never counts.
func (rs *Rules[T]) Declare(pattern string, value T) error {
	segments, err := parsePattern(rs.what, pattern)
	if err != nil {
		return &wire.Error{Code: wire.CodeConfigInvalid, Message: err.Error()}
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.rules {
		if r.pattern == pattern {
			return wire.Errorf(wire.CodeConfigInvalid, "%s %q is declared twice", rs.what, pattern)
		}
		if covers(r.segments, segments) {
			rs.logger.Warn("a declaration of a "+rs.what+" is never used: an earlier one matches all that it matches", "pattern", pattern, "earlier", r.pattern)
		}
	}
	rs.rules = append(rs.rules, rule[T]{pattern, segments, value})
	return nil
}

// Replace takes the declarations of rules that no longer change.
func (rs *Rules[T]) Replace(from *Rules[T]) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.rules = from.rules
}

// Match returns what was declared for a name, with the parts of the name at the {names} of the
// pattern as they were before [wire.EscapeParam].
func (rs *Rules[T]) Match(name string) (value T, params map[string]string, ok bool) {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	for _, r := range rs.rules {
		if params, ok := match(r.segments, name); ok {
			return r.value, params, true
		}
	}
	return value, nil, false
}

// Undeclared is the error for a name that no declaration matches.
func (rs *Rules[T]) Undeclared() error {
	return wire.Errorf(wire.CodeTopicForbidden, "no declaration allows this %s", rs.what)
}

func parsePattern(what, pattern string) ([]segment, error) {
	parts := strings.Split(pattern, ".")
	segments := make([]segment, len(parts))
	names := map[string]bool{}
	for i, part := range parts {
		if part == "**" {
			if i != len(parts)-1 {
				return nil, fmt.Errorf("%s pattern %q: ** must be last", what, pattern)
			}
			segments[i] = segment{rest: true}
			continue
		}
		s := segment{literal: part}
		if literal, ok := strings.CutSuffix(part, "*"); ok {
			s = segment{literal: literal, open: true}
		} else if literal, name, ok := strings.Cut(part, "{"); ok {
			name, closed := strings.CutSuffix(name, "}")
			if !closed || !wire.ValidChannel(name) || names[name] {
				return nil, fmt.Errorf("%s pattern %q: bad or repeated parameter in %q", what, pattern, part)
			}
			names[name] = true
			s = segment{literal: literal, open: true, name: name}
		}
		if s.literal == "" && !s.open || s.literal != "" && !wire.ValidChannel(s.literal) {
			return nil, fmt.Errorf("%s pattern %q: bad segment %q", what, pattern, part)
		}
		segments[i] = s
	}
	return segments, nil
}

// covers reports whether a matches every name that b matches.
func covers(a, b []segment) bool {
	for i, s := range a {
		switch {
		case i == len(b):
			return false
		case s.rest:
			return true
		case b[i].rest, !s.covers(b[i]):
			return false
		}
	}
	return len(a) == len(b)
}

func (s segment) covers(o segment) bool {
	if !s.open {
		return !o.open && s.literal == o.literal
	}
	return strings.HasPrefix(o.literal, s.literal) && (o.open || len(o.literal) > len(s.literal))
}

func match(segments []segment, name string) (map[string]string, bool) {
	var params map[string]string
	rest, more := name, true
	for _, s := range segments {
		if !more {
			return nil, false
		}
		if s.rest {
			return params, true
		}
		var part string
		part, rest, more = strings.Cut(rest, ".")
		value, ok := strings.CutPrefix(part, s.literal)
		if !ok || s.open == (value == "") {
			return nil, false
		}
		if s.name != "" {
			if params == nil {
				params = map[string]string{}
			}
			params[s.name] = wire.UnescapeParam(value)
		}
	}
	return params, !more
}
