package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query"
)

// statement is a statement of SQL whose parameters have numbers.
type statement struct {
	outline   *outline
	sql       string
	params    []string // by number, beginning with 1
	returning bool     // it has the keyword RETURNING, and clients get its rows
	// added are the columns at the end of its result that only the server reads.
	added []sqltx.Column
}

// parse numbers the parameters of a statement, and leaves the rest as it is written.
func parse(text string, engine row.Engine) (statement, error) {
	var s statement
	if strings.TrimSpace(text) == "" {
		return s, errors.New("a statement is empty")
	}
	tokens, err := sqltext.Lex(text, sqltext.DialectOf(engine))
	if invalid, ok := errors.AsType[*sqltext.Error](err); ok {
		if strings.HasPrefix(text[invalid.Pos:], "$"+actorPrefix) {
			return s, invalid
		}
		return s, errors.New("the statement has a quote or a comment that does not end")
	}
	var out strings.Builder
	copied := 0
	for _, t := range tokens {
		switch {
		case t.Kind == sqltext.Param:
			if !strings.HasPrefix(t.Text, actorPrefix) && !isName(t.Text) && !timeformat.IsNow(t.Text) && !isNew(t.Text) {
				return s, fmt.Errorf("%.32q is not a parameter: want $name, $actor.name, $new.uuid or $new.uuid7", text[t.Pos:])
			}
			out.WriteString(text[copied:t.Pos])
			out.WriteString(s.bind(t.Text, engine))
			copied = t.End()
		case slices.ContainsFunc(sqldialect.Of(engine).OwnParams, t.Is) && !t.Is("#"): // Released mutations may have a #.
			return s, fmt.Errorf("%.32q is not a parameter: want $name or $actor.name", text[t.Pos:])
		case t.Kind == sqltext.String:
			if err := sqldialect.Of(engine).CheckText(t.Text); err != nil {
				return s, err
			}
		case t.Is("returning"):
			s.returning = true
		}
	}
	s.outline = outlineOf(text, sqltext.DialectOf(engine))
	s.sql = out.String() + text[copied:]
	return s, nil
}

// bind returns the placeholder of a parameter. All mentions of a name share one number.
func (s *statement) bind(name string, engine row.Engine) string {
	if !slices.Contains(s.params, name) {
		s.params = append(s.params, name)
	}
	sql := sqldialect.Of(engine).Placeholder(slices.Index(s.params, name) + 1)
	if name == now { // also for a column without a zone
		sql += sqldialect.Of(engine).Cast("timestamptz")
	}
	return sql
}

// Repeat says whether the database may roll the write back at a lock, and run it again.
func (w *Write) Repeat() lanes.Repeat {
	if w.dialect().CommitsInSQL && slices.ContainsFunc(w.sql, mayCommit) {
		return lanes.Irreversible
	}
	return lanes.InPlace
}

// mayCommit is false only for a statement whose very first word reads or changes rows. Its
// functions and triggers cannot commit. A comment before that word could be one that the server
// executes.
func mayCommit(s statement) bool {
	words := strings.Fields(strings.ToLower(s.sql))
	return !slices.Contains([]string{"select", "insert", "update", "delete", "replace"}, words[0])
}

// runSQL runs the statements of the write, and returns their RETURNING rows.
func (w *Write) runSQL(ctx context.Context, tx Tx, in input) ([]json.RawMessage, error) {
	var names []string
	for _, s := range w.sql {
		names = append(names, s.params...)
	}
	if err := in.known(slices.DeleteFunc(names, func(name string) bool { return !isInput(name) })); err != nil {
		return nil, invalid(w.name, err)
	}
	if w.def.RowSecurity {
		if err := w.switchRole(ctx, tx, in); err != nil {
			return nil, err
		}
	}
	in.ids = map[string]json.RawMessage{}
	var out returned
	for n := range w.sql {
		s, err := w.statementFor(ctx, tx, n)
		if err != nil {
			return nil, err
		}
		signature, err := w.signature(ctx, tx, n, s)
		if errors.Is(outdated(err), query.ErrDefinition) && s.added != nil {
			audienceOf(ctx).doubtKeys()
		}
		if err != nil {
			return nil, outdated(err)
		}
		args, err := in.args(s.params, signature.Params, w.db.Engine())
		if err != nil {
			return nil, invalid(w.name, err)
		}
		bound, err := w.withStoredTimes(ctx, tx, s, args, in.declared.Rules)
		if err != nil {
			return nil, err
		}
		if s.returning && len(signature.Columns) > 0 {
			result := &statementResult{s, n, signature.Columns, &in}
			read := feed.Select{SQL: bound.SQL, Args: bound.Args}
			err = w.collect(ctx, tx.(sqltx.Querier), read, result, &out)
		} else {
			_, err = tx.Run(ctx, bound.SQL, bound.Args)
		}
		if !w.dialect().TypedParams { // PostgreSQL has just accepted the statement itself
			err = outdated(err)
		}
		if err != nil {
			return nil, err
		}
	}
	return out.rows, nil
}

