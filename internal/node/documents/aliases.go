package documents

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// alias is the name that one pattern has for a stored document. A document has several only if its
// table has several patterns, which [FindConflicts] reports.
type alias struct {
	decl   *declaration
	name   string
	params map[string]string
}

// sharersOf returns the other declarations that use the table of one.
func (s *Service) sharersOf(d *declaration) []*declaration {
	return slices.DeleteFunc(s.declarations(), func(o *declaration) bool {
		return o.pattern == d.pattern || !sameTable(s.cfg.Database.Engine(), o.Updates, d.Updates)
	})
}

// storesAlike reports whether two declarations tell the rows of their documents apart in one way.
func (d *declaration) storesAlike(o *declaration) bool {
	return d.Updates == o.Updates && maps.Equal(d.Columns, o.Columns)
}

// continues reports whether the members of an earlier declaration can go on under this one.
func (d *declaration) continues(earlier *declaration) bool {
	return d.rule.Equal(earlier.rule) && d.storesAlike(earlier)
}

// aliasesOf returns a name, and after it those that sharers have for the same rows. A placeholder
// outside the key has the value of the given name's, or else none.
func (s *Service) aliasesOf(ctx context.Context, own alias, sharers []*declaration) ([]alias, error) {
	all := []alias{own}
	if len(sharers) == 0 {
		return all, nil
	}
	l, err := s.layoutOf(ctx, own.decl)
	if err != nil {
		s.loadFailed(own.decl, own.name, err)
		return nil, err
	}
	stored := map[string]string{} // by the column of the updates table
	for i, column := range l.EntityKey() {
		stored[l.Reference[i]] = own.params[own.decl.placeholderOf(column)]
	}
	for _, d := range sharers {
		theirs, err := s.layoutOf(ctx, d)
		if err != nil {
			return nil, err
		}
		if !isSubset(theirs.Reference, l.Reference) {
			if isSubset(l.Reference, theirs.Reference) {
				// The name covers many documents of the other pattern, too many to ask about.
				return nil, wire.Errorf(wire.CodeTopicForbidden, "the table of this document has the documents of another pattern in it")
			}
			continue // Another foreign key leads to other rows.
		}
		params := map[string]string{}
		for _, name := range placeholdersOf(d.pattern) {
			if value, given := own.params[name]; given {
				params[name] = value
			}
		}
		for i, column := range theirs.EntityKey() {
			params[d.placeholderOf(column)] = stored[theirs.Reference[i]]
		}
		all = append(all, alias{d, fill(d.pattern, params), params})
	}
	return all, nil
}

func isSubset(part, whole []string) bool {
	return !slices.ContainsFunc(part, func(name string) bool { return !slices.Contains(whole, name) })
}

// redeclared returns the aliases under the present declarations, which have the same patterns.
func redeclared(aliases []alias, present []*declaration) []alias {
	next := slices.Clone(aliases)
	for i, a := range next {
		next[i].decl = present[slices.IndexFunc(present, func(d *declaration) bool { return d.pattern == a.decl.pattern })]
	}
	return next
}

// areWritable reports whether every pattern has a write condition.
func areWritable(aliases []alias) bool {
	return !slices.ContainsFunc(aliases, func(a alias) bool { return a.decl.Row.Write == "" })
}

// Explain is [rowguard.Guards.Explain] for a document. If the row guard of its own pattern allows
// the request and that of another pattern over its table does not, it explains the other.
func (s *Service) Explain(ctx context.Context, r rowguard.Request) (live.Explanation, error) {
	var own live.Explanation
	decl, params, declared := s.rules.Match(r.Name)
	if !declared {
		return own, s.rules.Undeclared()
	}
	aliases, err := s.aliasesOf(ctx, alias{decl, r.Name, params}, s.sharersOf(decl))
	if err != nil {
		return own, err
	}
	for i, a := range aliases {
		r.Rule = a.decl.rule
		r.Name = a.name
		var x live.Explanation
		text, err := s.Rows.Guards.Explain(ctx, r)
		if err == nil {
			err = json.Unmarshal(text, &x)
		}
		if i == 0 {
			own = x
		} else {
			shared := query.Step{Text: fmt.Sprintf("%s is the same document, so the row guard of %q applies too", a.name, a.decl.pattern)}
			x.Steps = slices.Insert(x.Steps, 0, shared)
		}
		if err != nil || x.Reason != live.Shown {
			return x, err
		}
	}
	return own, nil
}
