package configfile

import (
	"fmt"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

const (
	// WatchInterval is how often [Watch.Due] should be asked.
	WatchInterval = time.Second
	// watchRetry is how often a rejected file is tried again. It may have arrived before its
	// migration, or while the database was unavailable.
	watchRetry = time.Minute
)

// Content is what the configuration file and its imports were at some moment.
type Content struct {
	// File is its name, and Err is why it could not be read.
	File, Data, Err string
	imports         string
}

// Loaded returns the content that was last decoded, from a file of that name.
func (l *Loader) Loaded(file string) Content {
	return Content{File: file, Data: string(l.data), imports: textOf(l.imports)}
}

// Look reads the file. It returns before for what is not a regular file.
func (l *Loader) Look(before Content) Content {
	if isSpecial(l.path()) {
		return before
	}
	file, data, err := l.Read()
	if err != nil {
		return Content{File: file, Err: wire.AsError(err).Message}
	}
	imports, err := config.ReadImports(file, data)
	if err != nil {
		return Content{File: file, Err: wire.AsError(err).Message}
	}
	return Content{File: file, Data: string(data), imports: textOf(imports)}
}

// textOf joins the paths and the contents of files.
func textOf(files []config.File) string {
	var text strings.Builder
	for _, f := range files {
		fmt.Fprintf(&text, "%s\x00%s\x00", f.Path, f.Data)
	}
	return text.String()
}

// Watch decides when `reload: watch` reloads. It compares contents, because Kubernetes replaces
// a mounted file by swapping links.
type Watch struct {
	seen    Content   // at the previous tick
	Tried   Content   // by the last reload, or at the start
	retryAt time.Time // zero unless Tried was rejected
}

// Due reports whether to reload a file that now has this content. A change must last for two ticks,
// since a file may be written in steps.
func (w *Watch) Due(current Content, now time.Time) bool {
	stable := current == w.seen
	w.seen = current
	return stable && (current != w.Tried || !w.retryAt.IsZero() && !now.Before(w.retryAt))
}

// Reloaded records an attempt with this content.
func (w *Watch) Reloaded(content Content, err error, now time.Time) {
	w.Tried, w.retryAt = content, time.Time{}
	if err != nil {
		w.retryAt = now.Add(watchRetry)
	}
}