func (in *input) args(names []string, types []row.Type, engine row.Engine) ([]any, error) {
	args := make([]any, len(names))
	for i, name := range names {
		var t row.Type
		if i < len(types) {
			t = types[i]
		}
		if at, isInstant := in.instant(name); isInstant && sqldialect.Of(engine).WallTimes {
			args[i] = at.UTC()
			continue
		}
		raw, err := in.value(name)
		if err == nil {
			args[i], err = argOf(raw, engine, t)
		}
		if text, ok := args[i].(string); ok && err == nil {
			err = checkText(t, text)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return args, nil
}

// instant returns the value of a parameter that is $now, or an input of the type timestamptz.
func (in *input) instant(name string) (_ time.Time, isInstant bool) {
	if name == now {
		return in.at, true
	}
	if rule := in.declared.Rules.Find(name); rule == nil || rule.Type != "timestamptz" {
		return time.Time{}, false
	}
	v, err := scalarOf(row.Type{Kind: row.TimestampTZ}, in.given[name])
	return v.Time(), err == nil && !v.IsNull()
}

// signature describes statement n, as far as the database can and running it requires.
func (w *Write) signature(ctx context.Context, tx Tx, n int, run *statement) (s sqltx.Signature, err error) {
	if tx, ok := tx.(sqltx.Querier); ok && (run.returning || w.dialect().TypedParams) {
		w.typed.Store(true)
		return tx.Signature(ctx, run.sql)
	}
	if kinds := w.kinds.Load(); kinds != nil {
		for _, kind := range (*kinds)[n] {
			s.Params = append(s.Params, row.Type{Kind: kind})
		}
	}
	return s, nil
}

// outdated marks the error of a statement that no longer matches the schema. Clients then wait for
// a deployment.
func outdated(err error) error {
	if errors.Is(err, feed.ErrStatement) || errors.Is(err, feed.ErrAltered) {
		return fmt.Errorf("%w: %w", query.ErrDefinition, err)
	}
	return err
}

// value returns a parameter of a statement.
func (in *input) value(name string) (json.RawMessage, error) {
	if attribute, ok := strings.CutPrefix(name, actorPrefix); ok {
		return in.attribute(attribute)
	}
	if timeformat.IsNow(name) {
		return timeformat.JSON("$"+name, in.at)
	}
	if isNew(name) {
		if in.ids[name] == nil {
			in.ids[name] = makeUUID(name, row.Text)
		}
		return in.ids[name], nil
	}
	raw := in.given[name]
	if raw == nil {
		return nil, errors.New("it is missing")
	}
	return raw, nil
}

// argOf returns JSON as an argument of a statement: text for PostgreSQL, which knows the type of
// the place, and a value of its own kind for SQLite. t is the type of the place, if it is known.
func argOf(raw json.RawMessage, engine row.Engine, t row.Type) (any, error) {
	kind, elem := t.Kind, row.Type{}
	if t.Elem != nil {
		elem = *t.Elem
	}
	var at time.Time
	switch {
	case raw[0] == 'n':
		return nil, nil
	case kind == row.TimestampTZ && at.UnmarshalJSON(raw) == nil: // the column may store UTC without a zone
		return at.UTC().Format(time.RFC3339Nano), nil
	case sqldialect.Of(engine).DynamicTypes && isBlob(raw):
		v, err := row.ParseJSON(row.Type{Kind: row.Bytes, Engine: engine}, raw)
		return sqldialect.Arg(engine, v), err
	case kind == row.JSON:
		return string(raw), nil
	case kind == row.Array && raw[0] == '[':
		var items []json.RawMessage
		if err := json.Unmarshal(raw, &items); err != nil {
			return nil, err
		}
		values := make([]row.Value, len(items))
		for i, item := range items {
			v, err := argOf(item, engine, elem)
			if err != nil {
				return nil, err
			}
			if text, ok := v.(string); ok {
				values[i] = row.TextValue(text)
			}
		}
		return query.ArrayText(values), nil
	}
	if kind == row.Bytes {
		v, err := row.ParseJSON(row.Type{Kind: row.Bytes, Name: "bytea"}, raw) // base64, as lists have it
		return sqldialect.Arg(engine, v), err
	}
	switch raw[0] {
	case '"':
		var text string
		if err := json.Unmarshal(raw, &text); err != nil {
			return nil, err
		}
		if !row.Valid(text) {
			return nil, errors.New("a string cannot contain NUL characters")
		}
		return text, nil
	case '{', '[':
		return string(raw), nil
	}
	if sqldialect.Of(engine).TypedParams {
		return string(raw), nil
	}
	v, err := row.ParseJSON(row.Type{Kind: row.Int, Engine: row.SQLite}, raw) // whole numbers are exact
	if v.Kind() == row.Int {
		return v.Int(), err
	}
	return v.Float(), err
}
