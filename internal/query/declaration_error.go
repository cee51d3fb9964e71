package query

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// DeclarationError is an error about one declaration.
type DeclarationError struct {
	Kind string // rule, set, entity, query or mutation
	Name string
	Err  error
}

// Errorf returns a [DeclarationError] whose cause is made by [fmt.Errorf].
func Errorf(kind, name, format string, args ...any) error {
	return &DeclarationError{kind, name, fmt.Errorf(format, args...)}
}

// Invalidf is [Errorf] for an error that also wraps [ErrDefinition].
func Invalidf(kind, name, format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrDefinition, Errorf(kind, name, format, args...))
}

func (e *DeclarationError) Error() string { return fmt.Sprintf("%s %q: %v", e.Kind, e.Name, e.Err) }

// Unwrap returns the cause.
func (e *DeclarationError) Unwrap() error { return e.Err }

// ReasonOf returns the text of an error for a message that names its declaration itself. The error
// may name it on several levels, since the rules of an entity or a mutation are compiled as queries
// of the same name.
func ReasonOf(name string, err error) string {
	if named, ok := errors.AsType[*DeclarationError](err); ok && named.Name == name {
		return ReasonOf(name, named.Err)
	}
	return strings.TrimPrefix(err.Error(), "query: ")
}

// IsMistake reports whether an error means that a declaration does not fit its database, and not
// that the database has failed to answer.
func IsMistake(err error) bool {
	mistakes := []error{ErrDefinition, feed.ErrNoTable, feed.ErrTableUnfit, feed.ErrStatement, row.ErrUnknownZone}
	return slices.ContainsFunc(mistakes, func(mistake error) bool { return errors.Is(err, mistake) })
}
