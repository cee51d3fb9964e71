package endpoints

import (
	"crypto/sha256"
	"regexp"
	"slices"
	"sync"
)

const maxAllowedWrites = 500

var (
	// write matches the statements that a page must not repeat unless Tidewire has allowed that.
	write = regexp.MustCompile(`(?is)\A(\s|--[^\n]*\n|/\*[^*]*\*+([^/*][^*]*\*+)*/)*` +
		`(with\b.*\b)?(insert|update|delete|replace|merge|call)\b`)
	literal = regexp.MustCompile(`'[^']*'|\b\d+\b`)
)

// form is the hash of a write's text without its literals.
type form [sha256.Size]byte

func formOf(sql string) form { return sha256.Sum256(literal.ReplaceAll([]byte(sql), nil)) }

// formsOf returns the forms of the writes among statements.
func formsOf(statements []string) (forms []form) {
	for _, sql := range statements {
		if write.MatchString(sql) {
			forms = append(forms, formOf(sql))
		}
	}
	return forms
}

// allowedWrites remembers the writes for which Tidewire has not paused a page, so that such a page
// may poll during an outage. It may be used concurrently.
type allowedWrites struct {
	mu    sync.Mutex // guards below
	forms []form     // the latest last
}

// add remembers the writes among a page's statements.
func (a *allowedWrites) add(statements []string) {
	for _, added := range formsOf(statements) {
		a.mu.Lock()
		others := slices.DeleteFunc(a.forms, func(f form) bool { return f == added })
		a.forms = append(others[max(0, len(others)+1-maxAllowedWrites):], added)
		a.mu.Unlock()
	}
}

// hasAll reports whether each write among a page's statements has been allowed.
func (a *allowedWrites) hasAll(statements []string) bool {
	forms := formsOf(statements)
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.ContainsFunc(forms, func(f form) bool { return !slices.Contains(a.forms, f) })
}
