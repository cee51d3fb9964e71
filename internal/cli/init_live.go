package cli

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidewire/tidewire/internal/cli/dev"
	"github.com/tidewire/tidewire/internal/cli/scaffold"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
)

// project is a kind of application that an adapter makes live.
type project struct {
	name    string
	markers []string // One of these files shows that a folder has such a project.
	sqlite  []string // the files in which a new project keeps its database
	lines   string   // what to add to it
	// readsEnv means that the application usually loads .env by itself.
	readsEnv bool
}

// projects are in the order in which they are recognized, since many also have a package.json.
var projects = []project{
	{
		name: "Laravel", markers: []string{"artisan"}, readsEnv: true,
		lines: `  composer require tidewire/laravel
  TIDEWIRE_PAGES=true   # in .env`,
	},
	{
		name: "Django", markers: []string{"manage.py"}, sqlite: []string{"db.sqlite3"},
		lines: `  pip install PATH/TO/tidewire/python
  "tidewire.django.LiveMiddleware",   # first in MIDDLEWARE`,
	},
	{
		name: "Rails", markers: []string{"config/application.rb"},
		sqlite: []string{"storage/development.sqlite3", "db/development.sqlite3"},
		lines:  `  gem "tidewire", path: "PATH/TO/tidewire/ruby"   # in the Gemfile`,
	},
	{
		name: "Go", markers: []string{"go.mod"},
		lines: `  import "github.com/tidewire/tidewire/endpoints"
  db, err := endpoints.Open(driver, source)   // in place of sql.Open
  handler := endpoints.Handler(mux, endpoints.Options{})`,
	},
	{
		name: "FastAPI", markers: []string{"pyproject.toml", "requirements.txt"},
		lines: `  import tidewire   # pip install PATH/TO/tidewire/python
  tidewire.trace(engine)
  app.add_middleware(tidewire.ASGIMiddleware)`,
	},
	{
		name: "Node", markers: []string{"package.json"}, readsEnv: true,
		lines: `  const live = liveEndpoints({ pages: true })   // from 'tidewire/endpoints'
  const pool = live.trace(new Pool())
  app.use(live.middleware)`,
	},
}

// projectIn returns the zero project if it recognizes none.
func projectIn(dir string) project {
	for _, p := range projects {
		if firstIn(dir, p.markers) != "" {
			return p
		}
	}
	return project{}
}

// firstIn returns the first of some files that a folder has, or "".
func firstIn(dir string, names []string) string {
	for _, name := range names {
		if exists(filepath.Join(dir, name)) {
			return name
		}
	}
	return ""
}

// runLive is `tidewire init --live`. It declares nothing, and so does not open the database.
func (c *initCmd) runLive(p *program, envFiles []string, env *configfile.Env) error {
	dir := filepath.Dir(c.Config)
	found := projectIn(dir)
	secrets := map[string]string{}
	if env.Get(scaffold.KeyVariable) == "" {
		secrets[scaffold.KeyVariable] = rand.Text() + rand.Text()
	}
	database, err := c.liveDatabase(found, env.Get, secrets)
	if err := cmp.Or(env.Err, err); err != nil {
		return err
	}
	envFile := ".env"
	if exists(filepath.Join(dir, envFile)) && !slices.Contains(envFiles, envFile) { // It is a folder.
		envFile = ownEnvFile
	}
	envPath := filepath.Join(dir, envFile)
	var files []newFile
	if !slices.Contains(envFiles, envFile) && len(secrets) > 0 {
		envFiles = append(envFiles, envFile)
		files = append(files, newFile{envPath, envLines(secrets), 0o600})
		secrets = nil
	}
	text := scaffold.LiveYAML(database, envFiles)
	if c.Print {
		_, err := p.stdout.Write(text)
		return err
	}
	files = append(files, newFile{c.Config, text, 0o644})
	if err := createAll(files); err != nil {
		return err
	}
	if err := appendVariables(p.stdout, envPath, secrets); err != nil {
		return err
	}
	reportWritten(p.stdout, files)
	if found.name == "" {
		fmt.Fprintln(p.stdout, "\nAdd the adapter for your framework: see docs/guides/live-endpoints.md.")
	} else {
		fmt.Fprintf(p.stdout, "\nAdd these lines to your %s application:\n\n%s\n", found.name, found.lines)
	}
	if !found.readsEnv {
		const export = "\nGive it the key, and start it again:\n\n  export $(grep ^%s= %s | xargs)\n"
		fmt.Fprintf(p.stdout, export, scaffold.KeyVariable, envFile)
	}
	fmt.Fprintf(p.stdout, "\nThen run:\n\n  %s\n", c.devCommand())
	return nil
}

// liveDatabase returns the value of the key database. It adds a URL that must be stored to secrets.
func (c *initCmd) liveDatabase(found project, getenv func(string) string, secrets map[string]string) (string, error) {
	given := cmp.Or(c.Database, getenv(databaseVariable), getenv("DATABASE_URL"))
	if given == "" && config.LaravelURL(getenv) != "" {
		return laravelDatabase, nil
	}
	if given == "" {
		file := firstIn(filepath.Dir(c.Config), found.sqlite)
		if file == "" {
			return "", &usageError{errors.New("found no database: set DATABASE_URL, or pass --database")}
		}
		return "sqlite:" + file, nil
	}
	url, err := c.urlOf(given, getenv)
	if err != nil {
		return "", err
	}
	return databaseValue(url, getenv, secrets), nil
}

// databaseValue returns how the file names a database. It adds a URL that must be stored to
// secrets.
func databaseValue(url string, getenv func(string) string, secrets map[string]string) string {
	_, isFile := dburl.File(url)
	switch {
	case url == getenv("DATABASE_URL"):
		return "${DATABASE_URL}"
	case isFile:
		return scaffold.Literal(url)
	case url != getenv(databaseVariable):
		secrets[databaseVariable] = url
	}
	return "${" + databaseVariable + "}"
}

// devCommand returns the command that starts the new configuration.
func (c *initCmd) devCommand() string {
	if c.Config == configfile.Default {
		return dev.CalledAs() + " dev"
	}
	return dev.CalledAs() + " dev -c " + c.Config
}
