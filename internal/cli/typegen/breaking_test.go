package typegen

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const notesModule = `export interface NotesRow {
  readonly id: number
  readonly 'due-at': string | null
  readonly state: 'a|b' | 'it\'s <'
  readonly tags: ReadonlyArray<{ readonly name: string; readonly hue: number }>
}
export const notes = defineQuery<{ ids: readonly number[]; order?: 'new' | 'old' }, NotesRow>('notes', { fingerprint: 'a' })
export const table = defineQuery<{ filter?: tw.Filter<{ cost: number; size: 's' | 'm' }, { owners: { age: number; nick: string } }>; sort?: tw.Sort<'cost' | 'size'> }, object>('table')
export const add = defineMutation<{ body: string; pin?: boolean }, { readonly key: number }, Entities>('add', { input: [{"name":"body","length":{"max":"80"}}] })
export const sweep = defineMutation<tw.DeclaredInput<MutationTypes, 'sweep', tw.NoInput>, tw.DeclaredResult<MutationTypes, 'sweep', null>>('sweep')
export const roomChannel = defineChannel('room.{id}')
`

func TestBreakingChanges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		edits []string
		want  string
	}{
		{[]string{"  readonly id", "  readonly more: string\n  readonly id"}, ""},
		{[]string{"string | null", "string"}, ""},
		{[]string{"pin?: boolean", "pin?: boolean | null; kind?: string"}, ""},
		{[]string{"'new' | 'old'", "string"}, ""},
		{[]string{`"80"`, `"100"`}, ""},
		{[]string{"{id}", "{room}"}, ""},
		{[]string{"('add', {", "('create', { aliases: ['add'],"}, ""},
		{[]string{"body:", "text:", `"body"`, `"text","aliases":["body"]`}, ""},
		{[]string{"cost: number;", "cost: number | null; weight: number;"}, ""},
		{[]string{"age: number;", "age: number; city: string;"}, ""},
		{[]string{"{ owners:", "{ teams: { city: string }; owners:"}, ""},
		{[]string{"'cost' |", "'cost' | 'weight' |"}, ""},
		{[]string{"cost: number; ", ""}, `query "table": input filter.cost was removed`},
		{[]string{"age: number; ", ""}, `query "table": input filter.owners.age was removed`},
		{[]string{", { owners: { age: number; nick: string } }", ""}, `query "table": input filter.owners was removed`},
		{[]string{"'s' | 'm'", "'s'"}, `query "table": input filter.size changed`},
		{[]string{"'cost' | ", ""}, `query "table": input sort changed from 'cost' | 'size' to 'size'`},
		{[]string{"'due-at'", "due"}, `query "notes": column due-at was removed`},
		{[]string{"; readonly hue: number", ""}, `query "notes": column tags.hue was removed`},
		{[]string{"id: number", "id: number | null"}, `query "notes": column id changed from number to number | null`},
		{[]string{"'a|b'", "'a|b' | 'c'"}, `query "notes": column state changed`},
		{[]string{"'new' | 'old'", "'new'"}, `query "notes": input order changed`},
		{[]string{"number[]", "string[]"}, `query "notes": input ids changed from number to string`},
		{[]string{"('notes'", "('all'"}, `query "notes": was removed`},
		{[]string{"('add'", "('create'"}, `mutation "add": was removed`},
		{[]string{"pin?", "pin"}, `mutation "add": input pin is now required`},
		{[]string{"; pin?: boolean", ""}, `mutation "add": input pin was removed`},
		{[]string{`"80"`, `"9"`}, `mutation "add": input body has stricter limits`},
		{[]string{"key:", "key?:"}, `mutation "add": result key may now be missing`},
		{[]string{"tw.NoInput", "{ list: number }"}, `mutation "sweep": input list is now required`},
		{[]string{"room.{", "hall.{"}, `channel "room.{id}": was removed`},
	} {
		next := strings.NewReplacer(c.edits...).Replace(notesModule)
		got := breakingChanges([]byte(notesModule), []byte(next))
		if next == notesModule || len(got) != min(len(c.want), 1) || len(got) == 1 && !strings.HasPrefix(got[0], c.want) {
			t.Errorf("after %q: %q, want %q", c.edits, got, c.want)
		}
	}
}

func FuzzBreakingChanges(f *testing.F) {
	files, _ := filepath.Glob("../testdata/*.gen.ts*")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		if got := breakingChanges(text, text); got != nil {
			f.Errorf("%s breaks itself: %q", name, got)
		}
		f.Add(text)
	}
	f.Add([]byte("export const a = defineQuery<,>()\nexport const b = defineMutation<{, '>(', { input: [null] })"))
	f.Fuzz(func(t *testing.T, old []byte) {
		for _, change := range breakingChanges(old, []byte(notesModule)) {
			if strings.Contains(change, "\n") {
				t.Errorf("%q has several lines", change)
			}
		}
	})
}
