// Package secrets recognizes the columns that hold passwords, tokens and keys by their names and
// types. Clients get such a column only if a declaration lists it.
package secrets

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// These match names in snake_case.
var (
	secretName = regexp.MustCompile(`passw(or)?d|passphrase|secret|apikey|` +
		`(^|_)(pass|pwd?|token|jwt|hash|hashed|digest|salt|t?otp|pin|ssn|cvv|cvc|encrypted|ciphertext|` +
		`credentials?|(api|private|access|session|signing|encryption|license|auth)_keys?|` +
		`(recovery|backup|reset|verification|invite)_codes?|card_number|session_data)(_|$)|^tokens$`)
	secretNumber = regexp.MustCompile(`passw(or)?d|secret|(^|_)(t?otp|pin|ssn|cvv|cvc|codes?|card_number)(_|$)`)
	secretTable  = regexp.MustCompile(`(^|_)(token|secret|credential|api_key|apikey|verification)s?$`)
	// harmlessWord matches the words that only begin like "secret". Others may be compounds.
	harmlessWord = regexp.MustCompile(`secret(ar(y|ies|ial|iat)|ions?|ive|ly)(_|$)`)
	flagName     = regexp.MustCompile(`^(is|has)_`)
)

// Mark sets [row.Column.Secret] in a table that an adapter has described. foreignKeys names the
// columns of its foreign keys. Clients need those and the primary key to relate rows.
func Mark(t *row.Table, foreignKeys []string) {
	for i, c := range t.Columns {
		isKey := slices.Contains(t.Key, i) || slices.Contains(foreignKeys, c.Name)
		t.Columns[i].Secret = !isKey && Likely(t.Table, c)
	}
}

// Likely reports whether a column of a table looks as if it holds a secret.
func Likely(table string, c row.Column) bool {
	name := snake.Case(c.Name)
	if isTime(c.Type) || flagName.MatchString(name) {
		return false
	}
	c.Name = harmlessWord.ReplaceAllString(name, "word$3")
	return soundsSecret(table, c)
}

// AssumedHarmless reports whether a column sounds secret, but is taken for a time, a flag or a word
// such as "secretary".
func AssumedHarmless(table string, c row.Column) bool {
	return soundsSecret(table, c) && !Likely(table, c)
}

func isTime(t row.Type) bool {
	return t.Kind == row.Timestamp || t.Kind == row.TimestampTZ || timeformat.IsDeclared(row.Column{Type: t})
}

func soundsSecret(table string, c row.Column) bool {
	name := snake.Case(c.Name)
	isIDOrCount := strings.HasSuffix(name, "_id") || strings.HasSuffix(name, "_count")
	if c.Type.Kind == row.Bool || strings.HasSuffix(name, "_at") || c.Type.Kind == row.Int && isIDOrCount {
		return false
	}
	// A number of tokens is a quantity, but a PIN may be stored as a number.
	isNumber := slices.Contains([]row.Kind{row.Int, row.Float, row.Numeric}, c.Type.Kind)
	if isNumber && !secretNumber.MatchString(name) {
		return false
	}
	if secretName.MatchString(name) {
		return true
	}
	return slices.Contains([]string{"key", "value", "code"}, name) && secretTable.MatchString(snake.Case(table))
}
