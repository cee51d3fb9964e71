package claims

import "slices"

// Optional lists the claims that an actor may rightly lack. Each is the name of a claim, or a path
// such as o.id.
type Optional []string

// Covers reports whether a path is that of an optional claim, or lies inside one.
func (o Optional) Covers(path []string) bool {
	return slices.ContainsFunc(o, func(name string) bool {
		if len(path) > 0 && path[0] == name {
			return true
		}
		prefix, n, err := ScanPath(name)
		return err == nil && n == len(name) && len(prefix) <= len(path) && slices.Equal(prefix, path[:len(prefix)])
	})
}
