package compat_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// applicationFields hold the application's own values. Nothing in them is volatile, and nothing may
// be added to them: an added column could be one that the rules hide.
var applicationFields = []string{"rows", "put", "row", "result", "data"}

// opaqueFields maps the fields whose text differs from run to run to the kind of their value.
var opaqueFields = map[string]string{"epoch": "epoch", "connection": "connection"}

// clockFields are the fields whose number depends on the clock.
var clockFields = []string{"now", "expiresInMs", "seq"}

// cursorFields hold the cursor of a durable stream, which is a number from the clock in a string.
var cursorFields = []string{"Stream-Cursor", "streamCursor"}

// streamOffset matches an offset of a durable stream, also within an ETag. Its group is the epoch.
var streamOffset = regexp.MustCompile(`\b\d{16}_([\w.-]+)`)

// anyTime stands for the number in a clock field, and anyTimestamp for the RFC 3339 text in "time"
// or in a header. anyCursor stands for the text in a cursor field.
const (
	anyCursor    = "<cursor>"
	anyTime      = "<time>"
	anyTimestamp = "<timestamp>"
)

// absent is the value of a missing field in a difference.
const absent = "absent"

var (
	placeholder      = regexp.MustCompile(`<[a-z]+-\d+>`)
	wholePlaceholder = regexp.MustCompile(`^` + placeholder.String() + `$`)
)

// bindings maps placeholders, such as <epoch-1>, to their values in this run. The mapping is one to
// one, so values that were equal in the recording must be equal, and all others must differ.
type bindings map[string]string

func (b bindings) placeholderOf(value string) (string, bool) {
	for name, bound := range b {
		if bound == value {
			return name, true
		}
	}
	return "", false
}

// expand replaces the placeholders in a text with their values.
func (b bindings) expand(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(name string) string {
		if value, ok := b[name]; ok {
			return value
		}
		return name
	})
}

// normalize returns the value of a field for a recording, with placeholders for what is volatile.
func (b bindings) normalize(field string, value any) any {
	if slices.Contains(applicationFields, field) {
		return value
	}
	switch value := value.(type) {
	case map[string]any:
		// Only the response that opens an HTTP connection has nothing but an id.
		if id, ok := value["id"].(string); ok && field == "body" && len(value) == 1 {
			return map[string]any{"id": b.normalizeText("connection", id)}
		}
		normal := map[string]any{}
		for _, key := range slices.Sorted(maps.Keys(value)) {
			normal[key] = b.normalize(key, value[key])
		}
		return normal
	case []any:
		normal := []any{}
		for _, element := range value {
			normal = append(normal, b.normalize(field, element))
		}
		return normal
	case json.Number:
		if slices.Contains(clockFields, field) {
			return anyTime
		}
	case string:
		return b.normalizeText(field, value)
	}
	return value
}

func (b bindings) normalizeText(field, text string) string {
	if (field == "time" || field == "Stream-Expires-At") && isTimestamp(text) {
		return anyTimestamp
	}
	if slices.Contains(cursorFields, field) {
		return anyCursor
	}
	if offset := streamOffset.FindStringSubmatch(text); offset != nil {
		return strings.ReplaceAll(text, "_"+offset[1], "_"+b.normalizeText("epoch", offset[1]))
	}
	if offset, epoch, ok := strings.Cut(text, "@"); ok && field == "id" { // The id of a server-sent event.
		return offset + "@" + b.normalizeText("epoch", epoch)
	}
	kind, opaque := opaqueFields[field]
	if field == "id" && strings.HasPrefix(text, "m-") { // The server generated this message id.
		kind, opaque = "message", true
	}
	if !opaque || text == "" {
		return text
	}
	name, known := b.placeholderOf(text)
	if !known {
		name = fmt.Sprintf("<%s-%d>", kind, len(b)+1)
		b[name] = text
	}
	return name
}

// difference is a value that is not as recorded. Both values are JSON, or absent.
type difference struct{ Path, Released, Current string }

// compare returns the differences between a recorded value and the current one, and binds the
// placeholders that it meets for the first time. Unless exact is set, objects may have more fields.
func (b bindings) compare(path string, released, current any, exact bool) []difference {
	switch released := released.(type) {
	case map[string]any:
		if current, ok := current.(map[string]any); ok {
			return b.compareObjects(path, released, current, exact)
		}
	case []any:
		if current, ok := current.([]any); ok && len(current) == len(released) {
			var found []difference
			for i := range released {
				found = append(found, b.compare(fmt.Sprintf("%s[%d]", path, i), released[i], current[i], exact)...)
			}
			return found
		}
	case string:
		if b.matchText(released, current) {
			return nil
		}
	default:
		if released == current {
			return nil
		}
	}
	return []difference{{path, encode(released), encode(current)}}
}

