package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/mysql"
	"github.com/tidewire/tidewire/storage/postgres"
)

// validKey is the context key of the set of statements that [tryTogether] has found valid.
type validKey struct{}

// tryQuery has the database prepare the statement of a query. On PostgreSQL that finds operators
// that a type lacks, such as = for json, and on MySQL columns of different collations.
func tryQuery(ctx context.Context, db feed.Database, q *query.Query) error {
	pg, isPostgres := db.(*postgres.Database)
	my, isMySQL := db.(*mysql.Database)
	if !isPostgres && !isMySQL {
		return nil
	}
	sql, err := statementOf(q)
	if err != nil {
		return err
	}
	if isMySQL {
		return my.CheckCollations(ctx, sql)
	}
	if valid, _ := ctx.Value(validKey{}).(map[string]bool); valid[sql] {
		return nil
	}
	if _, err = pg.CheckSQL(ctx, sql); err != nil && Away(err) {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return err
}

// statementOf returns the statement that reads a query whose inputs are all NULL.
func statementOf(q *query.Query) (string, error) {
	nulls := map[string]any{}
	for _, p := range q.InputParams() {
		nulls[p.Name] = nil
	}
	raw, err := json.Marshal(nulls)
	if err != nil {
		return "", err
	}
	in, err := q.Input(raw, nil)
	if err != nil {
		return "", err
	}
	bound, err := q.Bind(in)
	if err != nil {
		return "", err
	}
	return bound.SQL(query.Read{}).SQL, nil
}

// tryTogether checks the statements of all declarations in few round trips. It returns a context in
// which [tryQuery] passes over the valid ones. It reports no error: whatever has failed here fails
// again when it is declared, where the error gets its place in the configuration.
func tryTogether(ctx context.Context, db feed.Database, catalog query.Catalog, cfg config.Config) context.Context {
	pg, ok := db.(*postgres.Database)
	if !ok {
		return ctx
	}
	found, _ := pg.ValidSelects(ctx, declaredStatements(catalog, cfg))
	valid := map[string]bool{}
	for _, sql := range found {
		valid[sql] = true
	}
	return context.WithValue(ctx, validKey{}, valid)
}

// declaredStatements returns the statements of the entities, write rules and queries that compile.
func declaredStatements(catalog query.Catalog, cfg config.Config) (statements []string) {
	seen := map[string]bool{}
	add := func(d query.Definition, table *row.Table) *query.Query {
		q, err := query.CompileWith(d, table, catalog)
		if err != nil {
			return nil
		}
		if sql, err := statementOf(q); err == nil && !seen[sql] {
			seen[sql] = true
			statements = append(statements, sql)
		}
		return q
	}
	whole := map[string]*query.Query{}
	for _, e := range cfg.Entities {
		table, err := catalog.Table(row.ParseName(row.PostgreSQL, e.From))
		if errors.Is(err, ErrUnreachable) { // Every other table would take as long to fail.
			return nil
		}
		if err != nil {
			continue
		}
		if shown, err := e.Shown(table); err == nil {
			whole[e.Name] = add(wholeOf(e, shown), table)
		}
		for _, rule := range writeRules(e) {
			if rule[1] != "" {
				add(ruleOf(e, rule[1]), table)
			}
		}
	}
	for _, q := range cfg.Queries {
		switch all := whole[q.Entity]; {
		case all != nil:
			add(definitionOf(q, all, catalog), all.Table)
		case q.SQL != "":
			add(q.Definition(), &row.Table{Engine: row.PostgreSQL})
		case q.From != "":
			if table, err := catalog.Table(row.ParseName(row.PostgreSQL, q.From)); err == nil {
				add(q.Definition(), table)
			}
		}
	}
	return statements
}
