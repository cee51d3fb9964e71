package architecture_test

import (
	"fmt"
	"go/ast"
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

// A layer may import itself and the layers below it. An area is a package with all below its path,
// and a package belongs to the longest area that contains it.
var layers = [][]string{
	{"internal"},
	{"wire", "hub", "stream", "auth", "mutation", "presence", "object"},
	{"live", "internal/db"},
	{"node", "internal/node", "storage"},
	{root},
	{"cmd"},
}

// root is the package tidewire.
const root = "."

// apart lists groups of areas that must not import each other.
var apart = [][][]string{
	{{"node", "internal/node"}, {"storage"}},
	// A source knows no other source and no protocol, and a protocol knows no source.
	{{"internal/node/channels"}, {"internal/node/queries"}, {"internal/node/protocol/native", "internal/node/protocol/gows", "internal/node/protocol/sse", "internal/node/protocol/fallback"}},
	// A session serves any source in any protocol.
	{{"internal/node/session"}, {"internal/node/channels", "internal/node/queries", "internal/node/protocol/native", "internal/node/protocol/gows"}},
}

// standalone says what the areas outside the layers may import, beside their own packages. Nothing
// but cmd and these rows imports them.
var standalone = map[string][]string{
	"ackbus":  {"wire"},
	"client":  {"wire", "presence", "internal/db/row", "internal/base/backoff", "internal/base/claims", "internal/base/fault", "internal/base/nested", "internal/base/rawjson", "internal/base/rowedit"},
	"console": {},
	"demo":    {root, "auth", "client/durable", "stream", "storage/sqlite", "internal/query", "internal/db/row", "internal/base/exact"},
	"ws":      {"hub", "auth", "internal/base/backoff", "internal/base/budget", "internal/base/exact", "internal/testenv"},
}

// exceptions are the imports that the rules would reject.
var exceptions = map[string]string{
	"internal/node/protocol/gows": "ws", // It speaks that library's protocol.
}

func inArea(pkg, area string) bool { return pkg == area || strings.HasPrefix(pkg, area+"/") }

func inAnyArea(pkg string, areas []string) bool {
	return slices.ContainsFunc(areas, func(area string) bool { return inArea(pkg, area) })
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(pkg string) int {
	layer, longest := -1, 0
	for i, areas := range layers {
		for _, area := range areas {
			if inArea(pkg, area) && len(area) > longest {
				layer = i
				longest = len(area)
			}
		}
	}
	return layer
}

// whyNotImport returns the rule that an import within this module breaks, or "".
func whyNotImport(pkg, imported string) string {
	area, _, _ := strings.Cut(pkg, "/")
	if allowed, ok := standalone[area]; ok {
		if inArea(imported, area) || slices.Contains(allowed, imported) {
			return ""
		}
		return "its row in standalone does not list that"
	}
	if area == "cmd" || exceptions[pkg] == imported {
		return ""
	}
	from, to := layerOf(pkg), layerOf(imported)
	switch {
	case from < 0 || to < 0:
		return "one of them is in no layer"
	case from < to:
		return "that is in a higher layer"
	case pkg == root && inArea(imported, "storage"):
		return "a program links only the databases that it chooses"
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
		{"storage/postgres", "internal/db/sqltext", true},
		{root, "internal/node/session", true},
		{"internal/server", "demo", true},
		{"internal/base/budget", "wire", false},
		{"hub", "internal/db/sqltext", false},
		{"live", "internal/node/rowguard", false},
		{"internal/rls", "storage/postgres", false},
		{"internal/node/documents", "storage/sqlite", false},
		{"storage/sqlite", "internal/node/access", false},
		{"internal/node/channels", "internal/node/queries", false},
		{"internal/node/protocol/native", "internal/node/channels", false},
		{"internal/node/session", "internal/node/protocol/native", false},
		{"internal/node/session", root, false},
		{root, "storage/redis", false},
		{root, "client", false},
		{"client", "hub", false},
		{"unknown", "wire", false},
	} {
		if why := whyNotImport(c.pkg, c.imported); (why == "") != c.allowed {
			t.Errorf("whyNotImport(%q, %q) = %q, want allowed = %v", c.pkg, c.imported, why, c.allowed)
		}
	}
}

// pure packages stay on the standard library.
var pure = []string{"internal/db/walltime", "internal/db/sqltext", "internal/db/sqldialect", "internal/query/syntax", "internal/query/like", "internal/live/route", "internal/base/rejection", "internal/base/narrowing", "internal/db/sqlinfo", "internal/db/sqltx", "internal/db/rowstream", "internal/base/claims", "internal/base/exact", "wire", "presence", "stream", "mutation", "ackbus", "internal/db/row", "internal/query", "internal/db/feed", "internal/write", "live", "internal/base/backoff", "internal/base/budget", "internal/base/dial"}

// drivers are known to cmd/tidewire, and to the packages that are about them.
var drivers = map[string][]string{
	"github.com/alecthomas/kong":       nil,
	"github.com/KimMachineGun":         nil,
	"github.com/knadh/koanf":           {"internal/server/config"},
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
		if pkg == "cmd/tidewire" || strings.HasPrefix(pkg, "examples/") || strings.HasPrefix(pkg, "test/") || pkg == "internal/testenv/app" {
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
				if strings.HasPrefix(imported, driver) && !slices.Contains(owners, pkg) {
					t.Errorf("%s: only cmd/tidewire and %q may import %s", file, owners, imported)
				}
			}
		}
	}
}

// accessors are the functions that may call attach.Of, in alphabetical order.
var accessors = []string{
	"activity.TrackerOf", "barrier.ValveCloserOf", "claims.TokenReaderOf", "clients.SessionsOf",
	"clients.WritesOf", "committed.ServiceOf", "exactkey.Of",
	"exposure.GuardInputsOf", "exposure.GuardIsPublicOf", "exposure.NarrowedOf", "exposure.ResponderOf",
	"health.Of", "inputs.RulesOf", "livehooks.Of",
	"logbatch.AppenderOf", "logs.AnnexesOf", "mutation.narrowedOf", "objectlog.LinkOf", "offered.By", "query.Of",
	"requests.LinksOf", "resultcost.ListerOf", "rowcheck.EngineOf", "rowguard.LinkOf", "rulecost.Of", "sqlinfo.AttachedOf",
	"timeformat.ObserverOf",
}

func TestOnlyNamedAccessorsReachAttachedValues(t *testing.T) {
	t.Parallel()
	var users []string
	for _, file := range goFiles(t) {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range f.Decls {
			user := file
			if function, ok := decl.(*ast.FuncDecl); ok {
				user = f.Name.Name + "." + function.Name.Name
			}
			for node := range ast.Preorder(decl) {
				if s, ok := node.(*ast.SelectorExpr); ok && s.Sel.Name == "Of" && fmt.Sprint(s.X) == "attach" {
					users = append(users, user)
				}
			}
		}
	}
	slices.Sort(users)
	if !slices.Equal(users, accessors) {
		t.Errorf("attach.Of is used in\n%q, want\n%q", users, accessors)
	}
}

// TestMain runs the tests in the root of the repository.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	m.Run()
}
