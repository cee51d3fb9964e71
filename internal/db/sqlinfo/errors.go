package sqlinfo

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// dataClasses are the classes of PostgreSQL's errors that the same statement gets again with the
// same input and rows. Class 42 is not among them, because a deployment may create what is missing.
var dataClasses = []string{
	"21", "22", "54", // A subquery has several rows, or a value is invalid or too large.
	"23", "44", // A constraint fails.
	"09", "20", "27", "2F", "38", "39", "P0", // A trigger or another function fails.
}

// DependsOnData reports whether an SQLSTATE blames the input or the rows, so a retry is futile.
func DependsOnData(state string) bool {
	return slices.ContainsFunc(dataClasses, func(class string) bool { return strings.HasPrefix(state, class) })
}

var numberedParam = regexp.MustCompile(`\$\d+`)

// NameParams returns an error of the database whose text has names in place of $1, $2 and so on.
func NameParams(err error, names []string) error {
	return &rewordedError{err, numberedParam.ReplaceAllStringFunc(err.Error(), func(param string) string {
		if n, _ := strconv.Atoi(param[1:]); n >= 1 && n <= len(names) {
			return "$" + names[n-1]
		}
		return param
	})}
}

type rewordedError struct {
	cause error
	text  string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }
