package main

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestReleasedFlagsExist(t *testing.T) {
	t.Parallel()
	parser, err := kong.New(&cli{})
	if err != nil {
		t.Fatal(err)
	}
	flags := commandSurface("tidewire", parser.Model.Node)
	testenv.Released(t, "../../test/compat/testdata/flags.txt", flags)
	testenv.Released(t, "../../test/compat/testdata/e2545df/flags.txt", flags)
	testenv.Released(t, "../../test/compat/testdata/084b307f/flags.txt", flags)
	testenv.Released(t, "../../test/compat/testdata/bb17bb23/flags.txt", flags)
	testenv.Released(t, "../../test/compat/testdata/dc46299f/flags.txt", flags)
	testenv.Released(t, "../../test/compat/testdata/ea809360/flags.txt", flags)
}

// commandSurface lists a command, its arguments and flags, and those of its subcommands.
func commandSurface(path string, n *kong.Node) []string {
	lines := []string{path}
	for i, arg := range n.Positional {
		lines = append(lines, fmt.Sprintf("%s argument %d: %s", path, i+1, arg.Name))
	}
	for _, f := range n.Flags {
		lines = append(lines, path+" --"+f.Name)
		if f.Short != 0 {
			lines = append(lines, fmt.Sprintf("%s --%s -%c", path, f.Name, f.Short))
		}
	}
	for _, child := range n.Children {
		lines = append(lines, commandSurface(path+" "+child.Name, child)...)
	}
	return lines
}

// Environment variables are derived from the keys, so this covers them too.
func TestReleasedConfigKeysExist(t *testing.T) {
	t.Parallel()
	loaded := reflect.TypeOf((*serveCmd).load).Out(0) // the configuration that serve reads
	keys := configSurface("", loaded)
	testenv.Released(t, "../../test/compat/testdata/config-keys.txt", keys)
	testenv.Released(t, "../../test/compat/testdata/e2545df/config-keys.txt", keys)
	testenv.Released(t, "../../test/compat/testdata/084b307f/config-keys.txt", keys)
	testenv.Released(t, "../../test/compat/testdata/bb17bb23/config-keys.txt", keys)
	testenv.Released(t, "../../test/compat/testdata/dc46299f/config-keys.txt", keys)
	testenv.Released(t, "../../test/compat/testdata/ea809360/config-keys.txt", keys)
}

func configSurface(prefix string, t reflect.Type) (keys []string) {
	for t.Kind() == reflect.Slice || t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	const maxDepth = 5 // a section may contain itself
	if t.Kind() != reflect.Struct || strings.Count(prefix, ".") == maxDepth {
		return nil
	}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("koanf"), ","); name != "" && name != "-" {
			keys = append(append(keys, prefix+name), configSurface(prefix+name+".", f.Type)...)
		}
	}
	return keys
}
