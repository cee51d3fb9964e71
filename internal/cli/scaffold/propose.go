package scaffold

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// Propose reads the catalog of the configured database, and plans a configuration for it.
func Propose(ctx context.Context, cfg config.Config, o Options, progress io.Writer) (*Plan, error) {
	db, closeDB, err := server.InspectDatabase(ctx, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer closeDB()
	found, err := surveyFor(ctx, db, o.RowSecurity, progress)
	if err != nil {
		return nil, err
	}
	if !o.Preview {
		o.Plans, err = planPolicies(ctx, db, found, o.RowSecurity)
		if err != nil {
			return nil, err
		}
	}
	if analyzer, ok := db.(sqlinfo.Analyzer); ok {
		o.Analyze = func(sql string) (*sqlinfo.Select, error) { return analyzer.AnalyzeSelect(ctx, sql) }
	}
	o.Schema = dburl.Schema(string(cfg.Database))
	for _, sign := range [][2]string{{"prisma/*.prisma", "Prisma"}, {"drizzle.config.*", "Drizzle"}} { // pushing a schema leaves no migration table
		if files, _ := filepath.Glob(sign[0]); files != nil {
			o.Framework = sign[1]
		}
	}
	plan := New(found, o)
	return plan, ctx.Err() // After an interruption, the views were not checked.
}

// surveyFor reads the catalog for the client roles, and reports progress on a large database.
func surveyFor(ctx context.Context, db feed.Database, roles sqlrole.Config, progress io.Writer) (*survey.Database, error) {
	roles = roles.WithDefaults()
	report := func(done, total int) {
		if done%200 == 0 {
			fmt.Fprintf(progress, "Read %d of %d tables\n", done, total)
		}
	}
	if secured, ok := db.(sqlrole.Database); ok {
		if catalog, ok := secured.PolicyCatalog().(survey.RoleSurveyor); ok {
			return catalog.SurveyRoles(ctx, roles.Role, roles.AnonymousRole, report)
		}
	}
	return db.(survey.Surveyor).Survey(ctx, roles.Role, report)
}

// planPolicies returns the plans that a server would make, by the full name of the table. It is nil
// if no table has policies.
func planPolicies(ctx context.Context, db feed.Database, found *survey.Database, config sqlrole.Config) (*rlsplan.Set, error) {
	request := rlsplan.Request{Database: db, Config: config, AssumePublished: true}
	var tables []row.Name
	for _, t := range found.Tables {
		if t.RowSecurity && t.Def != nil && len(t.Policies) > 0 {
			request.Entities = append(request.Entities, rlsplan.Entity{Name: t.String(), Table: t.Name})
			tables = append(tables, t.Name)
		}
	}
	secured, ok := db.(sqlrole.Database)
	if !ok || request.Entities == nil {
		return nil, nil
	}
	request.Catalog = surveyed{secured.PolicyCatalog(), found}
	return rlsplan.Make(feed.Prefetch(ctx, db, tables), request)
}

// surveyed is a catalog whose survey was made already, for the same roles.
type surveyed struct {
	sqlrole.Catalog
	found *survey.Database
}

func (s surveyed) Survey(context.Context, string, string) (*survey.Database, error) {
	return s.found, nil
}
