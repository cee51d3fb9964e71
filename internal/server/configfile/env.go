package configfile

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"github.com/tidewire/tidewire/internal/server/config"
)

// Env is an environment with the variables of files added. The environment takes precedence,
// and a later file overrides an earlier one. It is not safe for concurrent use.
type Env struct {
	getenv func(string) string
	values map[string]envValue
	// Err is about the first incomplete value that Get has returned. Those that nobody reads are no
	// error, because the files are often shared with other programs.
	Err error
}

// envValue is a variable of a file.
type envValue struct {
	text, file string
}

// unsetMarker stands in a value for a name that is not set. No variable can contain it.
const unsetMarker = "\x00"

// ReadEnv reads the files that exist.
func ReadEnv(getenv func(string) string, dir string, names []string) (*Env, error) {
	e := &Env{getenv: getenv, values: map[string]envValue{}}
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
		found, err := e.parse(name, strings.TrimPrefix(string(data), "\ufeff"))
		if err != nil { // it quotes the file, secrets included
			return nil, config.Errorf("env_file: %s has a line that is not NAME=value, an unclosed quote, or an invalid ${…}", name)
		}
		maps.Copy(e.values, found)
	}
	return e, nil
}

// envComment matches an assignment with its comment. As in the dotenv libraries of Node, PHP and
// Ruby, any # outside quotes begins one. The parser alone would keep it in V=a#b and in V= # text.
var envComment = regexp.MustCompile(`(?m)^([^#=:\n]*[=:][ \t]*(?:"(?:\\.|[^"\\])*"|'[^']*'|[^#\n]*))(?:#.*)?`)

// parse returns the variables of one file. The parser replaces an unset $NAME with nothing. So a
// first pass finds the names that the file refers to, and the second begins with lines that set
// them to [unsetMarker].
func (e *Env) parse(file, text string) (map[string]envValue, error) {
	text = envComment.ReplaceAllString(text, "$1") + "\n"
	var markers strings.Builder
	defined, err := dotenv.UnmarshalWithLookup(text, func(name string) (string, bool) {
		hasDefault := strings.Contains(text, "${"+name+":-") || strings.Contains(text, "${"+name+"-")
		if !hasDefault {
			fmt.Fprintf(&markers, "%s=%s\n", name, unsetMarker)
		}
		return unsetMarker, true
	})
	if err != nil {
		return nil, err
	}
	values, err := dotenv.UnmarshalWithLookup(markers.String()+text, func(name string) (string, bool) {
		if _, overridden := defined[name]; overridden && e.getenv(name) == "" {
			return "", false // The parser takes the value of the earlier line.
		}
		value, set := e.lookup(name)
		return value.text, set
	})
	found := map[string]envValue{}
	for name := range defined {
		found[name] = envValue{text: values[name], file: file}
	}
	return found, err
}

func (e *Env) lookup(name string) (value envValue, set bool) {
	if text := e.getenv(name); text != "" {
		return envValue{text: text}, true
	}
	value, set = e.values[name]
	return value, set
}

// Get returns a variable, and sets e.Err if it is incomplete.
func (e *Env) Get(name string) string {
	value, _ := e.lookup(name)
	if strings.Contains(value.text, unsetMarker) && e.Err == nil { // The unset name may be part of a secret, so it is not shown.
		e.Err = config.Errorf("env_file: in %s, the value of %s has a $NAME that is not set; set it, or put the value in single quotes to keep the $", value.file, name)
	}
	return strings.ReplaceAll(value.text, unsetMarker, "")
}
