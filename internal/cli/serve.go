package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

const defaultConfigFile = "tidewire.yaml"

type serveCmd struct {
	Config      string `short:"c" help:"Configuration file (default: tidewire.yaml, if present)." placeholder:"FILE"`
	Addr        string `help:"Listen address, [HOST]:PORT." placeholder:"ADDR"`
	Cluster     string `help:"Cluster engine: database, postgres://…, redis://… or nats://…" placeholder:"ENGINE"`
	PrintConfig bool   `help:"Print the resulting configuration without secrets, and exit."`

	source   []byte        // the file that load has read
	imports  []config.File // as they were last decoded
	database string        // overrides the configured one
	// mayBeUnset reports whether a placeholder can stand for a secret's variable. Nil means never.
	mayBeUnset func(name string, isURL bool) bool
}

// Run serves until ctx ends, then drains.
func (c *serveCmd) Run(ctx context.Context, p *program) error {
	if c.PrintConfig {
		return c.print(ctx, p)
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // first of all: until then, the signal ends the program
	defer signal.Stop(hangups)
	// What reads the log may end first. Then writing fails, and does not end the server.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	cfg, file, err := c.load(p)
	if err != nil {
		return err
	}
	if _, err := checks.VerdictOnFile(ctx, cfg); err != nil {
		return c.locate(p, err)
	}
	loaded, level := cfg, &slog.LevelVar{}
	logger := server.NewLogger(cfg.Log, level, p.stderr)
	cfg.ShareFiles(raiseFileLimit(logger, cfg.Limits.Connections+cfg.HTTPConnections))
	if err := c.fitMemory(p, &cfg, logger); err != nil {
		return err
	}
	kept, err := server.OpenStreams(cfg, logger)
	if err != nil {
		return err
	}
	defer func() {
		if cerr := kept.Close(); cerr != nil {
			logger.Error("closing a store failed", "error", cerr)
		}
	}()
	if err := kept.Await(ctx, logger); err != nil {
		if ctx.Err() != nil {
			return nil // stopped before it was there
		}
		return err
	}
	db, closeDB, err := server.AwaitDatabase(ctx, cfg, logger)
	if err != nil {
		if ctx.Err() != nil {
			return nil // stopped before the database was there
		}
		return err
	}
	defer closeDB()
	s, err := server.New(ctx, cfg, nil, kept, db, logger)
	if err == nil {
		err = checks.VerdictOnDatabase(ctx, s.Staged())
	}
	if ctx.Err() != nil {
		return nil // stopped during the checks
	}
	if err != nil {
		return c.locate(p, err)
	}
	version, commit := buildVersion()
	logger.Info("tidewire", "version", version, "commit", commit, "config", file)
	s.Warn()
	s.WarnEnv(p.environ, slices.Concat(c.source, []byte(textOf(c.imports))))
	s.Loaded, s.Level = loaded, level
	ctx, cancel := context.WithCancel(ctx)
	var monitor checks.Monitor
	defer monitor.Stop()
	check := func() { monitor.Check(ctx, s, s.Loaded, checks.LogTo(logger)) }
	check()
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { c.reloadOn(ctx, hangups, p, s, file, check) })
	if db != nil && p.getenv("GOGC") == "" && p.getenv("GOMEMLIMIT") == "" {
		// Clients that return after a restart need the CPU that frequent collections would take.
		hasStarted := func() bool { return monitor.HasChecked() || s.Node.Stats().Accepted > 0 }
		background.Go(func() { paceCollector(ctx, hasStarted) })
	}
	return s.Run(ctx, p.stdout)
}

// givenKeys returns a function that reports whether the loaded file or the environment sets a key.
func (c *serveCmd) givenKeys(p *program) (func(key string) bool, error) {
	env, err := readEnvFiles(p.getenv, filepath.Dir(c.path(p)), config.EnvFiles(c.source, p.getenv))
	if err != nil {
		return nil, err
	}
	return config.GivenKeys(c.source, env.get)
}

// print prints the configuration if a server could start with it.
func (c *serveCmd) print(ctx context.Context, p *program) error {
	cfg, _, err := c.load(p)
	if err != nil {
		return err
	}
	if _, err := checks.VerdictOnFile(ctx, cfg); err != nil {
		return c.locate(p, err)
	}
	out, err := cfg.Print()
	if err == nil {
		_, err = p.stdout.Write(out)
	}
	return err
}

// load reads the configuration, and returns the name of its file.
func (c *serveCmd) load(p *program) (config.Config, string, error) {
	path, data, err := c.read(p)
	if err != nil {
		return config.Config{}, "", err
	}
	c.source = data
	examining := c.mayBeUnset != nil // as check does, in contrast to a server
	if examining && path != noFile && hasNoSettings(data) {
		fmt.Fprintf(p.stderr, "warning: %s has no settings: a server starts with the defaults, and a reload rejects the file\n", path)
	}
	cfg, err := c.decode(p, path, data)
	return cfg, path, err
}

// locate adds the line to an error about the loaded file.
func (c *serveCmd) locate(p *program, err error) error {
	return config.Locate(err, c.source, p.getenv, nil, c.imports...)
}

// noFile stands for the name of a configuration file if there is none.
const noFile = "none"

// path returns the name of the configuration file, which need not be there if nobody has given it.
func (c *serveCmd) path(p *program) string {
	return cmp.Or(c.Config, p.getenv("TIDEWIRE_CONFIG"), defaultConfigFile)
}

// read returns the name and the content of the configuration file.
func (c *serveCmd) read(p *program) (path string, data []byte, err error) {
	path = c.path(p)
	if cmp.Or(c.Config, p.getenv("TIDEWIRE_CONFIG")) == "" {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return noFile, nil, nil
		}
	}
	data, err = config.ReadFile(path)
	return path, data, err
}

// decode joins the content of the file with the environment and the flags.
func (c *serveCmd) decode(p *program, path string, data []byte) (config.Config, error) {
	flags := map[string]any{}
	for key, value := range map[string]string{"addr": c.Addr, "cluster.engine": c.Cluster, "database": c.database} {
		if value != "" {
			flags[key] = value
		}
	}
	env, err := readEnvFiles(p.getenv, filepath.Dir(path), config.EnvFiles(data, p.getenv))
	if err != nil {
		return config.Config{}, err
	}
	c.imports, err = config.ReadImports(path, data)
	if err != nil {
		return config.Config{}, err
	}
	cfg, err := config.Decode(data, c.withPlaceholders(env.get, data), flags, c.imports...)
	if env.err != nil {
		return config.Config{}, env.err
	}
	if err != nil && path != noFile {
		e := wire.AsError(err)
		err = &wire.Error{Code: e.Code, Message: path + ": " + e.Message, Err: e.Err}
	}
	return cfg, err
}
