package typegen

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/server/config"
)

var patternParameter = regexp.MustCompile(`\{[^}]*\}`)

// family is the channels, the durable streams or the documents of a configuration.
type family struct {
	kind     string // Channel, Stream or Document
	patterns []string
}

// familiesOf returns the patterns that get a definition. One with * or ** gets none, because it has
// no name for the part that varies.
func familiesOf(cfg config.Config) (families []family) {
	add := func(kind, pattern string) {
		if strings.Contains(pattern, "*") {
			return
		}
		if len(families) == 0 || families[len(families)-1].kind != kind {
			families = append(families, family{kind: kind})
		}
		last := &families[len(families)-1]
		last.patterns = append(last.patterns, pattern)
	}
	for _, c := range cfg.Channels {
		add("Channel", c.Pattern)
	}
	for _, s := range cfg.DurableStreams {
		add("Stream", s.Pattern)
	}
	for _, d := range cfg.Documents {
		add("Document", d.Pattern)
	}
	return families
}

// familyImport returns the local name of a function such as defineChannel, and its entry in the
// import. A query or mutation of that name keeps it.
func (t *typeModel) familyImport(f family) (name, entry string) {
	exported := "define" + f.kind
	name = unused(exported, t.declaredNames())
	return name, importOf(exported, name)
}

// declaredNames returns the constants of the queries and mutations. Those of entities end in
// Record, so no channel can have one.
func (t *typeModel) declaredNames() map[string]bool {
	names := map[string]bool{}
	for _, q := range t.Queries {
		names[identifier(q.Definition.Name)] = true
	}
	for _, m := range t.Mutations {
		names[identifier(m.Name)] = true
	}
	return names
}

// writeFamily names each definition after the literal parts of its pattern: org.{org}.feed becomes
// orgFeedChannel. Patterns that would share a name include their parameters in it.
func (t *typeModel) writeFamily(b *bytes.Buffer, f family) {
	short := func(pattern string) string {
		return identifier(patternParameter.ReplaceAllString(pattern, "") + "." + f.kind)
	}
	uses := map[string]int{}
	for _, pattern := range f.patterns {
		uses[short(pattern)]++
	}
	define, _ := t.familyImport(f)
	taken := t.declaredNames()
	taken[define] = true
	for _, pattern := range f.patterns {
		id := short(pattern)
		if uses[id] > 1 {
			id = identifier(pattern + "." + f.kind)
		}
		id = unused(id, taken)
		taken[id] = true
		fmt.Fprintf(b, "\n%s %s(%s)\n", export(id), define, quoted(pattern))
	}
}

// unused appends underscores to id until it is not taken.
func unused(id string, taken map[string]bool) string {
	for taken[id] {
		id += "_"
	}
	return id
}
