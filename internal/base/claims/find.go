package claims

import (
	"slices"
	"strings"
)

// FindPaths returns the claim paths that SQL mentions, except $actor.id. It is for diagnostics: it
// also finds those in strings and comments.
func FindPaths(sql string) (paths [][]string) {
	for _, rest := range strings.Split(sql, "$actor.")[1:] {
		path, _, err := ScanPath(rest)
		if err == nil && path[0] != "id" && !slices.ContainsFunc(paths, func(p []string) bool { return slices.Equal(p, path) }) {
			paths = append(paths, path)
		}
	}
	return paths
}
