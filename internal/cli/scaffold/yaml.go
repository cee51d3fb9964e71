package scaffold

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

var (
	plainInFlow  = regexp.MustCompile(`^[A-Za-z_$]([\w$. =]*\w)?$`)
	plainInBlock = regexp.MustCompile(`^[A-Za-z_$(][\w$. =<>(),'"-]*[\w)'"]$`)
	notAString   = regexp.MustCompile(`^(?i:true|false|null|yes|no|on|off|y|n)$`)
)

// scalar returns a YAML string that is valid anywhere. Go's escapes are a subset of YAML's.
func scalar(text string) string {
	switch {
	case plainInFlow.MatchString(text) && !notAString.MatchString(text):
		return text
	case strings.Contains(text, `"`) && Printable(text) == text:
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	}
	return strconv.Quote(text)
}

// condition is [scalar] outside of braces, where SQL rarely needs quotes.
func condition(text string) string {
	if plainInBlock.MatchString(text) && !notAString.MatchString(text) {
		return text
	}
	return scalar(text)
}

// Literal returns a YAML string for a key in which ${NAME} would be expanded.
func Literal(text string) string { return scalar(strings.ReplaceAll(text, "${", "$${")) }

func sequence(names []string) string {
	var items []string
	for _, name := range names {
		items = append(items, Literal(name))
	}
	return "[" + strings.Join(items, ", ") + "]"
}

// wrappedSequence returns a key of a query with its [sequence], in lines of readable length.
func wrappedSequence(key string, names []string) string {
	const indent, width = "    ", 100
	lines := []string{indent + key + ": [" + Literal(names[0])}
	for _, name := range names[1:] {
		item, last := Literal(name), len(lines)-1
		if len(lines[last]+", "+item) < width {
			lines[last] += ", " + item
		} else {
			lines = append(lines, indent+"  "+item)
		}
	}
	return strings.TrimPrefix(strings.Join(lines, ",\n"), indent) + "]"
}

// mapping is a YAML flow mapping that keeps its order.
type mapping []string

// set adds a string, unless it is empty.
func (m *mapping) set(key, value string) {
	if value != "" {
		*m = append(*m, scalar(key)+": "+scalar(value))
	}
}

func (m mapping) String() string { return "{" + strings.Join(m, ", ") + "}" }

// Printable returns text from the database as one line that is safe in a comment or a terminal.
func Printable(text string) string {
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}
