package cli

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

const (
	watchInterval = time.Second
	// watchRetry is how often a rejected file is tried again. It may have arrived before its
	// migration, or while the database was unavailable.
	watchRetry = time.Minute
)

// look is what the configuration file and its imports were at some moment.
type look struct{ file, data, imports, err string }

// look reads the file. It returns before for what is not a regular file, since reading a pipe may
// never end.
func (c *serveCmd) look(p *program, before look) look {
	if info, err := os.Stat(c.path(p)); err == nil && !info.Mode().IsRegular() {
		return before
	}
	file, data, err := c.read(p)
	if err != nil {
		return look{file: file, err: wire.AsError(err).Message}
	}
	imports, err := config.ReadImports(file, data)
	if err != nil {
		return look{file: file, err: wire.AsError(err).Message}
	}
	return look{file: file, data: string(data), imports: textOf(imports)}
}

// textOf joins the paths and the contents of files.
func textOf(files []config.File) string {
	var text strings.Builder
	for _, f := range files {
		fmt.Fprintf(&text, "%s\x00%s\x00", f.Path, f.Data)
	}
	return text.String()
}

// fileWatch decides when `reload: watch` reloads. It compares contents, because Kubernetes replaces
// a mounted file by swapping links.
type fileWatch struct {
	seen    look // at the previous tick
	tried   look
	retryAt time.Time // zero unless tried was rejected
}

// due reports whether to reload a file that now has this content. A change must last for two ticks,
// since a file may be written in steps.
func (w *fileWatch) due(current look, now time.Time) bool {
	stable := current == w.seen
	w.seen = current
	return stable && (current != w.tried || !w.retryAt.IsZero() && !now.Before(w.retryAt))
}

// reloaded records an attempt with this content.
func (w *fileWatch) reloaded(content look, err error, now time.Time) {
	w.tried, w.retryAt = content, time.Time{}
	if err != nil {
		w.retryAt = now.Add(watchRetry)
	}
}
