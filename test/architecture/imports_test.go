package architecture_test

import (
	"cmp"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/tidewire/tidewire"

// layers are the areas of internal, from the top. An area may import itself, those below it, and
// public packages other than the root.
var layers = []string{"cli", "doctor", "server", "node", "write", "live", "rls", "query", "db", "hub", "base"}

// root is the package tidewire.
const root = "."

// publicImports has the highest area that the public packages in a folder may import. Those that
// are not listed may import only base.
var publicImports = map[string]string{
	root: "node", "cmd": "cli", "storage": "db", "client": "db", "ws": "hub",
}

// apart lists groups of folders that must not import each other.
var apart = [][][]string{
	// A program links only the databases that it chooses.
	{{root, "internal/node"}, {"storage"}},
	// A source knows no other source and no protocol, and a protocol knows no source.
	{{"internal/node/channels"}, {"internal/node/queries"}, protocols},
	// A session serves any source in any protocol.
	{{"internal/node/session"}, {"internal/node/channels", "internal/node/queries"}},
	{{"internal/node/session"}, protocols[:2]},
}

var protocols = []string{
	"internal/node/protocol/native", "internal/node/protocol/gows",
	"internal/node/protocol/sse", "internal/node/protocol/fallback",
}

func inArea(pkg, area string) bool { return pkg == area || strings.HasPrefix(pkg, area+"/") }

func inAnyArea(pkg string, areas []string) bool {
	return slices.ContainsFunc(areas, func(area string) bool { return inArea(pkg, area) })
}

// layerOf returns the index of a package's area in layers, or -1.
func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(area string) bool { return inArea(pkg, "internal/"+area) })
}

// highestImport returns the index of the highest layer that a package may import, or -1.
func highestImport(pkg string) int {
	if inArea(pkg, "internal") {
		return layerOf(pkg)
	}
	top, _, _ := strings.Cut(pkg, "/")
	return slices.Index(layers, cmp.Or(publicImports[top], "base"))
}

// whyNotImport returns the rule that an import within this module breaks, or "".
func whyNotImport(pkg, imported string) string {
	from, to := highestImport(pkg), layerOf(imported)
	switch {
	case from < 0 || to < 0 && inArea(imported, "internal"):
		return "one of them is in no layer"
	case to >= 0 && to < from:
		return "that is in a higher layer"
	case imported == root && pkg != "internal/cli/demo": // The demo is an application.
		return "the root is a facade for users"
	}
	for _, groups := range apart {
		own := slices.IndexFunc(groups, func(areas []string) bool { return inAnyArea(pkg, areas) })
		other := slices.IndexFunc(groups, func(areas []string) bool { return inAnyArea(imported, areas) })
		if own >= 0 && other >= 0 && own != other {
			return "the two must stay apart"
		}
	}
	return ""
}

func TestLayersRejectWhatTheyShould(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		pkg, imported string
		allowed       bool
	}{
		{"internal/node/objects", "internal/node/requests", true},
		{"internal/write", "internal/live", true},
		{"internal/live", "wire", true},
		{"storage/postgres", "internal/db/sqltext", true},
		{root, "internal/node", true},
		{"internal/cli/demo", root, true},
		{"internal/server", "internal/doctor", false},
		{"internal/hub", "internal/db/sqltext", false},
		{"internal/live", "internal/node/rowguard", false},
		{"internal/db/sqlitelog", "internal/query", false},
		{"internal/live", "internal/testenv", false},
		{"internal/node/documents", "storage/sqlite", false},
		{"storage/sqlite", "internal/live", false},
		{"internal/node/channels", "internal/node/queries", false},
		{"internal/node/protocol/native", "internal/node/channels", false},
		{"internal/node/session", "internal/node/protocol/native", false},
		{"internal/server", root, false},
		{root, "storage/redis", false},
		{"auth", "internal/db/row", false},
		{"internal/unknown", "wire", false},
	} {
		if why := whyNotImport(c.pkg, c.imported); (why == "") != c.allowed {
			t.Errorf("whyNotImport(%q, %q) = %q, want allowed = %v", c.pkg, c.imported, why, c.allowed)
		}
	}
}

// pure packages stay on the standard library.
var pure = []string{"internal/db/walltime", "internal/db/sqltext", "internal/db/sqldialect", "internal/query/syntax", "internal/query/like", "internal/live/route", "internal/base/rejection", "internal/base/narrowing", "internal/db/sqlinfo", "internal/db/sqltx", "internal/db/rowstream", "internal/base/claims", "internal/base/exact", "wire", "internal/hub/presence", "stream", "mutation", "ackbus", "internal/db/row", "internal/query", "internal/db/feed", "internal/write", "internal/live", "internal/base/backoff", "internal/base/budget", "internal/base/dial"}

// drivers are known to internal/cli, and to the packages that are about them.
var drivers = map[string][]string{
	"github.com/alecthomas/kong":       nil,
	"github.com/KimMachineGun":         {"internal/base/memory"},
	"github.com/knadh/koanf":           {"internal/server/config", "internal/server/configfile"},
	"cel.dev/cel-go":                   {"internal/server/celrules", "internal/server"},
	"github.com/ncruces/go-sqlite3":    {"storage/sqlite", "internal/cli/testdb"},
	"github.com/jackc/pgx":             {"storage/postgres", "storage/postgres/pglog", "storage/postgres/internal/connpool", "internal/server/config", "internal/doctor/checks", "internal/cli/typegen", "internal/cli/testdb"},
	"github.com/go-sql-driver/mysql":   {"storage/mysql", "internal/cli/testdb"},
	"github.com/go-mysql-org/go-mysql": {"storage/mysql"},
	"github.com/redis/rueidis":         {"storage/redis", "ws/redisbridge"},
	"github.com/nats-io/nats.go":       {"storage/nats", "ws/natsbridge"},
}

// goFiles returns the Go files of the product and its tests.
func goFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if _, err := os.Stat(filepath.Join(file, "go.mod")); err == nil && file != "." { // It is another module.
				return filepath.SkipDir
			}
			if name := d.Name(); name == "bench" || name == "scripts" || name == "node_modules" || name == "testdata" || strings.HasPrefix(name, ".") && name != "." {
				return filepath.SkipDir
			}
			return nil
		}
		if strings.HasSuffix(file, ".go") {
			files = append(files, file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestImportsPointOneWay(t *testing.T) {
	t.Parallel()
	for _, file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		pkg := path.Dir(filepath.ToSlash(file))
		if inAnyArea(pkg, []string{"examples", "test", "internal/testenv"}) {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range f.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			if rest, ours := strings.CutPrefix(imported, module); ours {
				rest = path.Clean("./" + rest)
				if why := whyNotImport(pkg, rest); why != "" {
					t.Errorf("%s: package %q may not import %q: %s", file, pkg, rest, why)
				}
				continue
			}
			if slices.Contains(pure, pkg) && strings.Contains(strings.Split(imported, "/")[0], ".") {
				t.Errorf("%s: a pure package imports %s", file, imported)
			}
			for driver, owners := range drivers {
				if strings.HasPrefix(imported, driver) && pkg != "internal/cli" && !slices.Contains(owners, pkg) {
					t.Errorf("%s: only internal/cli and %q may import %s", file, owners, imported)
				}
			}
		}
	}
}

// TestMain runs the tests in the root of the repository.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	m.Run()
}
