package spelling

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// respelling has other spellings of a value that a client has spelled unusually.
type respelling struct {
	usual json.RawMessage
	// third is as unusual as the client's.
	third json.RawMessage
	// likeUsual and likeClient spell one made-up number. They sort and look like those two forms.
	// Where a form has none, both are the client's value.
	likeUsual, likeClient json.RawMessage
	// otherUsual is as likeUsual, with a prefix of its own in case the guard denies that one.
	otherUsual json.RawMessage
}

// respellingsOf returns one for each kind of value of which an item may be an unusual spelling.
func respellingsOf(item json.RawMessage) (all []respelling) {
	for _, form := range []func(json.RawMessage) respelling{asWholeNumber, asUUID, asTagged} {
		if other := form(item); other.usual != nil && !bytes.Equal(other.usual, item) {
			all = append(all, other)
		}
	}
	return all
}

// asWholeNumber takes "03" for "3", and 3.0 for 3.
func asWholeNumber(item json.RawMessage) respelling {
	v, err := row.ParseJSON(row.Type{Kind: row.Numeric}, item)
	v = row.Canonical(v, row.C)
	if err != nil || v.Kind() != row.Int {
		return respelling{}
	}
	const unused = "48362"
	usual := v.String()
	if item[0] != '"' {
		third := otherThan(item, []byte(usual+".0"), []byte(usual+".00"))
		return respelling{[]byte(usual), third, []byte(unused), []byte(unused + ".0"), []byte(unused)}
	}
	digits := strings.TrimPrefix(usual, "-")
	sign := strings.TrimSuffix(usual, digits)
	third := otherThan(item, encode(sign+"0"+digits), encode(sign+"00"+digits))
	latePrefix := "999" // As a text, this exceeds any bound that the usual spelling does.
	if digits == "9" {
		latePrefix = "899"
	}
	return respelling{encode(usual), third, encode(usual + unused), encode(sign + "00" + digits + unused), encode(sign + latePrefix + unused)}
}

// asUUID takes capitals for the form that PostgreSQL writes.
func asUUID(item json.RawMessage) respelling {
	v, err := row.ParseJSON(row.Type{Kind: row.UUID}, item)
	if err != nil || v.IsNull() {
		return respelling{}
	}
	usual := v.String()
	// Only the case changes if possible, so that the third spelling still passes a validation.
	afterLetter := strings.IndexAny(usual, "abcdef") + 1
	upper := strings.ToUpper(usual)
	third := otherThan(item, encode(upper[:afterLetter]+usual[afterLetter:]), encode(upper))
	if afterLetter == 0 {
		third = item
	}
	return respelling{encode(usual), third, item, item, item}
}

// asTagged takes SQLite's {"$int": "3"} for 3. No application needs a tag where a plain value will
// do, so there is no third spelling that could excuse it.
func asTagged(item json.RawMessage) respelling {
	if !bytes.HasPrefix(item, []byte("{")) {
		return respelling{}
	}
	v, err := row.ParseJSON(row.Type{Kind: row.Dynamic, Engine: row.SQLite}, item)
	if err != nil {
		return respelling{}
	}
	return respelling{row.AppendJSON(nil, row.Type{Kind: v.Kind(), Engine: row.SQLite}, v), item, item, item, item}
}

func otherThan(item, first, second json.RawMessage) json.RawMessage {
	if bytes.Equal(item, first) {
		return second
	}
	return first
}
