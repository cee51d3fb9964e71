package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/cli/scaffold"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// databaseURL validates the value of --database, which may also be the path of a SQLite file.
func databaseURL(text string) (string, error) {
	if info, err := os.Stat(text); err == nil && info.Mode().IsRegular() {
		return "sqlite:" + text, nil
	}
	if dburl.SQLite(text) != nil || dburl.IsMySQL(text) { // The adapter checks such a URL.
		return text, nil
	}
	if !dburl.IsPostgres(text) {
		return "", &usageError{errors.New("the database is neither a postgres:// or mysql:// URL nor an existing SQLite file")}
	}
	// The driver's errors can show parts of a password that is not escaped.
	_, err := pgconn.ParseConfig(dburl.Postgres(text))
	if _, file := errors.AsType[*os.PathError](err); file {
		return text, nil
	}
	if u, bad := url.Parse(text); err != nil || bad == nil && u.Host != "" && strings.Contains(u.EscapedPath()+u.Fragment, "@") {
		return "", &usageError{errors.New("the database URL is malformed: check its options, and percent-encode characters such as / # ? @ % in the password")}
	}
	return text, nil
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

// propose reads the catalog of the configured database.
func propose(ctx context.Context, cfg config.Config, o scaffold.Options, progress io.Writer) (*scaffold.Plan, error) {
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
		if o.Plans, err = planPolicies(ctx, db, found, o.RowSecurity); err != nil {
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
	plan := scaffold.New(found, o)
	return plan, ctx.Err() // After an interruption, the views were not checked.
}
