// Command apicheck fails if a module's public Go API is incompatible with a baseline.
//
//	apicheck [-record] MODULE_DIR BASELINE
//
// Each release after the first has a folder beside BASELINE, with a file of the same name. All of
// them are checked. A new export of node/*, live, live/query or hub fails too, unless the file
// new-exports.txt beside BASELINE names it.
//
// The comparison is apidiff's. Unlike the apidiff command, it stores the baseline compressed and
// without source positions or internal packages, so the file can be committed.
package main

import (
	"bytes"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"go/token"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("apicheck: ")
	recording := flag.Bool("record", false, "write the baseline; only for a release")
	if flag.Parse(); flag.NArg() != 2 {
		log.Fatal("usage: apicheck [-record] MODULE_DIR BASELINE")
	}
	current, err := load(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	action := checkAll
	if *recording {
		action = record
	}
	if err := action(current, flag.Arg(1)); err != nil {
		log.Fatal(err)
	}
}

// load returns the packages that other modules can import.
func load(dir string) (*apidiff.Module, error) {
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes | packages.NeedModule}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(all) > 0 || len(all) == 0 {
		return nil, fmt.Errorf("the module in %s does not build", dir)
	}
	module := &apidiff.Module{Path: all[0].Module.Path}
	for _, p := range all {
		private := strings.Contains(p.PkgPath+"/", "/internal/") || strings.Contains(p.PkgPath, "/node_modules/")
		if !private && p.Name != "main" && p.Types.Scope().Len() > 0 {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module, nil
}

// export is the export data of one package. A baseline is a gzipped gob of a slice of them.
type export struct {
	Path string
	Data []byte
}

func record(current *apidiff.Module, path string) error {
	prune(current.Packages, current.Path, map[*types.Package]bool{})
	var exports []export
	for _, p := range current.Packages {
		var data bytes.Buffer
		if err := gcexportdata.Write(&data, token.NewFileSet(), p); err != nil {
			return err
		}
		exports = append(exports, export{p.Path(), data.Bytes()})
	}
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	if err := errors.Join(gob.NewEncoder(z).Encode(exports), z.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, out.Bytes(), 0o644)
}

// prune reduces every declared type to what apidiff compares. Unexported members, and the members
// of third-party types, would pull most dependencies into the baseline.
func prune(pkgs []*types.Package, module string, seen map[*types.Package]bool) {
	for _, p := range pkgs {
		if seen[p] {
			continue
		}
		seen[p] = true
		prune(p.Imports(), module, seen)
		thirdParty := strings.Contains(p.Path(), ".") && !strings.HasPrefix(p.Path(), module)
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if named, ok := object.Type().(*types.Named); ok && named.Obj() == object && named.TypeParams() == nil {
				pruneType(named, thirdParty)
			}
		}
	}
}

func pruneType(t *types.Named, opaque bool) {
	name, underlying := t.Obj(), t.Underlying()
	if s, ok := underlying.(*types.Struct); ok {
		fields := slices.DeleteFunc(slices.Collect(s.Fields()), func(f *types.Var) bool { return opaque || !f.Exported() && !f.Embedded() })
		if !types.Comparable(s) { // it must stay so
			fields = append(fields, types.NewField(token.NoPos, name.Pkg(), "_", types.NewSlice(types.Typ[types.Int]), false))
		}
		underlying = types.NewStruct(fields, nil)
	} else if opaque && types.IsInterface(t) {
		underlying = types.NewInterfaceType(nil, nil)
	}
	methods := slices.DeleteFunc(slices.Collect(t.Methods()), func(m *types.Func) bool { return opaque || !m.Exported() })
	*t = *types.NewNamed(name, underlying, methods) // in place: other types point to it
}

// checkAll checks the first baseline and those of later releases.
func checkAll(current *apidiff.Module, first string) error {
	later, err := filepath.Glob(filepath.Join(filepath.Dir(first), "*", filepath.Base(first)))
	if err != nil {
		return err
	}
	var problems []error
	var releasedNames []string
	for _, path := range append([]string{first}, later...) {
		released, err := read(path)
		if err != nil {
			return err
		}
		problems = append(problems, check(current, released, path))
		releasedNames = append(releasedNames, guardedExports(released, current.Path)...)
	}
	list := filepath.Join(filepath.Dir(first), exportList)
	problems = append(problems, checkNewExports(guardedExports(current.Packages, current.Path), releasedNames, list))
	return errors.Join(problems...)
}

// read returns the packages of a baseline.
func read(path string) ([]*types.Package, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var exports []export
	if err := gob.NewDecoder(z).Decode(&exports); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var released []*types.Package
	for _, e := range exports {
		p, err := gcexportdata.Read(bytes.NewReader(e.Data), token.NewFileSet(), map[string]*types.Package{}, e.Path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		released = append(released, p)
	}
	return released, nil
}

func check(current *apidiff.Module, released []*types.Package, path string) error {
	var broken []string
	for _, change := range apidiff.ModuleChanges(&apidiff.Module{Path: current.Path, Packages: released}, current).Changes {
		if !change.Compatible && !isInternalMove(change.Message) {
			broken = append(broken, change.Message)
		}
	}
	if len(broken) > 0 {
		return fmt.Errorf("incompatible changes to the released API in %s:\n%s", path, strings.Join(broken, "\n"))
	}
	return nil
}

// internalFolders matches the folders between internal and the name of a package.
var internalFolders = regexp.MustCompile(`/internal/(\w+/)*`)

// isInternalMove reports whether a type has changed only in the folder of an internal package,
// which users cannot name. apidiff describes a change only as text.
func isInternalMove(message string) bool {
	_, change, _ := strings.Cut(internalFolders.ReplaceAllString(message, "/internal/"), ": changed from ")
	from, to, found := strings.Cut(change, " to ")
	return found && from == to
}
