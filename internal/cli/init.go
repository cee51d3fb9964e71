package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/cli/scaffold"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
)

// initCmd is `tidewire init`. It does not change the database, nor any existing file but the .env
// that an application shares with Tidewire.
type initCmd struct {
	Config        string            `short:"c" help:"Configuration file to create." default:"tidewire.yaml" placeholder:"FILE"`
	Database      string            `help:"PostgreSQL or MySQL URL, or SQLite file (default: DATABASE_URL or Laravel's DB_*, also from .env)." placeholder:"URL"`
	Live          bool              `help:"Only make existing pages live: declare nothing, and print the lines for the application."`
	Tables        []string          `help:"Only these tables. * matches any text." placeholder:"NAME"`
	Role          string            `help:"PostgreSQL role of signed-in users, for row-level security." default:"authenticated"`
	AnonymousRole string            `help:"PostgreSQL role of the other users, for row-level security." default:"anon"`
	Setting       map[string]string `help:"Map current_setting(NAME) to a claim, as in app.user_id=sub or request.headers:x-org=org." placeholder:"NAME=CLAIM"`
	CopyPolicies  bool              `help:"Copy row-level security into rules, in place of row_security: true."`
	Queries       string            `help:"per-table: one query for each table. per-key: also one for each foreign key. auto: per-key for up to 50 tables." enum:"auto,per-table,per-key" default:"auto"`
	Print         bool              `help:"Print the configuration, and write no files."`
}

const (
	ownEnvFile       = ".env.tidewire" // for projects that have a .env already
	databaseVariable = "TIDEWIRE_DATABASE"
	laravelDatabase  = `"" # The DB_* variables name it.`
)

// newFile is a file that init creates.
type newFile struct {
	path string
	data []byte
	mode os.FileMode
}

// Run writes the configuration, its JSON Schema and its secrets.
func (c *initCmd) Run(ctx context.Context, p *program) error {
	if exists(c.Config) && !c.Print {
		return fmt.Errorf("%s already exists; --print shows what init would write", c.Config)
	}
	dir := filepath.Dir(c.Config)
	var envFiles []string
	for _, name := range []string{".env", ".env.local", ownEnvFile} {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && !info.IsDir() { // .env may be a Python environment
			envFiles = append(envFiles, name)
		}
	}
	env, err := configfile.ReadEnv(p.getenv, dir, envFiles)
	if err != nil {
		return err
	}
	if c.Live {
		return c.runLive(p, envFiles, env)
	}
	isLaravel := exists(filepath.Join(dir, "artisan")) && slices.Contains(envFiles, ".env")
	secrets := newSecrets(env.Get, isLaravel)
	plan, database, err := c.plan(ctx, p, env.Get, secrets)
	if env.Err != nil && c.Database == "" { // With the flag, init connects to no URL from the files.
		return env.Err
	}
	if err != nil {
		return err
	}
	plan.ForLaravel = isLaravel
	var shared map[string]string // go into Laravel's .env, where the package reads them too
	if isLaravel {
		shared, secrets = secrets, nil
	}
	files, err := supportingFiles(dir, secrets)
	if err != nil {
		return err
	}
	if len(secrets) > 0 {
		envFiles = append(envFiles, filepath.Base(files[0].path))
	}
	text := plan.YAML(database, envFiles)
	if c.Print {
		reportPlan(p.stderr, plan)
		_, err := p.stdout.Write(text)
		return err
	}
	files = append(files, newFile{c.Config, text, 0o644})
	if err := createAll(files); err != nil {
		return err
	}
	reportPlan(p.stdout, plan)
	if err := appendVariables(p.stdout, filepath.Join(dir, ".env"), shared); err != nil {
		return err
	}
	c.reportFiles(p.stdout, plan, files)
	return nil
}

// newSecrets returns a random value for each variable that the configuration needs and lacks.
func newSecrets(getenv func(string) string, isLaravel bool) map[string]string {
	names := []string{scaffold.SecretVariable}
	if isLaravel {
		names = []string{scaffold.KeyVariable, scaffold.AppSecretVariable}
	}
	secrets := map[string]string{}
	for _, name := range names {
		if getenv(name) == "" {
			secrets[name] = rand.Text() + rand.Text()
		}
	}
	return secrets
}

// appendVariables adds variables to an existing file, and reports that.
func appendVariables(w io.Writer, path string, variables map[string]string) error {
	if len(variables) == 0 {
		return nil
	}
	names := strings.Join(slices.Sorted(maps.Keys(variables)), " and ")
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = fmt.Fprintf(f, "\n%s", envLines(variables))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("set %s yourself, because init cannot: %w", names, err)
	}
	fmt.Fprintf(w, "Added %s to %s\n", names, path)
	return nil
}

