// Package spelling keeps an unusual spelling of an input from passing the guard of a query.
//
// A guard gets an input as the client has sent it, but the query takes "03" for 3. A guard that
// denies the text "3" would let that through. So when it allows an unusual spelling, it is also
// asked about the usual one of the same JSON type. If it denies that, there are three explanations:
//
//   - The application's ids are padded, and it allows exactly those. It then denies a third
//     spelling, such as "003".
//   - It requires the client's form, as month <= "06" does. It then treats made-up numbers in the
//     same way: it denies "348362" and "99948362", and allows "00348362".
//   - It has overlooked the spelling.
//
// Only the last loses its consent. An input that is spelled as usual costs no further question.
package spelling

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// MayBeUnusual reports whether an input has a value that is unusual for some type.
func MayBeUnusual(input json.RawMessage) bool {
	if len(input) > query.MaxInput { // The query rejects it.
		return false
	}
	members, _ := query.Object(input) // The query rejects an input that is no object.
	for _, value := range members {
		items, _ := itemsOf(value)
		if slices.ContainsFunc(items, func(item json.RawMessage) bool { return respellingsOf(item) != nil }) {
			return true
		}
	}
	return false
}

// Confirm returns the guard's error if it has allowed an input only by overlooking a spelling. It
// calls ask, whose errors are those of [access.Gate.Ask], at most eight times for each parameter.
func Confirm(input json.RawMessage, params []query.InputParam, ask func(json.RawMessage) error) error {
	members, _ := query.Object(input)
	for _, p := range params {
		other, isUnusual := respell(p.Type, members[p.Name])
		if !isUnusual || p.Type.Kind == row.Float { // Many languages write a float as 3.0.
			continue
		}
		err := ask(with(members, p.Name, other.usual))
		if err == nil { // A guard may deny only a combination, so later questions build on this one.
			members[p.Name] = other.usual
			continue
		}
		denies := func(value json.RawMessage) bool {
			// A Go guard may fail on an id that it does not know. It is not down if it still allows
			// the client's.
			err := ask(with(members, p.Name, value))
			return access.Denied(err) || isOwnFailure(err) && ask(input) == nil
		}
		if denies(other.third) {
			continue
		}
		requiresForm := denies(other.likeUsual) && denies(other.otherUsual) && ask(with(members, p.Name, other.likeClient)) == nil
		if !requiresForm {
			return err
		}
	}
	return nil
}

func isOwnFailure(err error) bool {
	return errors.Is(err, &wire.Error{Code: wire.CodeGuardFailed}) && !errors.Is(err, &wire.Error{Code: wire.CodeAppUnavailable})
}

func with(members map[string]json.RawMessage, name string, value json.RawMessage) json.RawMessage {
	replaced := maps.Clone(members)
	replaced[name] = value
	return encode(replaced)
}

// respell returns the other spellings of a value or a list.
func respell(t row.Type, value json.RawMessage) (_ respelling, isUnusual bool) {
	items, isList := itemsOf(value)
	var usual, third, likeUsual, likeClient, otherUsual []json.RawMessage
	for _, item := range items {
		chosen := respelling{item, item, item, item, item}
		for _, other := range respellingsOf(item) {
			if isSameValue(t, item, other.usual) {
				chosen = other
				isUnusual = true
			}
		}
		if !isList {
			return chosen, isUnusual
		}
		usual = append(usual, chosen.usual)
		third = append(third, chosen.third)
		likeUsual = append(likeUsual, chosen.likeUsual)
		likeClient = append(likeClient, chosen.likeClient)
		otherUsual = append(otherUsual, chosen.otherUsual)
	}
	return respelling{encode(usual), encode(third), encode(likeUsual), encode(likeClient), encode(otherUsual)}, isUnusual
}

func itemsOf(value json.RawMessage) (items []json.RawMessage, isList bool) {
	if json.Unmarshal(value, &items) == nil && items != nil {
		return items, true
	}
	return []json.RawMessage{value}, false
}

func isSameValue(t row.Type, a, b json.RawMessage) bool {
	first, errFirst := row.ParseJSON(t, a)
	second, errSecond := row.ParseJSON(t, b)
	return errFirst == nil && errSecond == nil && row.Canonical(first, row.C) == row.Canonical(second, row.C)
}

func encode(value any) json.RawMessage {
	text, _ := json.Marshal(value) // It consists of strings and valid JSON.
	return text
}
