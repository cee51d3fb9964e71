// Package exact decodes JSON as package encoding/json does, but takes the names of members as they
// are written. By itself, that package takes "DATA" for "data", and the last of both wins.
package exact

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
)

var (
	tolerant = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.MatchCaseInsensitiveNames(false))
	strict   = jsonv2.JoinOptions(tolerant, jsonv2.RejectUnknownMembers(true))
)

// Unmarshal is [json.Unmarshal], except that it ignores a name in another case as it does any other
// unknown name.
func Unmarshal(data []byte, v any) error { return jsonv2.Unmarshal(data, v, tolerant) }

// UnmarshalStrict is [Unmarshal], but rejects unknown names. Its error is meant for people, and has
// none of the types of Go. whole is what that error calls the JSON, such as "the body".
func UnmarshalStrict(data []byte, v any, whole string) error {
	err := jsonv2.Unmarshal(data, v, strict)
	if err == nil {
		return nil
	}
	if !json.Valid(data) {
		return syntaxError(data, whole)
	}
	if misfit, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		member := misfit.Field[strings.LastIndexByte(misfit.Field, '.')+1:]
		return fmt.Errorf("%s must be %s (got %s)", cmp.Or(member, whole), Expected(misfit.Type), misfit.Value)
	}
	if failsOnCase(data, v) {
		return fmt.Errorf("%w: names are case-sensitive", err)
	}
	return err
}

// syntaxError says why a text is not one JSON value.
func syntaxError(data []byte, whole string) error {
	err := json.NewDecoder(bytes.NewReader(data)).Decode(new(json.RawMessage))
	switch {
	case err == nil:
		return errors.New("more than one JSON value")
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%s is empty", whole)
	}
	return err
}

// failsOnCase reports whether strict decoding fails at a name that differs from a member's in its
// case alone. It decodes again, because only the newer kind of error has the name and its struct.
func failsOnCase(data []byte, v any) bool {
	err := jsonv2.Unmarshal(data, v, strict, json.ReportErrorsWithLegacySemantics(false))
	unknown, ok := errors.AsType[*jsonv2.SemanticError](err)
	if !ok || !errors.Is(err, jsonv2.ErrUnknownName) || unknown.GoType.Kind() != reflect.Struct {
		return false
	}
	return slices.ContainsFunc(reflect.VisibleFields(unknown.GoType), func(f reflect.StructField) bool {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		return f.IsExported() && strings.EqualFold(cmp.Or(name, f.Name), unknown.JSONPointer.LastToken())
	})
}

// Expected names the JSON that a type is decoded from, such as "a string".
func Expected(t reflect.Type) string {
	if t == nil { // An application's own decoder may leave it out.
		return "of another type"
	}
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return Expected(t.Elem())
	case t == reflect.TypeFor[json.Number](), zero.CanFloat():
		return "a number"
	case t.Kind() == reflect.String, reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "a string"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case zero.CanInt():
		return "an integer"
	case zero.CanUint():
		return "a non-negative integer"
	case t == reflect.TypeFor[[]byte]():
		return "a string in base64"
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return "an array"
	}
	return "an object"
}
