package cli

import (
	"fmt"
	"testing"
)

// configWithMutations returns a file with notes, and a backend that is never called.
func configWithMutations(t *testing.T, mutations string) string {
	path, _ := sqliteFile(t, "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT, kind TEXT NOT NULL, secret TEXT)")
	return writeConfig(t, openConfig+"database: sqlite:"+path+`
app: {url: "http://127.0.0.1:1", secret: a-secret-of-more-than-thirty-two-bytes}
entities: [{name: note, from: notes, writable: [title, kind], hide: [secret]}]
mutations:
`+mutations)
}

func TestDeclaredInputsNarrowTheGeneratedTypes(t *testing.T) {
	t.Parallel()
	out := mustRun(t, "types", "-c", configWithMutations(t, `
- name: add
  entity: note
  insert: {title: $title, kind: $kind}
  input: [{name: title, length: {min: 0, max: 80}, aliases: label}, {name: kind, in: [text, list], default: text}]
  guard: public
- {name: addAll, steps: [{entity: note, each: $all, insert: {kind: $item.kind}}], input: [{name: all.kind, in: [a]}], guard: public}
- {name: clear, sql: ["DELETE FROM notes WHERE id = $id"], input: [{name: id, type: int, optional: true}], guard: public}
- name: book
  call: /book
  input: [{name: day, type: date, default: 2027-01-02}, {name: tags, list: true, default: []}, {name: more, default: {a: 1}}]
  guard: public`))
	for _, want := range []string{
		"{ kind?: 'text' | 'list'; title: string;", `{"name":"title","aliases":["label"],"type":"text","length":{"min":"0","max":"80"}}`,
		"{ all: ReadonlyArray<{ kind: 'a' }> }", "{ id?: number | null }",
		"{ day?: string; tags?: ReadonlyArray<unknown>;", `"default":"2027-01-02"`, `"default":[]`, `"default":{"a":1}`,
	} {
		wantInText(t, out, want)
	}
}

func TestInputsThatDoNotFitTheirWriteAreRejected(t *testing.T) {
	t.Parallel()
	const (
		update = "entity: note, update: {title: $title}, "
		list   = "steps: [{entity: note, each: $all, key: {id: $item.id}, update: {kind: $item.kind}}], "
	)
	for mutation, want := range map[string]string{
		update + "input: [{name: titel}]":                `input "titel": the mutation does not use it`,
		update + "input: [{name: title, default: a}]":    "would overwrite the stored title",
		update + "input: [{name: title, aliases: [id]}]": "is another input",
		update + "input: [{name: title, in: []}]":        "no value fits",
		list + "input: [{name: all.kind, default: a}]":   "would overwrite the stored kind",
		list + "input: [{name: all.title}]":              "does not use it",
		list + "input: [{name: all, max: 3}]":            "add list: true",
	} {
		_, _, err := tw(t, nil, "types", "-c", configWithMutations(t, "- {name: m, guard: public, "+mutation+"}"))
		wantInText(t, fmt.Sprint(err), want)
	}
}
