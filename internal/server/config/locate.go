package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/wire"
)

// leadingKey matches the key that an error starts with, and the field after a declaration's name,
// as in: queries[2] "board": order: …
var leadingKey = regexp.MustCompile(`^(?:unknown key |')?([\w.\[\]-]+)(?: "[^"]*": (?:its )?(\w+))?`)

// Locate adds to a configuration error the place of the key that it starts with, and advice, unless
// the environment or a flag overrides that key. It returns other errors unchanged.
func Locate(err error, file []byte, getenv func(string) string, flags map[string]any, imports ...File) error {
	return locate(err, parseOnce(file, imports), getenv, flags)
}

func locate(err error, files func() []parsedFile, getenv func(string) string, flags map[string]any) error {
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		parts := slices.Clone(e.Unwrap())
		if err.Error() != errors.Join(parts...).Error() { // it has text of its own
			return err
		}
		for i, part := range parts {
			parts[i] = locate(part, files, getenv, flags)
		}
		return errors.Join(parts...)
	case *wire.Error:
		m := leadingKey.FindStringSubmatch(e.Message)
		if e.Code != wire.CodeConfigInvalid || m == nil || getenv(EnvName(m[1])) != "" || flags[m[1]] != nil {
			return err
		}
		path := strings.FieldsFunc(m[1]+"."+m[2], func(r rune) bool { return strings.ContainsRune(".[]", r) })
		at := placeOf(path, files())
		if at.line == 0 {
			return err
		}
		message := withAdvice(e.Message, at)
		if at.file != "" { // The position in a list is that within the file.
			message = strings.Replace(message, "["+path[1]+"]", fmt.Sprintf("[%d]", at.index), 1)
		}
		return &wire.Error{Code: e.Code, Message: fmt.Sprintf("%s (%s)", message, at), Err: e.Err}
	}
	return err
}

// place is where the deepest part of a path is written that the files have.
type place struct {
	file     string // empty for the main file
	index    int    // of the declaration in its list within an imported file
	line     int    // zero if no part is written
	key      string
	value    *yaml.Node
	inBraces bool
}

func (p place) String() string {
	if p.file == "" {
		return fmt.Sprint("line ", p.line)
	}
	return p.inFull()
}

func (p place) inFull() string {
	return fmt.Sprintf("line %d of %s", p.line, cmp.Or(p.file, "the main file"))
}

// parsedFile is the main file or an imported one.
type parsedFile struct {
	path     string
	root     *yaml.Node
	settings map[string]any
}

// parseOnce returns a function that parses the files at its first call. The main file is the first.
func parseOnce(main []byte, imports []File) func() []parsedFile {
	return sync.OnceValue(func() (files []parsedFile) {
		for _, f := range slices.Concat([]File{{Data: main}}, imports) {
			parsed := parsedFile{path: f.Path, root: rootOf(f.Data)}
			_ = parsed.root.Decode(&parsed.settings) // A malformed file has an error of its own.
			files = append(files, parsed)
		}
		return files
	})
}

// placeOf takes a path in the joined configuration.
func placeOf(path []string, files []parsedFile) place {
	if len(files) == 1 || len(path) < 2 || !slices.Contains(importable, path[0]) {
		return place{}.within(files[0].root, path)
	}
	index, _ := strconv.Atoi(path[1]) // A position follows the name of a list.
	for _, f := range files {
		items, _ := f.settings[path[0]].([]any)
		if index < len(items) {
			return place{file: f.path, index: index}.within(f.root, slices.Concat(path[:1], []string{strconv.Itoa(index)}, path[2:]))
		}
		index -= len(items)
	}
	return place{}
}

// rootOf returns an empty node for a file that is empty or malformed.
func rootOf(data []byte) *yaml.Node {
	var doc yaml.Node
	if yaml.Unmarshal(data, &doc) != nil || len(doc.Content) == 0 {
		return &yaml.Node{}
	}
	return doc.Content[0]
}

// within follows a path from a node, as far as that has it.
func (p place) within(n *yaml.Node, path []string) place {
	if len(path) == 0 {
		return p
	}
	for i, child := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode && strconv.Itoa(i) == path[0]:
			p.value = child
		case n.Kind == yaml.MappingNode && i%2 == 0 && child.Value == path[0]:
			p.value = n.Content[i+1]
		default:
			continue
		}
		p.line = child.Line
		p.key = path[0]
		p.inBraces = n.Style&yaml.FlowStyle != 0
		return p.within(p.value, path[1:])
	}
	return p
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
	hint := syntaxAdvice(lines[:i+1], err.Error())
	return fmt.Errorf("line %d: %s%s", i+1, reportedLine.ReplaceAllString(err.Error(), ""), hint)
}
