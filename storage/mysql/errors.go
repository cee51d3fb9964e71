package mysql

import (
	"crypto/tls"
	"errors"
	"fmt"

	driver "github.com/go-sql-driver/mysql"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// ErrConfig means that the options, the server's settings or the grants are wrong, so that trying
// again is futile.
var ErrConfig = errors.New("mysql: invalid configuration")

// Error is a fatal [Finding]. It matches [ErrConfig].
type Error struct {
	Code       Code
	Cause, Fix string
}

func (e *Error) Error() string { return fmt.Sprintf("%s: %s: %s", e.Code, e.Cause, e.Fix) }

// Is reports whether target is [ErrConfig].
func (e *Error) Is(target error) bool { return target == ErrConfig }

// fatal returns an [*Error] for each fatal finding, or nil.
func fatal(findings []Finding) error {
	var all []error
	for _, f := range findings {
		if f.Fatal {
			all = append(all, &Error{Code: f.Code, Cause: f.Cause, Fix: f.Fix})
		}
	}
	return errors.Join(all...)
}

// The numbers of the server's errors that the adapter tells apart.
const (
	errDatabaseDenied  = 1044
	errAccessDenied    = 1045
	errNoDatabase      = 1049
	errNoColumn        = 1054
	errSyntax          = 1064
	errHostDenied      = 1130
	errTableDenied     = 1142
	errNoTable         = 1146
	errLockTimeout     = 1205
	errPrivilege       = 1227
	errNotSupported    = 1235
	errNoFunction      = 1305
	errTableChanged    = 1412
	errTooManyPrepared = 1461
	errPasswordNeeded  = 1698
	errInsecure        = 3159
)

// number returns that of an error of the server, and zero for any other error.
func number(err error) uint16 {
	if failed, ok := errors.AsType[*driver.MySQLError](err); ok {
		return failed.Number
	}
	return 0
}

// stateError adds the method by which shared code finds the SQLSTATE of an error.
type stateError struct {
	error
	state string
}

func (e stateError) SQLState() string { return e.state }
func (e stateError) Unwrap() error    { return e.error }

// classify adds the meaning that package feed has for an error of a statement.
func classify(err error) error {
	failed, ok := errors.AsType[*driver.MySQLError](err)
	if !ok {
		return err
	}
	err = stateError{err, string(failed.SQLState[:])}
	switch failed.Number {
	case errNoColumn, errNoTable, errTableChanged:
		return fmt.Errorf("%w: %w", feed.ErrAltered, err)
	case errSyntax, errNotSupported, errNoFunction:
		return fmt.Errorf("%w: %w", feed.ErrStatement, err)
	}
	return err
}

// connectError tells a server that refuses the connection from one that does not answer.
func connectError(config *driver.Config, err error) error {
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch number(err) {
	case errDatabaseDenied, errAccessDenied, errNoDatabase, errHostDenied, errPasswordNeeded, errInsecure:
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	switch {
	case isUntrusted:
		return fmt.Errorf("%w: %w; name the server's certificate authority in ssl-ca", ErrConfig, err)
	case errors.Is(err, driver.ErrNoTLS):
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return fmt.Errorf("mysql: connecting to %s: %w", config.Addr, err)
}
