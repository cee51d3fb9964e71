package main

import (
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"
)

// exportList is the file beside the first baseline that names the intended new exports.
const exportList = "new-exports.txt"

// isGuarded reports whether a package is public mostly so that other packages of this module can
// use it. An export that is made for them would be frozen by the next release.
func isGuarded(pkg string) bool {
	return strings.HasPrefix(pkg, "node/") || slices.Contains([]string{"live", "live/query", "hub"}, pkg)
}

// guardedExports returns names such as hub.Options and hub.Options.Logger.
func guardedExports(pkgs []*types.Package, module string) (names []string) {
	for _, p := range pkgs {
		pkg := strings.TrimPrefix(p.Path(), module+"/")
		if !isGuarded(pkg) {
			continue
		}
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			names = append(names, pkg+"."+name)
			for _, member := range exportedMembers(object) {
				names = append(names, pkg+"."+name+"."+member)
			}
		}
	}
	return names
}

// exportedMembers returns the fields and methods of a type, also those of the type behind an alias.
func exportedMembers(object types.Object) (names []string) {
	named, ok := types.Unalias(object.Type()).(*types.Named)
	if _, isType := object.(*types.TypeName); !isType || !ok {
		return nil
	}
	add := func(member types.Object) {
		if member.Exported() {
			names = append(names, member.Name())
		}
	}
	for method := range named.Methods() {
		add(method)
	}
	if s, ok := named.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			add(field)
		}
	}
	return names
}

// checkNewExports rejects the current names that no release has and the list does not name.
func checkNewExports(current, released []string, listPath string) error {
	list, err := os.ReadFile(listPath)
	if err != nil {
		return err
	}
	known := map[string]bool{}
	for _, name := range released {
		known[name] = true
	}
	for line := range strings.Lines(string(list)) {
		name, _, _ := strings.Cut(line, "#")
		known[strings.TrimSpace(name)] = true
	}
	unlisted := slices.DeleteFunc(current, func(name string) bool { return known[name] })
	if len(unlisted) > 0 {
		return fmt.Errorf("new exports that a release would freeze; keep them internal, or add them to %s if users need them:\n%s",
			listPath, strings.Join(unlisted, "\n"))
	}
	return nil
}
