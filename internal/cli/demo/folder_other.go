//go:build !unix

package demo

import "io/fs"

// ours is always true: here each user has a folder for temporary files.
func ours(fs.FileInfo) bool { return true }
