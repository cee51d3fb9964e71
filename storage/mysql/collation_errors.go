package mysql

import (
	"context"
	"errors"
	"fmt"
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

// CheckCollations returns an error if a statement compares columns whose collations do not go
// together, so that it can never run. Any other failure is left to the statement's execution.
func (d *Database) CheckCollations(ctx context.Context, sql string) error {
	switch err := d.tryToPrepare(ctx, sql); number(err) {
	case errMixOfTwo, errMixOfThree, errMixOfMany:
		return fmt.Errorf("%w; give the compared columns the same collation", err)
	}
	return nil
}
