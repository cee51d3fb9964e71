package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// noRace is a directive, followed by its reason, that keeps a package with goroutines from the race
// detector in CI. make long ignores it.
const noRace = "//testenv:norace "

// racePackages returns the packages whose tests run with the race detector in CI. Those that link
// the whole server are too slow with it, and are left to make long.
func racePackages() (packages []string, err error) {
	listed, err := exec.Command("go", "list", "-test", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...").Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for _, pkg := range withoutServer(string(listed)) {
		wanted, err := wantsRace(pkg)
		if err != nil {
			return nil, err
		}
		if wanted {
			packages = append(packages, pkg)
		}
	}
	return packages, nil
}

// withoutServer returns the packages whose test binaries do not link internal/node. Each line of
// the list has a package or a test binary, and then all that it imports.
func withoutServer(list string) (packages []string) {
	for line := range strings.Lines(list) {
		paths := strings.Fields(line)
		tested, isTestBinary := strings.CutSuffix(paths[0], ".test")
		if isTestBinary && !slices.Contains(paths[1:], module+"/internal/node") {
			packages = append(packages, strings.Replace(tested, module, ".", 1))
		}
	}
	return packages
}

// wantsRace reports whether the source or the tests in a folder start goroutines, and no file has
// the directive [noRace].
func wantsRace(folder string) (bool, error) {
	paths, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil {
		return false, err
	}
	concurrent := false
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(file.Comments, optsOut) {
			return false, nil
		}
		for node := range ast.Preorder(file) {
			concurrent = concurrent || startsGoroutine(node)
		}
	}
	return concurrent, nil
}

func optsOut(group *ast.CommentGroup) bool {
	return slices.ContainsFunc(group.List, func(c *ast.Comment) bool { return strings.HasPrefix(c.Text, noRace) })
}

func startsGoroutine(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.GoStmt:
		return true
	case *ast.SelectorExpr:
		return node.Sel.Name == "Go" || node.Sel.Name == "AfterFunc"
	case *ast.ImportSpec: // These tests run goroutines that another package starts.
		path := strings.Trim(node.Path.Value, `"`)
		return path == "go.uber.org/goleak" || path == "testing/synctest"
	}
	return false
}
