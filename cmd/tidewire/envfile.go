package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/joho/godotenv"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
)

// envFiles is an environment with the variables of files added. The environment takes precedence,
// and a later file overrides an earlier one. It is not safe for concurrent use.
type envFiles struct {
	getenv func(string) string
	values map[string]envValue
	// err is about the first incomplete value that get has returned. Those that nobody reads are no
	// error, because the files are often shared with other programs.
	err error
}

// envValue is a variable of a file.
type envValue struct {
	text, file string
	incomplete bool // it refers to a name that is not set
}

// readEnvFiles reads the files that exist.
func readEnvFiles(getenv func(string) string, dir string, names []string) (*envFiles, error) {
	e := &envFiles{getenv: getenv, values: map[string]envValue{}}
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
		found, err := e.parse(name, bytes.TrimPrefix(data, []byte("\ufeff")))
		if err != nil { // it quotes the file, secrets included
			return nil, config.Errorf("env_file: %s has a line that is not NAME=value, or an unclosed quote", name)
		}
		maps.Copy(e.values, found)
	}
	return e, nil
}

var (
	envReference = regexp.MustCompile(`\$\(?\{?([A-Z0-9_]+)`)
	envMarker    = regexp.MustCompile("\x00[A-Z0-9_]+\x00")
)

// parse returns the variables of one file. The parser replaces $NAME with the value of an earlier
// line, or silently with nothing. So each name is first defined as a marker: those that remain in a
// value show what the file did not define. For example, A=x$B becomes "x\x00B\x00".
func (e *envFiles) parse(file string, data []byte) (map[string]envValue, error) {
	defined, err := godotenv.UnmarshalBytes(data)
	if err != nil {
		return nil, err
	}
	var prefixed bytes.Buffer
	for _, m := range envReference.FindAllSubmatch(data, -1) {
		fmt.Fprintf(&prefixed, "%s='\x00%[1]s\x00'\n", m[1])
	}
	prefixed.Write(data)
	marked, err := godotenv.UnmarshalBytes(prefixed.Bytes())
	if err != nil {
		return nil, err
	}
	found := map[string]envValue{}
	for name := range defined {
		incomplete := false
		text := envMarker.ReplaceAllStringFunc(marked[name], func(marker string) string {
			outer, set := e.lookup(strings.Trim(marker, "\x00"))
			incomplete = incomplete || !set || outer.incomplete
			return outer.text
		})
		found[name] = envValue{text: text, file: file, incomplete: incomplete}
	}
	return found, nil
}

func (e *envFiles) lookup(name string) (value envValue, set bool) {
	if text := e.getenv(name); text != "" {
		return envValue{text: text}, true
	}
	value, set = e.values[name]
	return value, set
}

// get returns a variable, and sets e.err if it is incomplete.
func (e *envFiles) get(name string) string {
	value, _ := e.lookup(name)
	if value.incomplete && e.err == nil { // The unset name may be part of a secret, so it is not shown.
		e.err = config.Errorf("env_file: in %s, the value of %s has a $NAME that is not set; set it, or put the value in single quotes to keep the $", value.file, name)
	}
	return value.text
}

// withPlaceholders returns the variables that a configuration file sees.
func (c *serveCmd) withPlaceholders(getenv func(string) string, data []byte) func(string) string {
	if c.mayBeUnset == nil {
		return getenv
	}
	placeholders := config.Placeholders(data)
	return func(name string) string {
		if value := placeholders[name]; value != "" && getenv(name) == "" && c.mayBeUnset(name, value == config.PlaceholderURL) {
			return value
		}
		return getenv(name)
	}
}

// exceptURLs is the mayBeUnset of commands that use the database but no other secret.
func exceptURLs(_ string, isURL bool) bool { return !isURL }
