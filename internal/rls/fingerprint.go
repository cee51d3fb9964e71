package rls

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/survey"
)

var names = regexp.MustCompile(`"(?:[^"]|"")+"|[\pL\pN_$]+`)

// Fingerprint changes with a table's policies and grants, with the functions that the policies
// name, and when row-level security is switched on or off for a table that they name.
func Fingerprint(db *survey.Database, t *survey.Table) string {
	parts := []string{fmt.Sprint(t.Policies)}
	seen := map[string]bool{}
	for i := 0; i < len(parts); i++ {
		for _, name := range names.FindAllString(parts[i], -1) {
			if name = identifier(name); seen[name] {
				continue
			}
			seen[name] = true
			for _, f := range db.Functions {
				if f.Name == name {
					parts = append(parts, fmt.Sprintln(f.Body, f.Args, f.Definer != "", f.Strict, f.Settings))
				}
			}
		}
	}
	for _, inner := range db.Tables {
		if inner.RowSecurity && (inner == t || seen[inner.Table]) {
			parts = append(parts, inner.String())
		}
	}
	sum := sha256.Sum256(fmt.Append(nil, strings.Fields(strings.Join(parts, " ")), t.Grants))
	return fmt.Sprintf("%x", sum[:6])
}
