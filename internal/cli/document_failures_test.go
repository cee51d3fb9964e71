package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/testenv"
)

// editPage opens the first page as a y-websocket provider does, and sends an edit. It returns when
// stored is true or, if that is nil, when the server has told the editor to try again.
func editPage(t *testing.T, s *running, client byte, stored func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	protocols := []string{"tidewire.yjs", "tidewire.token." + token(t, "ann", nil)}
	conn, _, err := websocket.Dial(ctx, s.url+"/v1/yjs/page.1", &websocket.DialOptions{Subprotocols: protocols})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	update := []byte{1, 1, client, 0, 4, 1, 1, 't', 1, 'x', 0}
	_ = conn.Write(ctx, websocket.MessageBinary, append([]byte{0, 2, byte(len(update))}, update...)) // It may be closed already.
	if stored != nil {
		testenv.Eventually(t, "the edit", stored)
		return
	}
	for err == nil {
		_, _, err = conn.Read(ctx)
	}
	if websocket.CloseStatus(err) != websocket.StatusTryAgainLater {
		t.Fatalf("the editor was closed with %v, want 1013", err)
	}
}

func TestDocumentsThatCannotBeStoredAreReported(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE pages (id int PRIMARY KEY); INSERT INTO pages VALUES (1);
		CREATE TABLE edits (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, page_id int NOT NULL REFERENCES pages, data bytea NOT NULL)`)
	writable := strings.Replace(documentConfig(db.url, "'page.{id}'"), "{entity: page}", "{entity: page, write: 'TRUE'}", 1)
	s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}\n"+writable, nil)
	operator := reloadable{running: s}
	for i, c := range []struct{ fault, repair, code, cause, counter string }{
		{
			"REVOKE INSERT ON edits FROM CURRENT_USER", "GRANT INSERT ON edits TO CURRENT_USER",
			"DOCUMENT_SAVE_FAILING", "permission denied for table edits", "commit",
		},
		{
			"ALTER TABLE edits ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY", "ALTER TABLE edits DISABLE ROW LEVEL SECURITY",
			"DOCUMENT_LOAD_FAILING", "row-level security", "load",
		},
	} {
		operator.awaitResponse("/metrics", "tidewire_documents 0\n", "tidewire_document_"+c.counter+"_failures_total 0\n")
		db.sql(c.fault)
		editPage(t, s, byte(i), nil)
		operator.awaitResponse("/v1/findings", c.code, "page.1", c.cause)
		operator.awaitResponse("/metrics", "tidewire_documents 0\n", "tidewire_document_"+c.counter+"_failures_total 1\n")
		db.sql(c.repair)
		editPage(t, s, byte(i), func() bool {
			_, metrics := get(t, s.url+"/metrics")
			return strings.Contains(metrics, sprintf("tidewire_document_rows_total %d\n", i+1))
		})
		operator.awaitResponse("/v1/findings", "!_FAILING")
	}
}

func TestDeniedDocumentsStreamsAndObjectsAreAmongTheRejections(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, documentTables)
	s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}\n"+documentConfig("sqlite:"+path, "'page.{id}'")+`
durable_streams: [{pattern: 'reply.{user}', guard: 'actor.id == params.user'}]
objects: [{pattern: 'cart.{user}', guard: 'actor.id == params.user'}]`, nil)
	operator, ann := reloadable{running: s}, token(t, "ann", nil)
	conn, _, err := websocket.Dial(t.Context(), s.url+"/v1/yjs/page.7", &websocket.DialOptions{Subprotocols: []string{"tidewire.yjs", "tidewire.token." + ann}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	operator.want(ann, "GET /v1/durable-streams/reply.bob", 403)
	operator.want(ann, "PUT /v1/durable-streams/reply.ann", 403)
	operator.want(ann, "GET /v1/objects/cart.bob/log", 403)
	for kind, parts := range map[string][]string{
		"document": {"page.7"},
		"stream":   {"reply.bob", "actor.id == params.user", "reply.ann", "only backends"},
		"object":   {"cart.bob", "actor.id == params.user"},
	} {
		operator.awaitResponse("/v1/rejections?type="+kind, append(parts, `"actor":"ann"`, "TOPIC_FORBIDDEN")...)
	}
}
