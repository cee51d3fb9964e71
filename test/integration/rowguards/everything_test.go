package rowguards_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	streamPath = "/v1/durable-streams/reply.7"
	objectPath = "/v1/objects/project.7/log"
)

// declareEverything adds streams and documents to the declarations of declareProjects. The
// database needs the table edits.
func declareEverything(t testing.TB) func(*tidewire.Node) {
	return func(n *tidewire.Node) {
		declareProjects(t, n, isMember)
		row := &tidewire.RowGuard{Entity: "project", Write: "TRUE"}
		check(t,
			n.DurableStream("reply.{id}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: row}),
			n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: row, Updates: "edits"}))
	}
}

func (n *node) mustRequest(method, path, body string) {
	n.t.Helper()
	if status, text := n.request(method, path, backendKey, body); status/100 != 2 {
		n.t.Fatalf("%s %s: %d %s", method, path, status, text)
	}
}

// tell sends a text from the backend to both channels, the stream and the object of project 7.
func (n *node) tell(text string) {
	n.t.Helper()
	n.publish("project.7", text)
	n.publish("log.7", text)
	n.mustRequest("POST", streamPath, `"`+text+`"`)
	n.mustRequest("POST", objectPath, `{"text":"`+text+`"}`)
}

// user has everything of project 7 open.
type user struct {
	t            testing.TB
	name         string
	live, logged *client
	events       []*bufio.Reader // of the stream and the object
	editor       *websocket.Conn // speaks the protocol of y-websocket
}

func (n *node) join(name string) *user {
	n.t.Helper()
	u := &user{t: n.t, name: name, live: n.connect(name), logged: n.connect(name)}
	u.live.subscribe("project.7", "")
	u.logged.subscribe("log.7", "")
	for _, path := range []string{streamPath + "?offset=-1&live=sse", objectPath} {
		response := n.open("GET", path, name, "", "Accept", "text/event-stream")
		if response.StatusCode != http.StatusOK {
			n.t.Fatalf("%s reads %s: status %d", name, path, response.StatusCode)
		}
		u.events = append(u.events, bufio.NewReader(response.Body))
	}
	var err error
	u.editor, _, err = websocket.Dial(n.t.Context(), n.url+"/v1/yjs/page.7", &websocket.DialOptions{Subprotocols: []string{"tidewire.yjs", "tidewire.token." + name}})
	check(n.t, err)
	n.t.Cleanup(func() { _ = u.editor.CloseNow() })
	u.sendStep(0, []byte{0})
	u.wantEdit("\x00\x01")
	return u
}

func (u *user) sendStep(step byte, data []byte) {
	check(u.t, u.editor.Write(u.t.Context(), websocket.MessageBinary, yupdate.AppendBytes([]byte{0, step}, data)))
}

// edit inserts a text as the first edit of a Yjs client.
func (u *user) edit(client uint64, text string) {
	update := append(yupdate.AppendNumber([]byte{1, 1}, client), 0, 4, 1, 1, 't')
	u.sendStep(2, append(yupdate.AppendBytes(update, text), 0))
}

// readEdits returns what the editor gets until a part arrives, or the socket is closed.
func (u *user) readEdits(part string) (all []byte, err error) {
	ctx, cancel := context.WithTimeout(u.t.Context(), testenv.Patience)
	defer cancel()
	for err == nil && !bytes.Contains(all, []byte(part)) {
		var message []byte
		_, message, err = u.editor.Read(ctx)
		all = append(all, message...)
	}
	return all, err
}

func (u *user) wantEdit(part string) {
	u.t.Helper()
	if _, err := u.readEdits(part); err != nil {
		u.t.Fatalf("%s waits for the edit %q: %v", u.name, part, err)
	}
}

// wantTold reads what [node.tell] has sent.
func (u *user) wantTold(text string) {
	u.t.Helper()
	u.live.wantData(`"` + text + `"`)
	u.logged.wantData(`"` + text + `"`)
	for i, events := range u.events {
		for line := ""; !strings.Contains(line, text); {
			var err error
			line, err = events.ReadString('\n')
			if err != nil {
				u.t.Fatalf("%s waits for %q in the event stream %d: %v", u.name, text, i, err)
			}
		}
	}
}

// wantRemoved fails unless everything ends with a denial, before the word "secret" arrives.
func (u *user) wantRemoved() {
	u.t.Helper()
	u.live.want("unsubscribed", forbidden)
	u.logged.want("unsubscribed", forbidden)
	for _, events := range u.events {
		if rest := string(must(io.ReadAll(events))); strings.Contains(rest, "secret") {
			u.t.Errorf("%s got after the removal:\n%s", u.name, rest)
		}
	}
	if _, err := u.readEdits("secret"); websocket.CloseStatus(err) != 4403 {
		u.t.Errorf("the document of %s: got the secret, or the error %v; want a close with 4403", u.name, err)
	}
}