// plan also returns the value of the key database. It adds a URL that must be stored to secrets.
func (c *initCmd) plan(ctx context.Context, p *program, getenv func(string) string, secrets map[string]string) (*scaffold.Plan, string, error) {
	given := cmp.Or(c.Database, getenv(databaseVariable), getenv("DATABASE_URL"))
	isOfLaravel := false
	if given == "" {
		given = config.LaravelURL(getenv)
		isOfLaravel = given != ""
	}
	if given == "" && c.Print && exists(c.Config) {
		cfg, err := p.loadWithoutSecrets(c.Config)
		if err != nil {
			return nil, "", err
		}
		given = string(cfg.Database)
	}
	if given == "" {
		return &scaffold.Plan{}, "", nil
	}
	url, err := c.urlOf(given, getenv)
	if err != nil {
		return nil, "", err
	}
	cfg, err := config.Decode(nil, func(string) string { return "" }, map[string]any{"database": url})
	if err != nil {
		return nil, "", err
	}
	security, err := c.rowSecurity()
	if err != nil {
		return nil, "", err
	}
	options := scaffold.Options{Tables: c.Tables, Queries: scaffold.Queries(c.Queries), RowSecurity: security, CopyPolicies: c.CopyPolicies}
	options.AppZone = getenv("APP_TIMEZONE")
	plan, err := scaffold.Propose(ctx, cfg, options, p.stderr)
	switch {
	case err != nil:
		return nil, "", err
	case len(plan.Entities)+plan.DeclaredViews() == 0:
		reportPlan(p.stderr, plan)
		return nil, "", errors.New("found no usable table: run your migrations first, and check --database and --tables")
	case isOfLaravel:
		return plan, laravelDatabase, nil
	}
	return plan, databaseValue(url, getenv, secrets), nil
}

// urlOf returns the URL of a given database, unless a variable would override it.
func (c *initCmd) urlOf(given string, getenv func(string) string) (string, error) {
	url, err := databaseURL(given)
	if set := getenv(databaseVariable); err == nil && set != "" && set != url && !c.Print {
		return "", &usageError{errors.New(databaseVariable + " names another database and would override --database: remove it from the environment or the .env files")}
	}
	return url, err
}

// supportingFiles returns the file for the secrets, if there are any, and then the JSON Schema.
func supportingFiles(dir string, secrets map[string]string) (files []newFile, err error) {
	if len(secrets) > 0 {
		path := filepath.Join(dir, ".env")
		if exists(path) {
			path = filepath.Join(dir, ownEnvFile)
		}
		files = append(files, newFile{path, envLines(secrets), 0o600})
	}
	schema, err := config.JSONSchema()
	if path := filepath.Join(dir, scaffold.SchemaFile); !exists(path) {
		files = append(files, newFile{path, schema, 0o644})
	}
	return files, err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// createAll creates all of the files or none.
func createAll(files []newFile) error {
	if len(files) == 0 {
		return nil
	}
	f, err := os.OpenFile(files[0].path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, files[0].mode)
	if err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	_, err = f.Write(files[0].data)
	if err = errors.Join(err, f.Close()); err == nil {
		err = createAll(files[1:])
	}
	if err != nil {
		_ = os.Remove(files[0].path)
	}
	return err
}

func reportPlan(w io.Writer, plan *scaffold.Plan) {
	if value, reason := plan.MySQLTimestamps(); value != "" {
		reportLine(w, "review", "mysql.timestamps", value+": "+reason)
	} else if zone := plan.UnknownZone(); zone != "" && !plan.UTC() {
		reportLine(w, "review", "postgres.timestamps", "local means the time in "+zone+"; write utc if your application stores UTC")
	}
	if total := len(plan.Entities) + len(plan.Skipped); total > 0 {
		fmt.Fprintf(w, "Using %d of %d tables.\n", len(plan.Entities), total)
	}
	if plan.Framework != "" {
		fmt.Fprintf(w, "Following the conventions of %s.\n", plan.Framework)
	}
	if plan.QueriesLimited {
		fmt.Fprintln(w, "Writing one query for each table. --queries per-key adds one for each foreign key.")
	}
	for _, e := range plan.Entities {
		if e.Hide != nil {
			reportLine(w, "hidden", e.From, strings.Join(e.Hide, ", "))
		}
		for _, note := range e.Notes {
			reportLine(w, "note", e.From, note)
		}
	}
	reportViews(w, plan)
	reportTotals(w, plan)
	if plan.Advice != "" {
		fmt.Fprintf(w, "To fit the policies, %s.\n", scaffold.Printable(plan.Advice))
	}
}

func reportWritten(w io.Writer, files []newFile) {
	for _, f := range files {
		if f.mode == 0o600 {
			f.path += " (secrets: add it to .gitignore)"
		}
		fmt.Fprintln(w, "Wrote", f.path)
	}
}

func (c *initCmd) reportFiles(w io.Writer, plan *scaffold.Plan, files []newFile) {
	reportWritten(w, files)
	next := c.devCommand()
	if plan.ForLaravel {
		fmt.Fprintf(w, "\nInstall the package tidewire/laravel, set APP_URL to where Laravel is served, then run:\n\n  %s\n", next)
		return
	}
	if plan.Entities != nil {
		next += " --types src/tidewire.gen.ts"
	}
	fmt.Fprintf(w, "\nAll access is closed. Open what you need in %s, then run:\n\n  %s\n", c.Config, next)
}

// envLines returns the text of a file with these variables.
func envLines(variables map[string]string) []byte {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		quoted := strings.ReplaceAll(strconv.Quote(variables[name]), "$", `\$`)
		text = fmt.Appendf(text, "%s=%s\n", name, quoted)
	}
	return text
}