func (b bindings) compareObjects(path string, released, current map[string]any, exact bool) []difference {
	var found []difference
	for _, key := range slices.Sorted(maps.Keys(released)) {
		if value, ok := current[key]; ok {
			found = append(found, b.compare(path+"."+key, released[key], value, exact || slices.Contains(applicationFields, key))...)
		} else {
			found = append(found, difference{path + "." + key, encode(released[key]), absent})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(current)) {
		_, recorded := released[key]
		if exact && !recorded {
			found = append(found, difference{path + "." + key, absent, encode(current[key])})
		}
	}
	return found
}

func (b bindings) matchText(released string, current any) bool {
	if released == anyTime {
		_, isNumber := current.(json.Number)
		return isNumber
	}
	text, isText := current.(string)
	if !isText {
		return false
	}
	if released == anyTimestamp {
		return isTimestamp(text)
	}
	if released == anyCursor {
		_, isNumber := decode(text).(json.Number)
		return isNumber
	}
	// The epoch of a durable stream first appears at the end of an offset.
	if number, epoch, ok := strings.Cut(released, "_"); ok && wholePlaceholder.MatchString(epoch) {
		current, sameNumber := strings.CutPrefix(text, number+"_")
		return sameNumber && b.matchText(epoch, current)
	}
	_, bound := b[released]
	if bound || !wholePlaceholder.MatchString(released) {
		return b.expand(released) == text
	}
	if _, taken := b.placeholderOf(text); taken || text == "" {
		return false
	}
	b[released] = text
	return true
}

func isTimestamp(text string) bool {
	_, err := time.Parse(time.RFC3339Nano, text)
	return err == nil
}

// decode parses JSON and keeps the spelling of numbers. Any other text is returned as a string.
func decode(text string) any {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var value any
	if !json.Valid([]byte(text)) || decoder.Decode(&value) != nil {
		return text
	}
	return value
}

func encode(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // A decoded value can always be encoded.
	return strings.TrimSuffix(text.String(), "\n")
}

func TestOnlyAddedFieldsMatchARecording(t *testing.T) {
	for _, c := range []struct {
		name, released, current string
		want                    []difference
	}{
		{"added field", `{"a":[{"b":1}]}`, `{"a":[{"b":1,"c":2}],"d":3}`, nil},
		{"changed value", `{"a":[{"b":1}]}`, `{"a":[{"b":2}]}`, []difference{{".a[0].b", `1`, `2`}}},
		{"changed type", `{"a":1}`, `{"a":"1"}`, []difference{{".a", `1`, `"1"`}}},
		{"object for a number", `{"a":1}`, `{"a":{}}`, []difference{{".a", `1`, `{}`}}},
		{"removed null", `{"a":null}`, `{}`, []difference{{".a", `null`, absent}}},
		{"added element", `[1]`, `[1,2]`, []difference{{"", `[1]`, `[1,2]`}}},
		{"added column", `{"rows":[{"a":{}}]}`, `{"rows":[{"a":{"b":1}}]}`, []difference{{".rows[0].a.b", absent, `1`}}},
		{"volatile values", `["<epoch-1>","<epoch-2>","7:<epoch-1>","<time>"]`, `["x","y","7:x",5]`, nil},
		{"epoch that changed", `["<epoch-1>","<epoch-1>"]`, `["x","y"]`, []difference{{"[1]", `"<epoch-1>"`, `"y"`}}},
		{"epoch that stayed", `["<epoch-1>","<epoch-2>"]`, `["x","x"]`, []difference{{"[1]", `"<epoch-2>"`, `"x"`}}},
		{"timestamps", `["<timestamp>","<timestamp>"]`, `["2024-02-29T12:30:00.5Z","noon"]`, []difference{{"[1]", `"<timestamp>"`, `"noon"`}}},
		{"stream offsets", `["01_<epoch-1>","02_<epoch-1>","03_<epoch-1>"]`, `["01_x","02_y","04_x"]`, []difference{
			{"[1]", `"02_<epoch-1>"`, `"02_y"`}, {"[2]", `"03_<epoch-1>"`, `"04_x"`},
		}},
		{"cursors", `["<cursor>","<cursor>"]`, `["12","x"]`, []difference{{"[1]", `"<cursor>"`, `"x"`}}},
		{"time as text", `"<time>"`, `"5"`, []difference{{"", `"<time>"`, `"5"`}}},
	} {
		got := bindings{}.compare("", decode(c.released), decode(c.current), false)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}
