package typegen

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// localLine follows the first line of a module that was generated with --local. The first line is
// the same in all, because `tidewire dev` recognizes its own files by it.
const localLine = "// Options: --local\n"

// IsLocal reports whether a module says that it was generated with --local.
func IsLocal(module []byte) bool {
	_, rest, _ := bytes.Cut(module, []byte("\n"))
	return bytes.HasPrefix(rest, []byte(localLine))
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
	if t.local {
		b.WriteString(localLine)
	}
	var imports []string
	for _, f := range familiesOf(t.cfg) {
		_, entry := t.familyImport(f)
		imports = append(imports, entry)
	}
	if len(t.entities) > 0 {
		imports = append(imports, "defineEntity")
	}
	if len(t.Mutations) > 0 {
		imports = append(imports, "defineMutation")
	}
	if len(t.Queries) > 0 {
		imports = append(imports, "defineQuery")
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
	return b.Bytes()
}
