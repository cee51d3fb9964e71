// Package configfile reads a configuration from its file, its imports, the environment and flags,
// and tells when that file has changed.
package configfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/knadh/koanf/parsers/yaml"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

const (
	// Default is the file that is read if none is named.
	Default = "tidewire.yaml"
	// None stands for the name of the file if there is none.
	None = "none"
)

// Loader reads one configuration, as often as needed. It is not safe for concurrent use.
type Loader struct {
	// Path names the file. Empty means TIDEWIRE_CONFIG, or else [Default] if that exists.
	Path   string
	Getenv func(string) string
	// Warnings receives what is no error.
	Warnings io.Writer
	// Addr, Cluster and Database override the configured values, unless they are empty.
	Addr, Cluster, Database string
	// MayBeUnset reports whether a placeholder can stand for a secret's variable. Nil means never.
	MayBeUnset func(name string, isURL bool) bool

	data    []byte        // the file as it was last decoded
	imports []config.File // likewise
}

// Load reads the configuration, and returns the name of its file.
func (l *Loader) Load() (config.Config, string, error) {
	path, data, err := l.Read()
	if err != nil {
		return config.Config{}, "", err
	}
	examining := l.MayBeUnset != nil // as check does, in contrast to a server
	if examining && path != None && hasNoSettings(data) {
		fmt.Fprintf(l.Warnings, "warning: %s has no settings: a server starts with the defaults, and a reload rejects the file\n", path)
	}
	cfg, err := l.Decode(path, data)
	return cfg, path, err
}

// LoadAgain is Load for a server that has started with a file, or with [None]. A file that was
// there at the start must be there, with settings. Without them it is about to be replaced, and the
// defaults would revoke every key.
func (l *Loader) LoadAgain(file string) (config.Config, error) {
	if file != None {
		l.Path = file
		if isSpecial(file) {
			return config.Config{}, config.Errorf("%s is not a regular file, and cannot be read again", file)
		}
	}
	path, data, err := l.Read()
	if err != nil {
		return config.Config{}, err
	}
	if hasNoSettings(data) && file != None {
		return config.Config{}, config.Errorf("%s has no settings", file)
	}
	return l.Decode(path, data)
}

// isSpecial reports whether a file is no regular one. Reading a pipe again may never end.
func isSpecial(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// DecodeAgain applies changed overrides to the file that Load has read.
func (l *Loader) DecodeAgain(file string) (config.Config, error) { return l.Decode(file, l.data) }

// Text returns the last decoded file together with its imports.
func (l *Loader) Text() []byte { return []byte(string(l.data) + textOf(l.imports)) }

// Locate adds the line to an error about the last decoded file.
func (l *Loader) Locate(err error) error {
	return config.Locate(err, l.data, l.Getenv, nil, l.imports...)
}

// GivenKeys returns a function that reports whether the loaded file or the environment sets a key.
func (l *Loader) GivenKeys() (func(key string) bool, error) {
	env, err := ReadEnv(l.Getenv, filepath.Dir(l.path()), config.EnvFiles(l.data, l.Getenv))
	if err != nil {
		return nil, err
	}
	return config.GivenKeys(l.data, env.Get)
}

// path returns the name of the configuration file, which need not be there if nobody has given it.
func (l *Loader) path() string {
	return cmp.Or(l.Path, l.Getenv("TIDEWIRE_CONFIG"), Default)
}

// Read returns the name and the content of the configuration file.
func (l *Loader) Read() (path string, data []byte, err error) {
	path = l.path()
	if cmp.Or(l.Path, l.Getenv("TIDEWIRE_CONFIG")) == "" {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return None, nil, nil
		}
	}
	data, err = config.ReadFile(path)
	return path, data, err
}

// Decode joins the content of the file with the environment and the flags.
func (l *Loader) Decode(path string, data []byte) (config.Config, error) {
	l.data = data
	flags := map[string]any{}
	for key, value := range map[string]string{"addr": l.Addr, "cluster.engine": l.Cluster, "database": l.Database} {
		if value != "" {
			flags[key] = value
		}
	}
	env, err := ReadEnv(l.Getenv, filepath.Dir(path), config.EnvFiles(data, l.Getenv))
	if err != nil {
		return config.Config{}, err
	}
	l.imports, err = config.ReadImports(path, data)
	if err != nil {
		return config.Config{}, err
	}
	cfg, err := config.Decode(data, l.withPlaceholders(env.Get, data), flags, l.imports...)
	if env.Err != nil {
		return config.Config{}, env.Err
	}
	if err != nil && path != None {
		e := wire.AsError(err)
		err = &wire.Error{Code: e.Code, Message: path + ": " + e.Message, Err: e.Err}
	}
	return cfg, err
}

// withPlaceholders returns the variables that a configuration file sees.
func (l *Loader) withPlaceholders(getenv func(string) string, data []byte) func(string) string {
	if l.MayBeUnset == nil {
		return getenv
	}
	placeholders := config.Placeholders(data)
	return func(name string) string {
		if value := placeholders[name]; value != "" && getenv(name) == "" && l.MayBeUnset(name, value == config.PlaceholderURL) {
			return value
		}
		return getenv(name)
	}
}

// ExceptURLs is the MayBeUnset of commands that use the database but no other secret.
func ExceptURLs(_ string, isURL bool) bool { return !isURL }

// hasNoSettings reports whether a file is empty, apart from comments.
func hasNoSettings(data []byte) bool {
	settings, err := yaml.Parser().Unmarshal(data)
	return err == nil && len(settings) == 0
}
