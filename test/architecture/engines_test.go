package architecture_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
)

// engineOwners are the areas that may test the engine freely: the adapters, the dialect with its
// lower half, and the support of tests.
var engineOwners = []string{
	"storage", "internal/db/sqldialect", "internal/db/row", "internal/db/sqltext", "internal/db/timeformat",
	"internal/testenv", "test",
}

// engineFeatures are the files of two features that exist only for some engines, and may test the
// engine too: the ledger of reused keys, and the filter of the columns in responses.
var engineFeatures = []string{
	"internal/node/keyreuse/*.go", "internal/node/keyreuse/*/*.go", "internal/db/sqlitelog/*.go",
	"internal/node/documents/reuse_*.go", "internal/node/objects/withheld*.go",
	"internal/write/audience*.go", "internal/write/returning*.go",
	"internal/query/admission*.go", "internal/query/deny_list*.go", "internal/query/candidates/*.go",
	"internal/write/exposure/*.go", "internal/base/narrowing/*.go",
}

// engineSwitches counts, by file, the switches over engines in shared code. A new database needs a
// case in each. Before adding one, look for a reason that package sqldialect could give.
var engineSwitches = map[string]int{
	"internal/server/ruletimes/sample.go":    1,
	"internal/cli/scaffold/policies.go":      1,
	"internal/node/documents/key_columns.go": 1,
	"internal/node/documents/queue.go":       1,
	"internal/query/correlation.go":          1,
	"internal/query/expression.go":           4,
	"internal/query/guard.go":                1,
	"internal/query/search.go":               2,
	"internal/write/rules.go":                1,
}

// otherEngineTests counts, by file, the comparisons with an engine and the keys that name one.
var otherEngineTests = map[string]int{
	"internal/server/database.go": 3, // the table of adapters
}

// engineNames are the constants of [row.Engine].
var engineNames = []string{"PostgreSQL", "SQLite", "MySQL"}

func namesEngine(e ast.Expr) bool {
	s, ok := e.(*ast.SelectorExpr)
	return ok && fmt.Sprint(s.X) == "row" && slices.Contains(engineNames, s.Sel.Name)
}

// rejectsEngine reports whether a clause is a default that calls sqldialect.Unknown, or the query
// compiler's method for it.
func rejectsEngine(clause *ast.CaseClause) bool {
	for node := range ast.Preorder(clause) {
		if s, ok := node.(*ast.SelectorExpr); ok && (s.Sel.Name == "Unknown" || s.Sel.Name == "unknownEngine") {
			return clause.List == nil
		}
	}
	return false
}

// countEngineTests returns the number of switches that reject an unknown engine, and that of all
// other tests of the engine.
func countEngineTests(f *ast.File) (switches, others int) {
	for node := range ast.Preorder(f) {
		switch n := node.(type) {
		case *ast.BinaryExpr:
			if namesEngine(n.X) || namesEngine(n.Y) {
				others++
			}
		case *ast.KeyValueExpr:
			if namesEngine(n.Key) {
				others++
			}
		case *ast.SwitchStmt:
			overEngines, rejects := false, false
			for _, statement := range n.Body.List {
				clause := statement.(*ast.CaseClause)
				overEngines = overEngines || slices.ContainsFunc(clause.List, namesEngine)
				rejects = rejects || rejectsEngine(clause)
			}
			if overEngines && rejects {
				switches++
			} else if overEngines {
				others++
			}
		}
	}
	return switches, others
}

func TestEngineTestsAreRecognized(t *testing.T) {
	t.Parallel()
	for code, want := range map[string][2]int{
		"_ = e == row.SQLite":                                                {0, 1},
		"_ = row.PostgreSQL != e":                                            {0, 1},
		"_ = map[row.Engine]int{row.SQLite: 1}":                              {0, 1},
		"switch e { case row.SQLite: }":                                      {0, 1},
		"switch e { case row.SQLite: ; default: usePostgres() }":             {0, 1},
		"switch e { case row.SQLite: ; default: panic(sqldialect.Unknown) }": {1, 0},
		"_ = row.Type{Engine: row.SQLite}":                                   {0, 0},
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() { "+code+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if switches, others := countEngineTests(f); [2]int{switches, others} != want {
			t.Errorf("%s: got %d switches and %d other tests, want %v", code, switches, others, want)
		}
	}
}

func belongsToEngineFeature(file string) bool {
	return slices.ContainsFunc(engineFeatures, func(pattern string) bool {
		matches, _ := path.Match(pattern, file)
		return matches
	})
}

func TestSharedCodeAsksTheDialect(t *testing.T) {
	t.Parallel()
	for _, file := range goFiles(t) {
		file = filepath.ToSlash(file)
		if strings.HasSuffix(file, "_test.go") || inAnyArea(path.Dir(file), engineOwners) || belongsToEngineFeature(file) {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		switches, others := countEngineTests(f)
		if switches != engineSwitches[file] {
			t.Errorf("%s has %d switches over engines, but engineSwitches lists %d", file, switches, engineSwitches[file])
		}
		if others > otherEngineTests[file] {
			t.Errorf("%s tests the engine %d times, want at most %d: ask package sqldialect for a reason", file, others, otherEngineTests[file])
		}
	}
}

// unknownDatabase has an engine without a dialect.
type unknownDatabase struct{ feed.Database }

func (unknownDatabase) Engine() row.Engine { return 200 }

func TestDeclarationsRejectAnEngineWithoutADialect(t *testing.T) {
	t.Parallel()
	db := unknownDatabase{feed.NewMemory()}
	engine := live.New(live.Options{Database: db})
	entity := live.Entity{Name: "card", From: "cards"}
	list := query.Definition{Name: "cards", From: "cards"}
	_, ofCompile := query.Compile(list, &row.Table{Engine: db.Engine(), Columns: []row.Column{{Name: "id"}}, Key: []int{0}})
	_, ofWrite := write.New("clear", write.Definition{SQL: []string{"DELETE FROM cards"}}, entity, db)
	steps := write.Definition{Steps: []write.Step{{Entity: "card", Insert: map[string]any{"id": 1}}}}
	_, ofSteps := write.NewSteps("add", steps, func(string) (live.Entity, bool) { return entity, true }, db)
	for name, err := range map[string]error{
		"DeclareEntity": engine.DeclareEntity(entity), "Declare": engine.Declare(list),
		"Compile": ofCompile, "New": ofWrite, "NewSteps": ofSteps,
	} {
		if err == nil || !strings.Contains(err.Error(), "engine 200 is not supported") {
			t.Errorf("%s: got the error %v, want one that names the engine", name, err)
		}
	}
}
