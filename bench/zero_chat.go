package main

import (
	"bytes"
	"encoding/json"
	"fmt"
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
	where := func(condition string) string { return `,"where":` + condition }
	include := func(related ...string) string { return `,"related":[` + strings.Join(related, ",") + "]" }
	newest := func(column string, limit int) string {
		return fmt.Sprintf(`,"orderBy":[[%q,"desc"]],"limit":%d`, column, limit)
	}

	own := zeroEquals("person_id", user)
	inWorkspace := zeroExists(zeroRelated("own_member", "workspace_id", "member", "workspace_id", where(own)))
	joined := zeroExists(zeroRelated("own_joined", "id", "joined", "channel_id", where(own)))
	visibleChannel := zeroJoin("and", inWorkspace, zeroJoin("or", zeroEquals("private", false), joined))
	visibleMessage := zeroExists(zeroRelated("channel", "channel_id", "channel", "id", where(visibleChannel)))
	visiblePerson := zeroExists(zeroRelated("members", "id", "member", "person_id", where(inWorkspace)))
	author := zeroRelated("author", "author_id", "person", "id", where(visiblePerson))

	switch name {
	case "messages":
		reactions := zeroRelated("reactions", "id", "reaction", "message_id", "")
		return `{"table":"message"` + where(zeroJoin("and", zeroEquals("channel_id", input), visibleMessage)) + newest("id", 50) + include(author, reactions) + "}"
	case "sidebar":
		last := zeroRelated("last", "id", "message", "channel_id", newest("id", 1))
		return `{"table":"channel"` + where(zeroJoin("and", joined, inWorkspace)) + include(last) + "}"
	case "inbox":
		message := zeroRelated("message", "message_id", "message", "id", where(visibleMessage)+include(author))
		return `{"table":"mention"` + where(own) + newest("message_id", 20) + include(message) + "}"
	default:
		person := zeroRelated("person", "person_id", "person", "id", "")
		return `{"table":"member"` + where(zeroJoin("and", zeroEquals("workspace_id", input), inWorkspace)) + include(person) + "}"
	}
}

// zeroScreen is a client of Zero with the chat's queries.
type zeroScreen struct {
	user   int
	first  string // the frame that asks for the first views
	frames [][]byte
	poke   []byte // the chunks of the poke that has not ended
}

func (zeroProtocol) newScreen(user int) screenProtocol { return &zeroScreen{user: user} }

func (z *zeroScreen) connect(addr string, views []view) (url string, subprotocols, say []string) {
	var puts []string
	for _, v := range views {
		puts = append(puts, zeroPut(v.id, v.query, v.input, z.user))
	}
	url, subprotocols, say = zeroConnect(addr, zeroChatTables, puts...)
	// Zero passes a new socket between its processes, so its client waits for "connected".
	z.first = say[0]
	return url, subprotocols, nil
}

func (z *zeroScreen) replace(old, next view) []string {
	put := zeroPut(next.id, next.query, next.input, z.user)
	return []string{fmt.Sprintf(`["changeDesiredQueries",{"desiredQueriesPatch":[{"op":"del","hash":%q},%s]}]`, old.id, put)}
}

func (z *zeroScreen) receive(frame []byte) (update, error) {
	z.frames = append(z.frames, frame)
	if chunk, ok := bytes.CutPrefix(frame, []byte{0}); ok {
		z.poke = append(z.poke, chunk...)
		return update{}, nil
	}
	if bytes.HasPrefix(frame, []byte(`["error"`)) || bytes.HasPrefix(frame, []byte(`["transformError"`)) {
		return update{}, fmt.Errorf("the server sent %.300s", frame)
	}
	if bytes.HasPrefix(frame, []byte(`["connected"`)) {
		return update{reply: z.first}, nil
	}
	if !bytes.HasPrefix(frame, []byte(`["pokeEnd"`)) {
		return update{}, nil
	}
	u := update{text: z.poke}
	z.poke = nil
	if bytes.Contains(frame, []byte(`"cancel":true`)) {
		return update{}, nil
	}
	if !bytes.Contains(u.text, []byte(`"gotQueriesPatch"`)) {
		return u, nil
	}
	var parts []struct{ GotQueriesPatch []struct{ Op, Hash string } }
	if err := json.Unmarshal(u.text, &parts); err != nil {
		return update{}, err
	}
	for _, part := range parts {
		for _, got := range part.GotQueriesPatch {
			if got.Op == "put" {
				u.opened = append(u.opened, got.Hash)
			}
		}
	}
	return u, nil
}

// rows joins the rows that Zero has synced, as its client does.
func (z *zeroScreen) rows(views []view) ([][]record, error) {
	synced, err := zeroChatTables.synced(z.frames)
	if err != nil {
		return nil, err
	}
	var all [][]record
	for _, v := range views {
		all = append(all, synced.chatRows(v, z.user))
	}
	return all, nil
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
