package main

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/joho/godotenv"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
)

// withEnvFiles adds the variables of the files that exist to an environment, which takes
// precedence. A later file overrides an earlier one.
func withEnvFiles(getenv func(string) string, dir string, names []string) (func(string) string, error) {
	values := map[string]string{}
	for _, name := range names {
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		data, err := config.ReadFile(name)
		if err != nil {
			return nil, err
		}
		found, err := godotenv.UnmarshalBytes(bytes.TrimPrefix(data, []byte("\ufeff")))
		if err != nil { // it quotes the file, secrets included
			return nil, config.Errorf("env_file: %s has a line that is not NAME=value, or an unclosed quote", name)
		}
		maps.Copy(values, found)
	}
	return func(name string) string { return cmp.Or(getenv(name), values[name]) }, nil
}

// environment returns the variables that a configuration file sees.
func (c *serveCmd) environment(p *program, path string, data []byte) (func(string) string, error) {
	getenv, err := withEnvFiles(p.getenv, filepath.Dir(path), config.EnvFiles(data, p.getenv))
	if err != nil || c.mayBeUnset == nil {
		return getenv, err
	}
	placeholders := config.Placeholders(data)
	return func(name string) string {
		if value := placeholders[name]; value != "" && getenv(name) == "" && c.mayBeUnset(name, value == config.PlaceholderURL) {
			return value
		}
		return getenv(name)
	}, nil
}

// exceptURLs is the mayBeUnset of commands that use the database but no other secret.
func exceptURLs(_ string, isURL bool) bool { return !isURL }
