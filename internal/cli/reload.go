package cli

import (
	"context"
	"os"
	"time"

	"github.com/knadh/koanf/parsers/yaml"

	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// reloadOn reads the configuration again at each signal, at each request of the admin API, and with
// `reload: watch` when its file changes, until ctx ends. The file is that of the start. It calls
// applied after each reload that succeeds.
func (c *serveCmd) reloadOn(ctx context.Context, hangups <-chan os.Signal, p *program, s *server.Server, file string, applied func()) {
	var ticks <-chan time.Time
	if s.Loaded.Reload == config.ReloadWatch {
		ticks = time.Tick(watchInterval)
	}
	watch := fileWatch{tried: look{file: file, data: string(c.source), imports: textOf(c.imports)}}
	for {
		var outcome chan<- error
		select {
		case <-ctx.Done():
			return
		case <-hangups:
		case outcome = <-s.ReloadRequests():
		case now := <-ticks:
			if !watch.due(c.look(p, watch.tried), now) {
				continue
			}
		}
		content := c.look(p, watch.tried) // first, so that no later change is missed
		err := c.reload(ctx, p, s, file)
		if err != nil {
			s.ReloadFailed(err)
		} else {
			applied()
		}
		watch.reloaded(content, err, time.Now())
		if outcome != nil {
			outcome <- err
		}
	}
}

// reload applies a configuration with which a server could start. A file that was there at the
// start must be there, with settings: without, it is about to be replaced, and the defaults would
// revoke every key.
func (c *serveCmd) reload(ctx context.Context, p *program, s *server.Server, file string) error {
	again := *c
	if file != noFile {
		again.Config = file
		if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() { // reading a pipe may never end
			return config.Errorf("%s is not a regular file, and cannot be read again", file)
		}
	}
	path, data, err := again.read(p)
	if err != nil {
		return err
	}
	if hasNoSettings(data) && file != noFile {
		return config.Errorf("%s has no settings", file)
	}
	next, err := again.decode(p, path, data)
	if err != nil {
		return err
	}
	if _, err = checks.VerdictOnFile(ctx, next); err == nil {
		err = s.Reload(ctx, next, checks.VerdictOnDatabase)
	}
	if err != nil {
		return config.Locate(err, data, p.getenv, nil, again.imports...)
	}
	return nil
}

// hasNoSettings reports whether a file is empty, apart from comments.
func hasNoSettings(data []byte) bool {
	settings, err := yaml.Parser().Unmarshal(data)
	return err == nil && len(settings) == 0
}
