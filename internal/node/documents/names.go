package documents

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/wire"
)

// This file relates the name of a document to the values that identify it in its table.

// segment is a part of a pattern between dots.
type segment struct {
	literal     string // all of the segment, or what precedes its placeholder or wildcard
	placeholder string // without the braces
	wildcard    bool
}

// segmentsOf splits a pattern. Package access decides whether it is valid.
func segmentsOf(pattern string) (all []segment) {
	for part := range strings.SplitSeq(pattern, ".") {
		literal, rest, _ := strings.Cut(part, "{")
		all = append(all, segment{
			literal: strings.TrimRight(literal, "*"), placeholder: strings.TrimSuffix(rest, "}"), wildcard: strings.HasSuffix(part, "*"),
		})
	}
	return all
}

func placeholdersOf(pattern string) (names []string) {
	for _, s := range segmentsOf(pattern) {
		if s.placeholder != "" {
			names = append(names, s.placeholder)
		}
	}
	return names
}

// fill returns a name that matches a pattern. An underscore stands where params has no value.
func fill(pattern string, params map[string]string) string {
	var parts []string
	for _, s := range segmentsOf(pattern) {
		part := s.literal
		if value, given := params[s.placeholder]; given {
			part += wire.EscapeParam(value)
		} else if s.wildcard || s.placeholder != "" {
			part += "_"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ".")
}

// placeholderOf returns the placeholder that has a column of the entity's primary key.
func (o Options) placeholderOf(keyColumn string) string {
	if name, mapped := o.Row.Key[keyColumn]; mapped {
		return name
	}
	return keyColumn
}

// MappedColumns returns the keys of Columns, in the order in which they identify a document.
func (o Options) MappedColumns() []string { return slices.Sorted(maps.Keys(o.Columns)) }

// paramsOf returns the values of the placeholders for the values of [Tables.Identity].
func (d *declaration) paramsOf(l *layout, identity []row.Value) map[string]string {
	params := map[string]string{}
	for i, column := range l.EntityKey() {
		params[d.placeholderOf(column)] = string(row.AppendText(nil, identity[i]))
	}
	for i, column := range l.Mapped {
		params[d.Columns[column]] = string(row.AppendText(nil, identity[len(l.Reference)+i]))
	}
	return params
}

// identityOf returns the values of [Tables.Identity] for a name that matches a declaration.
func (s *Service) identityOf(ctx context.Context, d *declaration, l *layout, name string) ([]row.Value, error) {
	values, err := s.cfg.Engine.KeyValues(ctx, d.Row.Entity, d.rule.KeyOf(name))
	if err != nil {
		return nil, err
	}
	parts := strings.Split(name, ".")
	for _, column := range l.Mapped {
		placeholder := d.Columns[column]
		i := slices.IndexFunc(d.segments, func(s segment) bool { return s.placeholder == placeholder })
		value, err := parsePart(l.Updates.Columns[l.Updates.Column(column)].Type, strings.TrimPrefix(parts[i], d.segments[i].literal))
		if err != nil {
			return nil, wire.Errorf(wire.CodeChannelInvalid, "{%s} in the name of the document %v", placeholder, err)
		}
		values = append(values, value)
	}
	return values, nil
}

// parsePart returns the value of a mapped column for a part of a name. It accepts one spelling of
// each value, because guards see the name, and another spelling would pass a guard that was written
// for the first.
func parsePart(typ row.Type, part string) (row.Value, error) {
	text := wire.UnescapeParam(part)
	value, err := row.ParseText(typ, text)
	if err != nil || !row.Valid(text) {
		return value, fmt.Errorf("is %.64q, which its column cannot store", part)
	}
	// PostgreSQL drops the spaces that exceed the length of a varchar, without an error.
	if strings.HasSuffix(text, " ") {
		return value, fmt.Errorf("is %.64q, which ends in a space", part)
	}
	if want := wire.EscapeParam(string(row.AppendText(nil, value))); want != part {
		return value, fmt.Errorf("is %.64q, and must be written %.64q", part, want)
	}
	return value, nil
}
