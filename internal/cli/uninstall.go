package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/mysql"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

type uninstallCmd struct {
	File   string `arg:"" optional:"" help:"A SQLite file, or a PostgreSQL or MySQL URL (default: the configured database). Stop all servers first."`
	Config string `short:"c" help:"Configuration file (default: tidewire.yaml, if present)." placeholder:"FILE"`
	Logs   bool   `help:"PostgreSQL: also drop the cluster engine's schemas, with all channel history and object logs."`
}

// Run removes what Tidewire has added to a database.
func (c *uninstallCmd) Run(ctx context.Context, p *program) (err error) {
	cfg := config.Defaults()
	if c.File == "" || c.Config != "" {
		cfg, _, err = p.loader(c.Config).Load()
		if err != nil {
			return err
		}
	}
	at := cmp.Or(c.File, string(cfg.Database))
	switch {
	case at == "":
		return &usageError{errors.New("no database: give a SQLite file, a PostgreSQL or MySQL URL, or a configuration with -c")}
	case strings.HasPrefix(at, "postgres://"), strings.HasPrefix(at, "postgresql://"), dburl.IsMySQL(at):
		cfg.Database = config.Secret(at)
		return c.fromServer(ctx, p, cfg)
	}
	path, _ := dburl.File(at)
	return uninstallSQLite(ctx, p, path)
}

func (c *uninstallCmd) fromServer(ctx context.Context, p *program, cfg config.Config) error {
	db, closeDB, err := server.InspectDatabase(ctx, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer closeDB()
	var ran, left []string
	switch db := db.(type) {
	case *postgres.Database:
		ran, left, err = db.Uninstall(ctx, c.Logs)
	case *mysql.Database:
		ran, err = db.Uninstall(ctx)
	}
	if err != nil {
		return err
	}
	for _, sql := range ran {
		fmt.Fprintln(p.stdout, "done:", sql)
	}
	for _, sql := range left {
		fmt.Fprintln(p.stdout, "not run, because it may still be needed:", sql)
	}
	if len(ran) == 0 {
		fmt.Fprintln(p.stdout, "Nothing was removed.")
	}
	return nil
}

func uninstallSQLite(ctx context.Context, p *program, path string) error {
	if _, err := os.Stat(path); err != nil { // opening would create it
		return &usageError{err}
	}
	db, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{Logger: slog.New(slog.NewTextHandler(p.stderr, nil))})
	if err != nil {
		return err
	}
	if err := db.Uninstall(ctx); err != nil {
		return err
	}
	_, err = fmt.Fprintf(p.stdout, "Removed Tidewire's tables and triggers from %s. A running server would add them again: stop the server first.\n", path)
	return err
}
