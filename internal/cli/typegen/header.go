package typegen

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Options are the flags that change a module. The zero value has none.
type Options struct {
	// Local allows for optimistic rows, and adds what offline results need.
	Local bool
	// ORM gives rows and inputs camelCase names and Dates.
	ORM bool
}

// Flags returns the options as a command line has them, each after a space.
func (o Options) Flags() (flags string) {
	if o.Local {
		flags += " --local"
	}
	if o.ORM {
		flags += " --orm"
	}
	return flags
}

// optionsPrefix begins the second line of a module that was generated with options. The first line
// is the same in all, because `tidewire dev` recognizes its own files by it.
const optionsPrefix = "// Options:"

// OptionsOf returns the options with which a module says that it was generated.
func OptionsOf(module []byte) Options {
	_, rest, _ := strings.Cut(string(module), "\n")
	line, _, _ := strings.Cut(rest, "\n")
	if !strings.HasPrefix(line, optionsPrefix) {
		return Options{}
	}
	flags := strings.Fields(line)
	return Options{Local: slices.Contains(flags, "--local"), ORM: slices.Contains(flags, "--orm")}
}

// packageType refers to a type of the package, and makes the header import them.
func (t *typeModel) packageType(name string) string {
	if t.namespace == "" {
		t.namespace = unused("tw", t.declaredNames())
	}
	return t.namespace + "." + name
}

// header returns the module's first lines, once the rest has been written.
func (t *typeModel) header() []byte {
	var b bytes.Buffer
	b.WriteString("// Written by `tidewire types`. Do not edit.\n")
	if flags := t.Flags(); flags != "" {
		b.WriteString(optionsPrefix + flags + "\n")
	}
	var imports, translated []string
	for _, f := range familiesOf(t.cfg) {
		_, entry := t.familyImport(f)
		imports = append(imports, entry)
	}
	if len(t.entities) > 0 {
		imports = append(imports, "defineEntity")
	}
	if len(t.Mutations) > 0 {
		translated = append(translated, "defineMutation")
	}
	if len(t.Queries) > 0 {
		translated = append(translated, "defineQuery")
	}
	if !t.ORM {
		imports = append(imports, translated...)
	}
	slices.Sort(imports)
	if t.namespace != "" {
		fmt.Fprintf(&b, "import type * as %s from 'tidewire'\n", t.namespace)
	}
	if len(imports) > 0 {
		fmt.Fprintf(&b, "import { %s } from 'tidewire'\n", strings.Join(imports, ", "))
	} else {
		b.WriteString("export {}\n")
	}
	if t.ORM {
		t.importORM(&b, translated)
	}
	return b.Bytes()
}

// importORM imports the functions that define queries and mutations from tidewire/orm, together
// with whatever else the module uses of that entry.
func (t *typeModel) importORM(b *bytes.Buffer, imports []string) {
	if t.usesJSON {
		fmt.Fprintf(b, "import type { %s } from 'tidewire/orm'\n", ormJSON)
	}
	if len(t.entities) > 0 {
		imports = append(imports, importOf("registerEntities", t.registerName()))
	}
	if len(imports) > 0 {
		fmt.Fprintf(b, "import { %s } from 'tidewire/orm'\n", strings.Join(imports, ", "))
	}
}

// importOf returns the entry of an import that gives an export a local name.
func importOf(exported, local string) string {
	if local == exported {
		return local
	}
	return exported + " as " + local
}
