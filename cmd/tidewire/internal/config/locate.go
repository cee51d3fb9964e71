package config

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/wire"
)

// leadingKey matches the key that an error starts with, and the field after a declaration's name,
// as in: queries[2] "board": order: …
var leadingKey = regexp.MustCompile(`^(?:unknown key |')?([\w.\[\]-]+)(?: "[^"]*": (\w+))?`)

// Locate adds to a configuration error the line of the key that it starts with, unless the
// environment or a flag overrides that key. It returns other errors unchanged.
func Locate(err error, file []byte, getenv func(string) string, flags map[string]any) error {
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		parts := slices.Clone(e.Unwrap())
		if err.Error() != errors.Join(parts...).Error() { // it has text of its own
			return err
		}
		for i, part := range parts {
			parts[i] = Locate(part, file, getenv, flags)
		}
		return errors.Join(parts...)
	case *wire.Error:
		m := leadingKey.FindStringSubmatch(e.Message)
		var doc yaml.Node
		if e.Code != wire.CodeConfigInvalid || m == nil || getenv(EnvName(m[1])) != "" || flags[m[1]] != nil ||
			yaml.Unmarshal(file, &doc) != nil || len(doc.Content) == 0 {
			return err
		}
		path := strings.FieldsFunc(m[1]+"."+m[2], func(r rune) bool { return strings.ContainsRune(".[]", r) })
		if line := lineOf(doc.Content[0], path); line > 0 {
			return &wire.Error{Code: e.Code, Message: fmt.Sprintf("%s (line %d)", e.Message, line), Err: e.Err}
		}
	}
	return err
}

// lineOf returns the line of the deepest part of a path that the file has, or 0.
func lineOf(n *yaml.Node, path []string) int {
	if len(path) == 0 {
		return 0
	}
	for i, child := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode && strconv.Itoa(i) == path[0]:
			return max(child.Line, lineOf(child, path[1:]))
		case n.Kind == yaml.MappingNode && i%2 == 0 && child.Value == path[0]:
			return max(child.Line, lineOf(n.Content[i+1], path[1:]))
		}
	}
	return 0
}

var reportedLine = regexp.MustCompile(`^yaml: (line \d+: )?`)

// relocate corrects the line of a syntax error. The parser names the start of the enclosing block;
// the mistake is on the first line up to which the file already gives the same error.
func relocate(file []byte, err error) error {
	lines := bytes.SplitAfter(file, []byte("\n"))
	i := sort.Search(len(lines)-1, func(i int) bool {
		again := yaml.Unmarshal(bytes.Join(lines[:i+1], nil), new(yaml.Node))
		return again != nil && again.Error() == err.Error()
	})
	hint := ""
	if bytes.Contains(lines[i], []byte(`: "`)) || bytes.Contains(lines[i], []byte(`: '`)) {
		hint = `; a value that starts with a quote must be quoted as a whole, as in '"createdAt" DESC'`
	}
	return fmt.Errorf("line %d: %s%s", i+1, reportedLine.ReplaceAllString(err.Error(), ""), hint)
}
