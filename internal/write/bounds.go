package write

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
)

const (
	// maxMembers is the most columns that a table has in either database.
	maxMembers = 2000
	// maxDepth bounds the nesting of JSON, which clients process recursively.
	maxDepth = 256
	// maxExponents bounds the sum of an input's exponents: PostgreSQL writes out every digit.
	maxExponents = 100_000
)

// members reads a JSON object, which may be missing or null. It rejects repeated names. The
// values may share the memory of raw.
func members(raw json.RawMessage) (map[string]json.RawMessage, error) {
	return query.ObjectUpTo(raw, maxMembers)
}

// measure returns the depth of valid JSON and the sum of the magnitudes of its exponents.
func measure(raw json.RawMessage) (deepest int, exponents uint64) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	for depth := 0; ; deepest = max(deepest, depth) {
		t, err := d.Token()
		if err != nil {
			return deepest, exponents
		}
		switch t {
		case json.Delim('['), json.Delim('{'):
			depth++
		case json.Delim(']'), json.Delim('}'):
			depth--
		}
		number, _ := t.(json.Number)
		if i := strings.IndexAny(string(number), "eE"); i >= 0 {
			n, _ := strconv.ParseUint(strings.TrimLeft(string(number[i+1:]), "+-"), 10, 32) // saturates
			exponents += n
		}
	}
}

var (
	errTooDeep   = fmt.Errorf("JSON is nested more than %d levels deep", maxDepth)
	errExponents = fmt.Errorf("the exponents of its numbers add up to more than %d", maxExponents)
	exponent     = regexp.MustCompile(`[eE]\s*[+-]?([\d_]+)`)
)

// checkText applies the bounds of checkInput to an argument that the database may parse as numbers
// or as JSON. Statements of SQL have no row to measure afterwards.
func checkText(t row.Type, text string) error {
	if t.Kind == row.Numeric || t.Elem != nil && t.Elem.Kind == row.Numeric {
		var sum uint64
		for _, m := range exponent.FindAllStringSubmatch(strings.ReplaceAll(text, `\`, ""), -1) {
			n, _ := strconv.ParseUint(strings.ReplaceAll(m[1], "_", ""), 10, 32) // saturates
			if sum += n; sum > maxExponents {
				return errExponents
			}
		}
	}
	if text = strings.TrimSpace(text); strings.HasPrefix(text, "[") || strings.HasPrefix(text, "{") {
		return checkInput(json.RawMessage(text))
	}
	return nil
}

// checkInput rejects an input that could be stored but not delivered to readers.
func checkInput(raw json.RawMessage) error {
	switch depth, exponents := measure(raw); {
	case depth > maxDepth:
		return errTooDeep
	case exponents > maxExponents:
		return errExponents
	}
	return nil
}

// checkStored rejects a row that the database has expanded. A row that was already large or deep
// can still be edited.
func checkStored(before, after json.RawMessage, inputBytes int) error {
	if growth := len(after) - len(before); growth > 2*inputBytes+mutation.MaxResult {
		return fmt.Errorf("%d bytes of input would grow the row by %d bytes", inputBytes, growth)
	}
	if bytes.Count(after, []byte("{"))+bytes.Count(after, []byte("[")) <= maxDepth { // faster than parsing
		return nil
	}
	if depth, _ := measure(after); depth > maxDepth {
		if was, _ := measure(before); depth > was {
			return errTooDeep
		}
	}
	return nil
}
