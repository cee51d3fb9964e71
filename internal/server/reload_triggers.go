package server

import (
	"context"
	"os"
	"time"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
)

// Reloads says where a running server gets its next configuration, and who checks that.
type Reloads struct {
	// Loader has loaded the present configuration, from the file with the name File.
	Loader *configfile.Loader
	File   string
	// Signals has an element for each reload that an operator asks for.
	Signals <-chan os.Signal
	// CheckFile and CheckDatabase reject a configuration with which a server could not start.
	CheckFile     func(context.Context, config.Config) error
	CheckDatabase Verdict
	// Applied is called after each reload that succeeds.
	Applied func()
}

// FollowReloads reads the configuration again at each signal, at each request of the admin API, and
// with `reload: watch` when its file changes, until ctx ends.
func (s *Server) FollowReloads(ctx context.Context, r Reloads) {
	var ticks <-chan time.Time
	if s.Loaded.Reload == config.ReloadWatch {
		ticks = time.Tick(configfile.WatchInterval)
	}
	watch := configfile.Watch{Tried: r.Loader.Loaded(r.File)}
	for {
		var outcome chan<- error
		select {
		case <-ctx.Done():
			return
		case <-r.Signals:
		case outcome = <-s.reloadRequests():
		case now := <-ticks:
			if !watch.Due(r.Loader.Look(watch.Tried), now) {
				continue
			}
		}
		content := r.Loader.Look(watch.Tried) // first, so that no later change is missed
		err := s.reloadFile(ctx, r)
		if err != nil {
			s.reloadFailed(err)
		} else {
			r.Applied()
		}
		watch.Reloaded(content, err, time.Now())
		if outcome != nil {
			outcome <- err
		}
	}
}

func (s *Server) reloadFile(ctx context.Context, r Reloads) error {
	again := *r.Loader
	next, err := again.LoadAgain(r.File)
	if err != nil {
		return err
	}
	err = r.CheckFile(ctx, next)
	if err == nil {
		err = s.reload(ctx, next, r.CheckDatabase)
	}
	if err != nil {
		return again.Locate(err)
	}
	return nil
}
