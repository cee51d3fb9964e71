package cli

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
	"github.com/tidewire/tidewire/internal/server/resources"
)

type serveCmd struct {
	Config      string `short:"c" help:"Configuration file (default: tidewire.yaml, if present)." placeholder:"FILE"`
	Addr        string `help:"Listen address, [HOST]:PORT." placeholder:"ADDR"`
	Cluster     string `help:"Cluster engine: database, postgres://…, redis://… or nats://…" placeholder:"ENGINE"`
	PrintConfig bool   `help:"Print the resulting configuration without secrets, and exit."`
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
	source := c.loader(p)
	cfg, file, err := source.Load()
	if err != nil {
		return err
	}
	if err := checkFile(ctx, cfg); err != nil {
		return source.Locate(err)
	}
	loaded, level := cfg, &slog.LevelVar{}
	logger := server.NewLogger(cfg.Log, level, p.stderr)
	cfg.ShareFiles(resources.RaiseFileLimit(logger, cfg.Limits.Connections+cfg.HTTPConnections))
	logger.Info("connection limits", "limits.connections", cfg.Limits.Connections, "http_connections", cfg.HTTPConnections)
	memory := resources.Memory{Container: p.containerMemory, Setting: p.getenv("GOMEMLIMIT")}
	if err := memory.Fit(source, &cfg, logger); err != nil {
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
		return source.Locate(err)
	}
	version, commit := buildVersion()
	logger.Info("tidewire", "version", version, "commit", commit, "config", file)
	s.Warn()
	s.WarnEnv(p.environ, source.Text())
	s.Loaded, s.Level = loaded, level
	ctx, cancel := context.WithCancel(ctx)
	var monitor checks.Monitor
	defer monitor.Stop()
	check := func() { monitor.Check(ctx, s, s.Loaded, checks.LogTo(logger)) }
	check()
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	reloads := server.Reloads{
		Loader: source, File: file, Signals: hangups,
		CheckFile: checkFile, CheckDatabase: checks.VerdictOnDatabase, Applied: check,
	}
	background.Go(func() { s.FollowReloads(ctx, reloads) })
	if db != nil && p.getenv("GOGC") == "" && p.getenv("GOMEMLIMIT") == "" {
		// Clients that return after a restart need the CPU that frequent collections would take.
		hasStarted := func() bool { return monitor.HasChecked() || s.Node.Stats().Accepted > 0 }
		background.Go(func() { resources.PaceCollector(ctx, hasStarted) })
	}
	return s.Run(ctx, p.stdout)
}

// print prints the configuration if a server could start with it.
func (c *serveCmd) print(ctx context.Context, p *program) error {
	source := c.loader(p)
	cfg, _, err := source.Load()
	if err != nil {
		return err
	}
	if err := checkFile(ctx, cfg); err != nil {
		return source.Locate(err)
	}
	out, err := cfg.Print()
	if err == nil {
		_, err = p.stdout.Write(out)
	}
	return err
}

func (c *serveCmd) loader(p *program) *configfile.Loader {
	source := p.loader(c.Config)
	source.Addr = c.Addr
	source.Cluster = c.Cluster
	return source
}

// checkFile rejects a configuration for the mistakes that show without a database.
func checkFile(ctx context.Context, cfg config.Config) error {
	_, err := checks.VerdictOnFile(ctx, cfg)
	return err
}
