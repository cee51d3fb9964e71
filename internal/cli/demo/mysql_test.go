package demo

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/client/durable"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

// mysqlProject has the tables of project.sql, and one project.
const mysqlProject = `
CREATE TABLE projects (id int AUTO_INCREMENT PRIMARY KEY);
CREATE TABLE members (project_id int NOT NULL REFERENCES projects ON DELETE CASCADE, user_id text NOT NULL, role text NOT NULL,
  PRIMARY KEY (project_id, user_id));
CREATE TABLE tasks (id int AUTO_INCREMENT PRIMARY KEY, project_id int NOT NULL REFERENCES projects ON DELETE CASCADE,
  title text NOT NULL, lane text NOT NULL DEFAULT 'todo');
CREATE TABLE note_updates (id bigint AUTO_INCREMENT PRIMARY KEY, project_id int NOT NULL REFERENCES projects ON DELETE CASCADE,
  data LONGBLOB NOT NULL);
INSERT INTO projects VALUES (1)`

func TestOnMySQLOneDeleteTakesEverythingFromAUser(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db := app.NewDatabase(t, app.MySQL)
	db.Exec(mysqlProject)
	db.Exec(fmt.Sprintf(firstRows, 1, yjsText(firstNote)))
	const bobID, backendKey = "bob-1", "the-key-of-the-backend-in-this-test"
	node, err := tidewire.New(tidewire.Options{
		Database: db.Open(app.OpenOptions{}),
		Backend:  auth.NewAPIKeys(map[string]auth.Identity{backendKey: {}}),
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			name, _ := auth.Token(r)
			return &tidewire.Grant{Actor: tidewire.Actor{ID: name}}, nil
		},
	})
	must(err)
	must(declareProject(node))
	web := httptest.NewServer(node)
	t.Cleanup(web.Close)
	app.Run(t, node.Run)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	token := func(text string) func(context.Context) (string, error) {
		return func(context.Context) (string, error) { return text, nil }
	}
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	streams := func(as string) durable.Options {
		return durable.Options{URL: web.URL, Token: token(as), HTTPClient: &http.Client{Transport: transport}}
	}

	bob := app.Connect(t, client.Options{URL: web.URL, Token: token(bobID)})
	tasks, err := bob.Query("tasks", nil, client.QueryOptions{})
	must(err)
	task := map[string]any{"project_id": 1, "title": "Tell the press"}
	_, err = bob.Mutate(ctx, "addTask", task, client.MutateOptions{})
	must(err)
	testenv.Eventually(t, "Bob has five tasks", func() bool { return len(tasks.Rows()) == 5 })

	var joined, removed atomic.Bool
	_, err = bob.Subscribe("chat.1", client.SubscribeOptions{
		OnSubscribed: func(client.Subscribed) { joined.Store(true) },
		OnRefused:    func(*wire.Error) { removed.Store(true) },
		OnMessage:    func(m client.Message) { t.Errorf("Bob gets %s", m.Data) },
	})
	must(err)
	testenv.Eventually(t, "Bob is in the chat", joined.Load)

	note, _, err := websocket.Dial(ctx, web.URL+"/v1/yjs/note.1", &websocket.DialOptions{Subprotocols: []string{"tidewire.yjs", "tidewire.token." + bobID}})
	must(err)
	defer func() { _ = note.CloseNow() }()
	must(note.Write(ctx, websocket.MessageBinary, []byte{0, 0, 1, 0})) // It asks for the whole document.
	for message := []byte{}; !bytes.Contains(message, []byte(firstNote)); {
		_, message, err = note.Read(ctx)
		must(err)
	}

	reply, err := durable.Create(ctx, streams(backendKey), "reply.1.first")
	must(err)
	defer reply.Fail()
	must(reply.Write("public"))
	nextWord, stop := iter.Pull2(durable.Read(ctx, streams(bobID), "reply.1.first"))
	defer stop()
	_, err, _ = nextWord()
	must(err)

	db.Exec("DELETE FROM members WHERE user_id = 'bob-1'")
	must(reply.Write("secret"))
	_, err = node.Publish(ctx, "chat.1", "secret", tidewire.PublishOptions{})
	must(err)

	testenv.Eventually(t, "Bob has no tasks", func() bool { return len(tasks.Rows()) == 0 })
	testenv.Eventually(t, "Bob has left the chat", removed.Load)
	if word, err, _ := nextWord(); !strings.Contains(fmt.Sprint(err), "FORBIDDEN") {
		t.Errorf("the reply goes on with %s, %v", word, err)
	}
	for err == nil {
		_, _, err = note.Read(ctx)
	}
	if websocket.CloseStatus(err) != 4403 {
		t.Errorf("the note ends with %v, want the status 4403", err)
	}
	if _, err := bob.Mutate(ctx, "addTask", task, client.MutateOptions{}); !strings.Contains(fmt.Sprint(err), "WRITE_FORBIDDEN") {
		t.Errorf("Bob's write gives %v", err)
	}
}
