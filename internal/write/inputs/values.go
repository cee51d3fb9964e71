package inputs

import (
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Interval has inclusive bounds as decimal texts, which JavaScript cannot round. An empty one is no
// bound.
type Interval struct {
	Min string `json:"min,omitempty"`
	Max string `json:"max,omitempty"`
}

func intervalOf(b Bounds) (Interval, error) {
	var texts [2]string
	for i, bound := range []any{b.Min, b.Max} {
		if bound == nil {
			continue
		}
		raw, err := json.Marshal(bound)
		if err != nil || numberOf(raw) == nil {
			return Interval{}, fmt.Errorf("%v is not a number", bound)
		}
		texts[i] = textOf(raw)
	}
	in := Interval{texts[0], texts[1]}
	if in.Min != "" && in.violation(parseNumber(in.Min)) != "" {
		return in, fmt.Errorf("min %s is greater than max %s, so no value fits", in.Min, in.Max)
	}
	return in, nil
}

// counts reports whether the bounds can be those of a length.
func (in Interval) counts() bool {
	for _, bound := range []string{in.Min, in.Max} {
		if _, err := strconv.ParseUint(bound, 10, 31); bound != "" && err != nil {
			return false
		}
	}
	return true
}

// violation returns the bound that a number fails, such as "at most 9", or "".
func (in Interval) violation(n *big.Rat) string {
	switch {
	case in.Min != "" && n.Cmp(parseNumber(in.Min)) < 0:
		return "at least " + in.Min
	case in.Max != "" && n.Cmp(parseNumber(in.Max)) > 0:
		return "at most " + in.Max
	}
	return ""
}

// decimal bounds the digits and the exponent, so that exact comparisons stay cheap.
var decimal = regexp.MustCompile(`^-?\d{1,400}(\.\d{1,400})?([eE][+-]?\d{1,3})?$`)

// parseNumber returns nil for a text that is no finite decimal number.
func parseNumber(text string) *big.Rat {
	if !decimal.MatchString(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(text)
	return n
}

func numberOf(raw json.RawMessage) *big.Rat { return parseNumber(textOf(raw)) }

func count(n int) *big.Rat { return big.NewRat(int64(n), 1) }

func isString(raw json.RawMessage) bool { return raw[0] == '"' }

// textOf returns the content of a string, and the JSON of anything else.
func textOf(raw json.RawMessage) string {
	var text string
	if !isString(raw) || json.Unmarshal(raw, &text) != nil {
		return string(raw)
	}
	return text
}

// matches reports whether a value stands for an allowed one.
func matches(allowed, raw json.RawMessage) bool {
	if want := parseNumber(string(allowed)); want != nil {
		got := numberOf(raw)
		return got != nil && got.Cmp(want) == 0
	}
	return isString(allowed) == isString(raw) && textOf(allowed) == textOf(raw)
}

var typeNouns = map[string]string{
	"bool": "true or false", "int": "a whole number", "number": "a number", "text": "a string", "uuid": "a UUID",
	"date": "a date", "timestamp": "a date and time", "timestamptz": "a date and time with an offset", "bytes": "base64",
}

const (
	datePattern   = `^\d{4}-\d\d-\d\d`
	timePattern   = datePattern + `[T ]([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?`
	offsetPattern = `(Z|[+-][01]\d:[0-5]\d)`
)

var formats = map[string]*regexp.Regexp{
	"uuid":        regexp.MustCompile(`(?i)^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$`),
	"bytes":       regexp.MustCompile(`^[A-Za-z\d+/]*={0,2}$`),
	"date":        regexp.MustCompile(datePattern + `$`),
	"timestamp":   regexp.MustCompile(timePattern + offsetPattern + `?$`),
	"timestamptz": regexp.MustCompile(timePattern + offsetPattern + `$`),
}

func hasType(typ string, raw json.RawMessage) bool {
	switch typ {
	case "":
		return true
	case "bool":
		return string(raw) == "true" || string(raw) == "false"
	case "int", "number":
		n := numberOf(raw)
		return n != nil && (typ == "number" || n.IsInt())
	case "text":
		return isString(raw)
	}
	text := textOf(raw)
	switch {
	case !isString(raw) || !formats[typ].MatchString(text):
		return false
	case typ == "uuid":
		return true
	case typ == "bytes":
		return len(text)%4 == 0
	}
	_, err := time.Parse(time.DateOnly, text[:len(time.DateOnly)])
	return err == nil
}

// bytesOf returns the size of a string's value.
func bytesOf(typ, text string) int {
	if typ == "bytes" {
		return len(strings.TrimRight(text, "=")) * 3 / 4
	}
	return len(text)
}
