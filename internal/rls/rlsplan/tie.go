package rlsplan

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
)

// Tie says which rows of a table one read in the policies can find: those whose Column equals a
// value of the actor, or a column of the row that the policies decide. A change of any other row
// does not affect that read.
//
//	FROM members m WHERE m.who = auth.uid()     ties who to the actor
//	FROM threads t WHERE t.id = messages.thread ties id to the row
type Tie struct {
	Column string

	// Setting has the actor's value, at Path if it is JSON. It is empty in a tie to the row.
	Setting string
	Path    []string
	// Converted means that the value is cast to a number or a UUID, which may respell it.
	Converted bool

	// RowTable and RowColumn are set in a tie to the row.
	RowTable  row.Name
	RowColumn string
	// Via, if set, means that the value is not RowColumn itself, but a column of the row whose
	// primary key that is, such as the room of a like's message.
	Via Via
}

// Via is a column of a table with a primary key of one column.
type Via struct {
	Table  row.Name
	Column string
}

// ToActor reports whether the column equals a value of the actor.
func (t Tie) ToActor() bool { return t.Setting != "" }

// plainValue matches the texts that a cast to a number or a UUID keeps, apart from their case.
var plainValue = regexp.MustCompile(`^(0|-?[1-9]\d{0,17}|(?i:[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}))?$`)

// ActorKey returns the [TieKey] of the rows that a tie to the actor can find for an identity. If
// known is false, it may find any row.
func (t Tie) ActorKey(id sqlrole.Identity) (key string, known bool) {
	var value string
	for pair := range slices.Chunk(id.Settings, 2) {
		if strings.EqualFold(pair[0], t.Setting) {
			value, known = pair[1], true
		}
	}
	if known && len(t.Path) > 0 {
		value, known = memberText(json.RawMessage(value), t.Path)
	}
	return TieKey(value), known && (!t.Converted || plainValue.MatchString(value))
}

// TieKey returns the key for the text of a value. Values that PostgreSQL finds equal have the same.
func TieKey(text string) string { return strings.ToLower(text) }

// memberText returns what ->> gives at the end of a path, or "" for NULL. known is false if
// PostgreSQL may spell the value differently.
func memberText(value json.RawMessage, path []string) (text string, known bool) {
	for _, name := range path {
		var members map[string]json.RawMessage
		if json.Unmarshal(value, &members) != nil {
			return "", false
		}
		value = members[name]
		if value == nil {
			return "", true
		}
	}
	if json.Unmarshal(value, &text) == nil {
		return text, true
	}
	return string(value), plainValue.Match(value)
}
