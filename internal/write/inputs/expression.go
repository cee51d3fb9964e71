package inputs

import (
	"regexp"
	"strings"
)

var (
	functionCall = regexp.MustCompile(`(?i)^([a-z_][\w.]*\(('.*'|\d*)\)|current_(timestamp|date))$`)
	bareVariable = regexp.MustCompile(`^(actor\.\S+|new\.uuid\w*)$`)
	readsClock   = regexp.MustCompile(`(?i)now|time|date|epoch`)
)

// ExpressionFix returns what to write in place of a declared value that looks like an expression,
// which a mutation would store as text. It returns "" for any other value.
func ExpressionFix(value string) string {
	switch {
	case bareVariable.MatchString(value):
		return "write $" + value
	case !functionCall.MatchString(value):
		return ""
	case strings.Contains(strings.ToLower(value), "uuid"):
		return "write $new.uuid"
	case readsClock.MatchString(value):
		return "write $now"
	}
	return "make it the column's default in the database, or use sql"
}
