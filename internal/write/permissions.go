package write

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Operation is something that an actor may be allowed to do with a record.
type Operation string

// The operations.
const (
	Read   Operation = "read"
	Update Operation = "update" // without changing a value
	Delete Operation = "delete"
)

// commands has the command whose policies apply to an operation, beside those for reads.
var commands = map[Operation]survey.Command{Read: "", Update: survey.Update, Delete: survey.Delete}

// Permissions answers what the rules of entities let an actor do with a record. It is safe for
// concurrent use.
type Permissions struct {
	db       feed.Database
	entity   func(name string) (live.Entity, bool)
	catalog  func(context.Context) secure.Catalog
	deciders sync.Map // permission to *decider
}

type permission struct {
	entity    string
	operation Operation
}

// NewPermissions returns the permissions of some entities. catalog returns what their conditions
// can name, and may be nil.
func NewPermissions(entity func(name string) (live.Entity, bool), db feed.Database, catalog func(context.Context) secure.Catalog) *Permissions {
	return &Permissions{db: db, entity: entity, catalog: catalog}
}

// Can reports whether an entity's rules, its policy and PostgreSQL's policies allow an operation on
// the record with a key. That is a value, or an array for several columns. A missing record gives
// false, like a hidden one. Can writes and locks no row.
func (p *Permissions) Can(ctx context.Context, by mutation.Actor, operation Operation, entity string, key json.RawMessage) (bool, error) {
	if _, known := commands[operation]; !known {
		return false, wire.Errorf(wire.CodeInputInvalid, "the operation is %.64q: want read, update or delete", operation)
	}
	if _, known := p.entity(entity); !known {
		return false, noEntity(entity)
	}
	actor := claims.WithToken(query.Attributes(by.ID, by.Claims), by.Claims)
	d, err := p.deciderOf(permission{entity, operation}).decisionFor(ctx, actor)
	if _, refused := errors.AsType[*sqlrole.RefusedRole](err); refused {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	input, err := keyInput(d.table, key)
	if err != nil {
		return false, wire.Errorf(wire.CodeInputInvalid, "the id of entity %q: %v", entity, err)
	}
	b, err := d.bind(input, actor)
	if err != nil { // The key is valid, so a claim is not.
		return false, wire.Errorf(wire.CodeInputInvalid, "the actor does not fit the rules: %v", err)
	}
	var record row.Row
	allowed, err := d.askAlone(ctx, p.db, actor, func(s rowReader) (bool, error) {
		statement := b.SQL(query.Read{})
		rows, err := s.Select(ctx, feed.Select{Table: d.table, SQL: statement.SQL, Args: statement.Args})
		if record = first(rows); record == nil {
			return false, err
		}
		return d.probe(ctx, s, record)
	})
	if !allowed || d.policy == nil {
		return allowed, err
	}
	allowed, err = d.policy(claims.WithoutToken(actor), live.PolicyRow{Table: d.table, Row: record})
	if err != nil {
		return false, fmt.Errorf("entity %q: the policy could not be evaluated for the record: %w", entity, err)
	}
	return allowed, nil
}

func noEntity(name string) error {
	return wire.Errorf(wire.CodeNotFound, "there is no entity %.64q", name)
}

func (p *Permissions) deciderOf(asked permission) *decider {
	define := func(ctx context.Context, described *dbschema.Description) (question, error) {
		return p.define(ctx, described, asked)
	}
	d, _ := p.deciders.LoadOrStore(asked, &decider{db: p.db, catalog: p.catalog, define: define})
	return d.(*decider)
}

// define returns the query that finds a record by its key if the entity's rules allow an operation.
func (p *Permissions) define(ctx context.Context, described *dbschema.Description, asked permission) (question, error) {
	entity, known := p.entity(asked.entity)
	if !known {
		return question{}, noEntity(asked.entity)
	}
	table, err := described.Table(ctx, row.ParseName(p.db.Engine(), entity.From))
	if err != nil {
		return question{}, catalogError(ctx, err)
	}
	def := query.Definition{
		Name: entity.Name, Entity: entity.Name, Where: keyCondition(table, table.Key), EntityVisible: entity.Visible, Columns: []string{},
		Every: time.Hour, // any interval makes $now the clock
	}
	switch asked.operation {
	case Update:
		def.Visible = query.Both(cmp.Or(strings.TrimSpace(entity.Update), entity.Write), entity.UpdateCheck+"\n") // a rule may end in a comment
	case Delete:
		def.Visible = cmp.Or(strings.TrimSpace(entity.Delete), entity.Write)
	}
	return question{def: def, table: table, command: commands[asked.operation], policy: entity.Policy}, nil
}

// keyInput returns the key of a record as the input of the query that finds it.
func keyInput(t *row.Table, key json.RawMessage) (json.RawMessage, error) {
	parts := []json.RawMessage{key}
	if len(t.Key) > 1 {
		if json.Unmarshal(key, &parts) != nil || len(parts) != len(t.Key) {
			return nil, fmt.Errorf("want an array of %d values, in the order of the primary key", len(t.Key))
		}
	}
	input := map[string]json.RawMessage{}
	for i, c := range t.Key {
		if len(parts[i]) == 0 || string(parts[i]) == "null" {
			return nil, fmt.Errorf("%s is missing", t.Columns[c].Name)
		}
		if _, err := query.ParseValue(t.Columns[c].Type, parts[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", t.Columns[c].Name, err)
		}
		input[keyParam(t, t.Key, i)] = parts[i]
	}
	return json.Marshal(input)
}

// probe asks PostgreSQL whether a readable record passes the policies of the decision's command,
// unless those were translated.
func (d *decision) probe(ctx context.Context, s rowReader, record row.Row) (bool, error) {
	if d.command == "" || !d.view.Evaluates(rlsplan.CommandNeed(d.def.Entity, d.command).Name) {
		return true, nil
	}
	b := &builder{t: d.table}
	var columns, pins []string
	for _, c := range d.table.Key {
		name := "_row." + sqltext.Quote(d.table.Columns[c].Name)
		columns = append(columns, name)
		pins = append(pins, name+" = "+b.bind(record[c]))
	}
	from, isRow := " FROM "+b.table()+" AS _row WHERE ", strings.Join(pins, " AND ")
	if d.command == survey.Update {
		return finds(ctx, s, row.PostgreSQL, "SELECT 1"+from+isRow+" AND "+d.permit.Before+strings.Join(columns, ", ")+d.permit.After, b.args)
	}
	// Only a DELETE applies its policies. This one matches no row, and its snapshot is rolled back.
	for _, statement := range []feed.Select{
		{SQL: "SELECT 1 WHERE pg_catalog.set_config(" + rlsplan.ProbeSetting + ", '', true) IS NULL"},
		{SQL: "DELETE" + from + rlsplan.ProbeCondition(isRow, columns[0]), Args: b.args},
	} {
		if _, err := finds(ctx, s, row.PostgreSQL, statement.SQL, statement.Args); err != nil {
			return false, err
		}
	}
	return finds(ctx, s, row.PostgreSQL, "SELECT 1 WHERE pg_catalog.current_setting("+rlsplan.ProbeSetting+") <> ''", nil)
}
