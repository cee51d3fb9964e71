package architecture_test

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// publicPackages are the packages that a program in another module can import.
var publicPackages = []string{
	".",
	"ackbus",
	"auth",
	"client",
	"client/durable",
	"mutation",
	"object",
	"storage/mysql",
	"storage/nats",
	"storage/postgres",
	"storage/postgres/pglog",
	"storage/redis",
	"storage/sqlite",
	"stream",
	"wire",
	"ws",
	"ws/bridge",
	"ws/natsbridge",
	"ws/redisbridge",
}

func publicPaths() (paths []string) {
	for _, pkg := range publicPackages {
		paths = append(paths, path.Join(module, pkg))
	}
	return paths
}

func isPrivate(pkg string) bool { return slices.Contains(strings.Split(pkg, "/"), "internal") }

// goList runs go list in the root of the module, and returns the words that it prints.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	return strings.Fields(string(out))
}

func TestOnlyListedPackagesArePublic(t *testing.T) {
	t.Parallel()
	const libraries = `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`
	got := slices.DeleteFunc(goList(t, "-e", "-f", libraries, "./..."), isPrivate)
	if diff := cmp.Diff(publicPaths(), got); diff != "" {
		t.Errorf("move a package that users do not need under internal/ (-want +got):\n%s", diff)
	}
}

// loadPublicPackages returns the types of the public packages, as the compiler has exported them.
func loadPublicPackages(t *testing.T) (packages []*types.Package) {
	t.Helper()
	paths := publicPaths()
	files := goList(t, append([]string{"-export", "-f", "{{.Export}}"}, paths...)...)
	open := func(pkg string) (io.ReadCloser, error) {
		return os.Open(files[slices.Index(paths, pkg)])
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", open)
	for _, name := range paths {
		pkg, err := imports.Import(name)
		if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, pkg)
	}
	return packages
}

// nodeMethods lists, by their type, the methods that are exported only so that the node or the
// binary can call them. Their signatures may have private types.
var nodeMethods = map[string][]string{
	"Call": {"Narrowing"},
	"Database": {
		"AnalyzeSelect", "CheckPooler", "CheckPublishing", "CheckSQL", "CheckWrites", "Engine",
		"Evaluate", "Gate", "LockWaits", "ObserveOmissions", "Obstacles", "PolicyCatalog",
		"Prefetch", "ProfileTable", "Read", "Run", "RunOrShare", "RunShared", "Signature", "Since",
		"TableWithoutKey",
		"Survey", "Table",
	},
	"Row":    {"Complete"},
	"Store":  {"AppendBatch"},
	"Stream": {"AppendBatch"},
}

// A surface collects the private types that a user meets in exported declarations.
type surface struct {
	aliased map[*types.TypeName]bool // the types that a public package names by an alias
	seen    map[types.Type]bool
	unnamed map[string]string // where each private type without a public name was met first
}

// visit follows a type through all that a user can reach from it: fields, methods and signatures.
func (s *surface) visit(where string, typ types.Type) {
	typ = types.Unalias(typ)
	if s.seen[typ] {
		return
	}
	s.seen[typ] = true
	switch typ := typ.(type) {
	case *types.Named:
		s.visitNamed(where, typ)
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() {
				s.visit(where+"."+field.Name(), field.Type())
			}
		}
	case *types.Signature:
		s.visit(where, typ.Params())
		s.visit(where, typ.Results())
	case *types.Tuple:
		for v := range typ.Variables() {
			s.visit(where, v.Type())
		}
	case *types.Map:
		s.visit(where, typ.Key())
		s.visit(where, typ.Elem())
	case interface{ Elem() types.Type }:
		s.visit(where, typ.Elem())
	}
}

func (s *surface) visitNamed(where string, typ *types.Named) {
	for argument := range typ.TypeArgs().Types() {
		s.visit(where, argument)
	}
	pkg := typ.Obj().Pkg()
	if pkg == nil || !inArea(pkg.Path(), module) {
		return
	}
	if isPrivate(pkg.Path()) && !s.aliased[typ.Obj()] {
		s.unnamed[typ.String()] = where
		return
	}
	s.visit(where, typ.Underlying())
	methods := types.NewMethodSet(types.NewPointer(typ))
	if types.IsInterface(typ) {
		methods = types.NewMethodSet(typ)
	}
	for method := range methods.Methods() {
		name := method.Obj().Name()
		if token.IsExported(name) && !slices.Contains(nodeMethods[typ.Obj().Name()], name) {
			s.visit(where+"."+name, method.Type())
		}
	}
}

// exportedObjects returns what a package declares under exported names.
func exportedObjects(pkg *types.Package) (objects []types.Object) {
	for _, name := range pkg.Scope().Names() {
		if token.IsExported(name) {
			objects = append(objects, pkg.Scope().Lookup(name))
		}
	}
	return objects
}

func TestUsersCanNameEveryTypeOfTheAPI(t *testing.T) {
	t.Parallel()
	packages := loadPublicPackages(t)
	s := surface{
		aliased: map[*types.TypeName]bool{},
		seen:    map[types.Type]bool{},
		unnamed: map[string]string{},
	}
	for _, pkg := range packages {
		for _, object := range exportedObjects(pkg) {
			_, isType := object.(*types.TypeName)
			if named, ok := types.Unalias(object.Type()).(*types.Named); ok && isType {
				s.aliased[named.Obj()] = true
			}
		}
	}
	for _, pkg := range packages {
		for _, object := range exportedObjects(pkg) {
			s.visit(pkg.Name()+"."+object.Name(), object.Type())
		}
	}
	for _, typ := range slices.Sorted(maps.Keys(s.unnamed)) {
		t.Errorf("%s has the private type %s: give it a public alias", s.unnamed[typ], typ)
	}
}
