package dev

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/cli/scaffold"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// devDatabase is what `tidewire dev` keeps of a database across reloads.
type devDatabase struct {
	catalog      feed.Database // changes nothing
	closeCatalog func()
	publication  string                      // a temporary one
	remove       func(context.Context) error // nil if nothing was added
}

// devFeed says how changes are captured, and what that adds to the database.
type devFeed struct {
	Polling bool     `json:"polling"`
	Notes   devNotes `json:"notes"`
}

// devNotes are findings in the form that the start page reads.
type devNotes []finding.Finding

// MarshalJSON writes each finding's message as text, and its fix if it has one.
func (n devNotes) MarshalJSON() ([]byte, error) {
	var notes []map[string]string
	for _, f := range n {
		note := map[string]string{"text": f.Message}
		if f.Fix != "" {
			note["fix"] = f.Fix
		}
		notes = append(notes, note)
	}
	return json.Marshal(notes)
}

func (f *devFeed) note(text string) {
	f.Notes = append(f.Notes, finding.Finding{Severity: finding.Hint, Subject: "database", Message: text})
}

func (f devFeed) String() (text string) {
	for _, n := range f.Notes {
		if text += scaffold.Printable(n.Message) + "\n"; n.Fix != "" {
			text += "  fix: " + scaffold.Printable(n.Fix) + "\n"
		}
	}
	return text
}

// database returns the state of the configured database. At startup it waits for a server, except
// for one named by --database, where a typing mistake is more likely.
func (d *dev) database(ctx context.Context, cfg config.Config) (*devDatabase, error) {
	if db := d.databases[cfg.Database]; db != nil {
		return db, nil
	}
	path, isFile := dburl.File(string(cfg.Database))
	if !isFile && d.now.Load() == nil && d.opts.Source.Database == "" {
		_, closeDB, err := server.AwaitDatabase(ctx, cfg, d.Log)
		if err != nil {
			return nil, err
		}
		closeDB()
	}
	catalog, closeCatalog, err := server.InspectDatabase(ctx, cfg, d.Log)
	if err != nil {
		return nil, err
	}
	db := &devDatabase{catalog: catalog, closeCatalog: closeCatalog}
	if isFile {
		remove, err := sqlite.InstallTemporarily(path)
		if err != nil {
			closeCatalog()
			return nil, config.Errorf("database: %v", err)
		}
		if remove != nil {
			db.remove = func(context.Context) error {
				closeCatalog() // an open connection keeps the file in WAL mode
				return remove()
			}
		}
	}
	d.databases[cfg.Database] = db
	return db, nil
}

// open opens the configured database, if there is one, and describes its feed in how.
func (d *dev) open(ctx context.Context, cfg config.Config, how *devFeed) (feed.Database, func(), error) {
	if cfg.Database == "" {
		return nil, func() {}, nil
	}
	db, err := d.database(ctx, cfg)
	switch {
	case err != nil:
	case dburl.IsMySQL(string(cfg.Database)):
		how.note("Follows the binary log, which adds nothing to the database.")
	case !sqldialect.Of(db.catalog.Engine()).Embedded:
		err = db.choosePublication(ctx, &cfg, d.opts.Source.Database != "", how)
	case db.remove != nil:
		how.note("Adds _tidewire_* tables and triggers to the file and removes them on exit. Uses WAL mode.")
	default:
		how.note("Uses the _tidewire_* tables that the file already has, and adds triggers. tidewire uninstall removes them.")
	}
	if err != nil {
		return nil, nil, err
	}
	if cfg.WritesDatabase() {
		how.note("Mutations add a table of idempotency keys, which stays until tidewire uninstall.")
	}
	if !how.Polling {
		return server.OpenDatabase(ctx, cfg, d.Log)
	}
	pg, closeDB, err := server.InspectDatabase(ctx, cfg, d.Log)
	if err != nil {
		return nil, nil, err
	}
	return pg.(*postgres.Database).Polling(), closeDB, nil
}

// choosePublication decides between the configured publication, a temporary one and polling.
// Previews never add tables to a publication that stays.
func (db *devDatabase) choosePublication(ctx context.Context, cfg *config.Config, preview bool, how *devFeed) (err error) {
	pg := db.catalog.(*postgres.Database)
	obstacles, published := pg.CheckReplication(ctx)
	temporary := preview || !published && cfg.Postgres.Slot == ""
	if temporary {
		var tables []row.Name
		for _, e := range cfg.Entities {
			tables = append(tables, row.ParseName(row.PostgreSQL, e.From))
		}
		for _, q := range cfg.Queries {
			tables = append(tables, row.ParseName(row.PostgreSQL, q.From))
		}
		obstacles = append(obstacles, pg.CheckPublishing(ctx, tables)...)
	}
	switch {
	case len(obstacles) > 0:
		how.Polling = true
		how.note("Polling twice a second, which needs no fix in development. For production, tidewire serve needs logical replication:")
		for _, f := range obstacles {
			if slices.Contains([]postgres.Code{postgres.CodeVersion, postgres.CodeEncoding, postgres.CodeStandby}, f.Code) {
				return &postgres.Error{Finding: f}
			}
			how.Notes = append(how.Notes, finding.Warn(string(f.Code), "database", f.Cause, f.Fix))
		}
	case temporary:
		if db.publication == "" {
			db.publication, db.remove, err = pg.TemporaryPublication(ctx)
		}
		cfg.Postgres.Publication, cfg.Postgres.Slot = db.publication, ""
		how.note("Adds a replication slot and a publication (tidewire_dev_*) to the database, and removes both on exit.")
	default:
		how.note("Adds the declared tables to the publication " + cfg.Postgres.Publication + ", which stays.")
	}
	return err
}

// cleanUp removes what was added to the databases. All servers have stopped.
func (d *dev) cleanUp() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for _, db := range d.databases {
		if db.remove != nil {
			if err := db.remove(ctx); err != nil {
				d.Log.Error("cleaning up the database failed; the next tidewire dev tries again", "error", err)
			} else {
				fmt.Fprintln(d.opts.Stdout, "Removed change capture from the database.")
			}
		}
		db.closeCatalog()
	}
}

// schemaWatch detects migrations.
type schemaWatch struct {
	loaded, seen string // versions
	next         time.Time
}

// schemaVersion returns "" if nothing depends on the schema, or if it cannot be read now.
func (d *dev) schemaVersion(ctx context.Context, cfg config.Config) (version string) {
	if db := d.databases[cfg.Database]; db != nil && (d.opts.Source.Database != "" || d.opts.Types != "") {
		if version, err := db.catalog.(survey.Surveyor).SchemaVersion(ctx); err == nil {
			return "v" + version
		}
	}
	return ""
}

// migrated reports, once, that the schema has changed and then stayed the same for a second.
func (d *dev) migrated(ctx context.Context, cfg config.Config) bool {
	w := &d.schema
	if time.Now().Before(w.next) {
		return false
	}
	before := w.seen
	w.seen, w.next = d.schemaVersion(ctx, cfg), time.Now().Add(time.Second)
	if w.seen == "" || w.seen != before || w.seen == w.loaded {
		return false
	}
	w.loaded = w.seen
	return true
}
