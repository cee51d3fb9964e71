package player

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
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

// AnyTime stands for the number in a clock field, and anyTimestamp for the RFC 3339 text in "time"
// or in a header. anyCursor stands for the text in a cursor field.
const (
	anyCursor    = "<cursor>"
	AnyTime      = "<time>"
	anyTimestamp = "<timestamp>"
)

// absent is the value of a missing field in a difference.
const absent = "absent"

var (
	placeholder      = regexp.MustCompile(`<[a-z]+-\d+>`)
	wholePlaceholder = regexp.MustCompile(`^` + placeholder.String() + `$`)
)

// Bindings maps placeholders, such as <epoch-1>, to their values in this run. The mapping is one to
// one, so values that were equal in the recording must be equal, and all others must differ.
type Bindings map[string]string

func (b Bindings) placeholderOf(value string) (string, bool) {
	for name, bound := range b {
		if bound == value {
			return name, true
		}
	}
	return "", false
}

// Expand replaces the placeholders in a text with their values.
func (b Bindings) Expand(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(name string) string {
		if value, ok := b[name]; ok {
			return value
		}
		return name
	})
}

// Normalize returns the value of a field for a recording, with placeholders for what is volatile.
func (b Bindings) Normalize(field string, value any) any {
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
			normal[key] = b.Normalize(key, value[key])
		}
		return normal
	case []any:
		normal := []any{}
		for _, element := range value {
			normal = append(normal, b.Normalize(field, element))
		}
		return normal
	case json.Number:
		if slices.Contains(clockFields, field) {
			return AnyTime
		}
	case string:
		return b.normalizeText(field, value)
	}
	return value
}

func (b Bindings) normalizeText(field, text string) string {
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

// Difference is a value that is not as recorded. Both values are JSON, or absent.
type Difference struct{ Path, Recorded, Current string }

// Compare returns the differences between a recorded value and the current one, and binds the
// placeholders that it meets for the first time. Unless exact is set, objects may have more fields.
func (b Bindings) Compare(path string, recorded, current any, exact bool) []Difference {
	switch recorded := recorded.(type) {
	case map[string]any:
		if current, ok := current.(map[string]any); ok {
			return b.compareObjects(path, recorded, current, exact)
		}
	case []any:
		if current, ok := current.([]any); ok && len(current) == len(recorded) {
			var found []Difference
			for i := range recorded {
				found = append(found, b.Compare(fmt.Sprintf("%s[%d]", path, i), recorded[i], current[i], exact)...)
			}
			return found
		}
	case string:
		if b.matchText(recorded, current) {
			return nil
		}
	default:
		if recorded == current {
			return nil
		}
	}
	return []Difference{{path, Encode(recorded), Encode(current)}}
}

func (b Bindings) compareObjects(path string, recorded, current map[string]any, exact bool) []Difference {
	var found []Difference
	for _, key := range slices.Sorted(maps.Keys(recorded)) {
		if value, ok := current[key]; ok {
			found = append(found, b.Compare(path+"."+key, recorded[key], value, exact || slices.Contains(applicationFields, key))...)
		} else {
			found = append(found, Difference{path + "." + key, Encode(recorded[key]), absent})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(current)) {
		_, recorded := recorded[key]
		if exact && !recorded {
			found = append(found, Difference{path + "." + key, absent, Encode(current[key])})
		}
	}
	return found
}

func (b Bindings) matchText(recorded string, current any) bool {
	if recorded == AnyTime {
		_, isNumber := current.(json.Number)
		return isNumber
	}
	text, isText := current.(string)
	if !isText {
		return false
	}
	if recorded == anyTimestamp {
		return isTimestamp(text)
	}
	if recorded == anyCursor {
		_, isNumber := Decode(text).(json.Number)
		return isNumber
	}
	// The epoch of a durable stream first appears at the end of an offset.
	if number, epoch, ok := strings.Cut(recorded, "_"); ok && wholePlaceholder.MatchString(epoch) {
		current, sameNumber := strings.CutPrefix(text, number+"_")
		return sameNumber && b.matchText(epoch, current)
	}
	_, bound := b[recorded]
	if bound || !wholePlaceholder.MatchString(recorded) {
		return b.Expand(recorded) == text
	}
	if _, taken := b.placeholderOf(text); taken || text == "" {
		return false
	}
	b[recorded] = text
	return true
}

func isTimestamp(text string) bool {
	_, err := time.Parse(time.RFC3339Nano, text)
	return err == nil
}

// Decode parses JSON and keeps the spelling of numbers. Any other text is returned as a string.
func Decode(text string) any {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var value any
	if !json.Valid([]byte(text)) || decoder.Decode(&value) != nil {
		return text
	}
	return value
}

// Encode returns the JSON of a decoded value.
func Encode(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // A decoded value can always be encoded.
	return strings.TrimSuffix(text.String(), "\n")
}
