package main

import (
	"maps"
	"slices"
	"strings"
)

var zeroChatTables = zeroSchema{
	"member":   {key: []string{"workspace_id", "person_id"}, numbers: []string{"workspace_id", "person_id"}},
	"person":   {key: []string{"id"}, numbers: []string{"id"}, strings: []string{"name", "status"}},
	"channel":  {key: []string{"id"}, numbers: []string{"id", "workspace_id"}, strings: []string{"name"}, booleans: []string{"private"}},
	"joined":   {key: []string{"channel_id", "person_id"}, numbers: []string{"channel_id", "person_id", "last_read"}},
	"message":  {key: []string{"id"}, numbers: []string{"id", "channel_id", "author_id"}, strings: []string{"body"}},
	"reaction": {key: []string{"message_id", "person_id", "emoji"}, numbers: []string{"message_id", "person_id"}, strings: []string{"emoji"}},
	"mention":  {key: []string{"message_id", "person_id"}, numbers: []string{"message_id", "person_id"}},
}

// zeroChatQuery defines the queries of config/chat.yaml for Zero, except for "unread". It leaves
// out each rule that the parent row's rule implies, as one who writes such queries by hand would.
func zeroChatQuery(name string, input, user int) string {
	own := zeroEquals("person_id", user)
	inWorkspace := zeroExists(zeroRelated("own_member", "workspace_id", "member", "workspace_id", zeroWhere(own)))
	joined := zeroExists(zeroRelated("own_joined", "id", "joined", "channel_id", zeroWhere(own)))
	visibleChannel := zeroJoin("and", inWorkspace, zeroJoin("or", zeroEquals("private", false), joined))
	visibleMessage := zeroExists(zeroRelated("channel", "channel_id", "channel", "id", zeroWhere(visibleChannel)))
	visiblePerson := zeroExists(zeroRelated("members", "id", "member", "person_id", zeroWhere(inWorkspace)))
	author := zeroRelated("author", "author_id", "person", "id", zeroWhere(visiblePerson))

	switch name {
	case "messages":
		reactions := zeroRelated("reactions", "id", "reaction", "message_id", "")
		return `{"table":"message"` + zeroWhere(zeroJoin("and", zeroEquals("channel_id", input), visibleMessage)) + zeroNewest(50, "id") + zeroInclude(author, reactions) + "}"
	case "sidebar":
		last := zeroRelated("last", "id", "message", "channel_id", zeroNewest(1, "id"))
		return `{"table":"channel"` + zeroWhere(zeroJoin("and", joined, inWorkspace)) + zeroInclude(last) + "}"
	case "inbox":
		message := zeroRelated("message", "message_id", "message", "id", zeroWhere(visibleMessage)+zeroInclude(author))
		return `{"table":"mention"` + zeroWhere(own) + zeroNewest(20, "message_id") + zeroInclude(message) + "}"
	default:
		person := zeroRelated("person", "person_id", "person", "id", "")
		return `{"table":"member"` + zeroWhere(zeroJoin("and", zeroEquals("workspace_id", input), inWorkspace)) + zeroInclude(person) + "}"
	}
}

// chatRows computes a query of [zeroChatQuery] from rows that include all that it shows.
func (t tableRows) chatRows(v view, user int) (rows []record) {
	switch v.query {
	case "messages":
		for _, message := range newestOf(t.where("message", "channel_id", float64(v.input)), "id", 50) {
			message = with(message, "author", t.find("person", message["author_id"]))
			rows = append(rows, with(message, "reactions", t.reactionsTo(message)))
		}
	case "sidebar":
		for _, joined := range t.where("joined", "person_id", float64(user)) {
			for _, channel := range t.where("channel", "id", joined["channel_id"]) {
				var last any
				for _, message := range newestOf(t.where("message", "channel_id", channel["id"]), "id", 1) {
					last = message
				}
				rows = append(rows, with(channel, "last", last))
			}
		}
		slices.SortFunc(rows, by("id"))
	case "inbox":
		for _, mention := range newestOf(t.where("mention", "person_id", float64(user)), "message_id", 20) {
			var shown any
			for _, message := range t.where("message", "id", mention["message_id"]) {
				shown = with(message, "author", t.find("person", message["author_id"]))
			}
			rows = append(rows, with(mention, "message", shown))
		}
	case "people":
		for _, member := range t.where("member", "workspace_id", float64(v.input)) {
			rows = append(rows, with(member, "person", t.find("person", member["person_id"])))
		}
		slices.SortFunc(rows, by("person_id"))
	}
	return rows
}

func (t tableRows) reactionsTo(message record) []any {
	found := t.where("reaction", "message_id", message["id"])
	slices.SortFunc(found, func(a, b record) int { return strings.Compare(a["emoji"].(string), b["emoji"].(string)) })
	slices.SortStableFunc(found, by("person_id"))
	reactions := []any{}
	for _, reaction := range found {
		reactions = append(reactions, reaction)
	}
	return reactions
}

// newestOf sorts rows by a descending column, and returns the first ones.
func newestOf(rows []record, column string, limit int) []record {
	slices.SortFunc(rows, by(column))
	slices.Reverse(rows)
	return rows[:min(len(rows), limit)]
}

// with returns a copy of a row that has one more member.
func with(row record, name string, value any) record {
	row = maps.Clone(row)
	row[name] = value
	return row
}
