package mysql

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// The server cannot compare a column with a text that its character set lacks, as an emoji in
// utf8mb3, nor two columns of different collations. Repeating such a read would not help.
const (
	errMixOfTwo      = 1267 // MariaDB also reports a parameter in this way.
	errMixOfThree    = 1270
	errMixOfMany     = 1271
	errUnconvertible = 3988
)

// IsBadValue reports whether an error is that of a type which has rejected a value.
func (*Database) IsBadValue(err error) bool {
	switch number(err) {
	case errMixOfTwo, errMixOfThree, errMixOfMany, errUnconvertible:
		return true
	}
	return errors.Is(err, errValue)
}

// IsBadParameter reports whether an error is that of a type which has rejected a parameter.
func (*Database) IsBadParameter(err error) bool { return number(err) == errUnconvertible }

// CheckSelects returns an error for each statement that compares columns whose collations do not go
// together, so that it can never run. Any other failure is left to the statement's execution.
func (d *Database) CheckSelects(ctx context.Context, selects []string) map[string]error {
	failures := map[string]error{}
	for _, sql := range selects {
		switch err := d.tryToPrepare(ctx, sql); number(err) {
		case errMixOfTwo, errMixOfThree, errMixOfMany:
			failures[sql] = fmt.Errorf("%w: %w; give the compared columns the same collation", feed.ErrStatement, err)
		}
	}
	return failures
}
