package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/checks"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/finding"
	"github.com/tidewire/tidewire/live/query"
)

// checkCmd is `tidewire check`. It opens no store, and needs no database and no secrets.
type checkCmd struct {
	Config string `short:"c" help:"Configuration file (default: tidewire.yaml)." placeholder:"FILE"`
	Schema bool   `help:"Print the JSON Schema of the configuration instead."`
	Strict bool   `help:"Exit with 1 if clients could widen their access or read hidden data."`
}

// Run validates the configuration.
func (c *checkCmd) Run(ctx context.Context, p *program) error {
	if c.Schema {
		schema, err := config.JSONSchema()
		if err == nil {
			_, err = p.stdout.Write(schema)
		}
		return err
	}
	unset := map[string]bool{}
	source := &serveCmd{Config: c.Config, mayBeUnset: func(name string, _ bool) bool {
		unset[name] = true
		return true
	}}
	cfg, file, err := source.load(p)
	if err != nil {
		return err
	}
	if file == noFile {
		return &usageError{errors.New("there is no tidewire.yaml here: name a file with -c, or run tidewire init")}
	}
	cfg.TLS = config.TLS{} // the key is a secret too
	names := documentNamesOf(ctx, cfg)
	s, invalid := server.NewUnconnected(ctx, cfg)
	if err := errors.Join(invalid, checkDeclarations(cfg), errors.Join(names.Errors()...)); err != nil {
		return source.locate(p, err)
	}
	var ambiguous []finding.Finding
	unchecked := finding.Attempt("configuration", func() { ambiguous = accesslint.AmbiguousIncludes(cfg) })
	found := slices.Concat(checks.OfFile(ctx, s, cfg), ambiguous, unchecked, names.Undecided())
	for _, f := range found {
		fmt.Fprint(p.stdout, f.Text())
	}
	if c.Strict && slices.ContainsFunc(found, checks.OpensAccess) {
		return fmt.Errorf("check: %s has warnings", file)
	}
	fmt.Fprintf(p.stdout, "%s is valid.\n", file)
	if len(unset) > 0 {
		fmt.Fprintf(p.stdout, "Not set here, and needed to serve: %s\n", strings.Join(slices.Sorted(maps.Keys(unset)), ", "))
	}
	if cfg.Database != "" {
		fmt.Fprintln(p.stdout, "To check tables and columns too, run tidewire doctor or tidewire types --check FILE.")
	}
	return nil
}

// checkDeclarations finds mistakes that a server reports only once it has the tables.
func checkDeclarations(cfg config.Config) error {
	var errs []error
	parse := func(list string, i int, name string, conditions map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(conditions)) {
			if syntax, ok := errors.AsType[*query.SyntaxError](query.Rule{Name: "r", Where: conditions[key]}.Check()); ok && strings.TrimSpace(conditions[key]) != "" {
				errs = append(errs, config.Errorf("%s[%d] %q: %s at %d: %s", list, i, name, key, syntax.Pos, syntax.Text))
			}
		}
	}
	entities, queries := map[string]bool{"": true}, map[string]bool{}
	for i, e := range cfg.Entities {
		entities[e.Name] = true
		parse("entities", i, e.Name, map[string]string{
			"visible": e.Visible, "write": e.Write, "insert": e.Insert, "update": e.Update, "update_check": e.UpdateCheck, "delete": e.Delete,
		})
	}
	for i, q := range cfg.Queries {
		if queries[q.Name] {
			errs = append(errs, config.Errorf("queries[%d] %q: declared twice", i, q.Name))
		}
		queries[q.Name] = true
		parse("queries", i, q.Name, map[string]string{"where": q.Where, "visible": q.Visible})
		for n, include := range q.AllIncludes() {
			if n == sqlinfo.MaxIncludes || len(include.Path) > sqlinfo.MaxIncludeDepth {
				errs = append(errs, config.Errorf("queries[%d] %q: include %s: a query has at most %d includes, on %d levels",
					i, q.Name, strings.Join(include.Path, "."), sqlinfo.MaxIncludes, sqlinfo.MaxIncludeDepth))
				break
			}
		}
	}
	for i, m := range cfg.Mutations {
		parse("mutations", i, m.Name, map[string]string{"require": m.Require})
		plain := m.PlainWrites()
		if n := slices.IndexFunc(plain, func(w config.Mutation) bool { return !entities[w.Entity] }); n >= 0 {
			errs = append(errs, config.Errorf("mutations[%d] %q: there is no entity %q", i, m.Name, plain[n].Entity))
		}
	}
	return errors.Join(errs...)
}
