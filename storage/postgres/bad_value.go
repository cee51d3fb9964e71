package postgres

import (
	"errors"
	"regexp"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

var (
	// inParameter matches the context of an error in the conversion of a parameter. No other field
	// of the error tells.
	inParameter = regexp.MustCompile(`(?m)^(unnamed portal|portal ".*") parameter \$\d`)
	// valueParsers are the source files of PostGIS, and of the parsers of text search and ltree.
	valueParsers = regexp.MustCompile(`^(lwgeom|geography|gserialized|tsquery|tsvector_parser|ltree_io)`)
)

// isBadValue reports whether a type has rejected a value. The code alone does not tell: PostGIS
// reports that as an internal error, and some other types as an error in the statement's syntax.
func isBadValue(err error) bool {
	const internalError, syntaxError = "XX000", "42601"
	e, raised := errors.AsType[*pgconn.PgError](err)
	if !raised || e.Code != internalError && e.Code != syntaxError && !sqlinfo.DependsOnData(e.Code) {
		return false
	}
	return inParameter.MatchString(e.Where) || valueParsers.MatchString(e.File)
}

// isBadParameter reports whether that value is a parameter, so that no change of rows can help.
func isBadParameter(err error) bool {
	e, _ := errors.AsType[*pgconn.PgError](err)
	return isBadValue(err) && inParameter.MatchString(e.Where)
}
