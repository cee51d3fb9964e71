// Package admintest holds the black-box tests of the admin API. They live here because their node
// has CEL guards, which only the binary may import.
package admintest
