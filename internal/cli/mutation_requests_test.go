package cli

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

const (
	menuSchema = "CREATE TABLE dishes (id integer PRIMARY KEY, name text, price integer)"
	menuYAML   = `
entities: [{name: dish, from: dishes, visible: "TRUE", write: "TRUE", writable: [name, price]}]
queries: [{name: dishes, entity: dish, guard: public}]
mutations:
  - {name: add, entity: dish, insert: {name: $name}, guard: public}
  - {name: rename, entity: dish, update: {name: $name}, conflict: server-wins, guard: public}
  - {name: reprice, entity: dish, update: {price: $price}, conflict: server-wins, guard: actor.claims.role == "chef"}
`
)

func TestMutationInLatin1IsRejected(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "sqlite", menuSchema)
	b.node = serve(t, b.config+menuYAML, nil)
	wantInText(t, b.write(1, "add", "{\"name\":\"caf\xe9\"}"), "400 ", "DATA_INVALID", "not UTF-8")
	wantInText(t, b.write(1, "add", `{"name":"café"}`), "200 ", `"id":1,"name":"café"`)
}

func TestWelcomeNamesOnlyPublicMutationsToAnonymousClients(t *testing.T) {
	t.Parallel()
	s := serve(t, newWriteBed(t, "sqlite", menuSchema).config+menuYAML, nil)
	signedIn := http.Header{"Authorization": {"Bearer " + token(t, "ann", nil)}}
	for _, c := range []struct {
		header http.Header
		want   []string
	}{{nil, []string{"rename"}}, {signedIn, []string{"rename", "reprice"}}} {
		conn, _, err := app.Dial(t, s.url, websocket.DialOptions{HTTPHeader: c.header})
		if err == nil {
			err = conn.Write(t.Context(), websocket.MessageText, []byte(`{"type":"hello","protocol":1}`))
		}
		if err != nil {
			t.Fatal(err)
		}
		var welcome struct{ Conflicts map[string]any }
		_, text, err := conn.Read(t.Context())
		if err != nil || json.Unmarshal(text, &welcome) != nil {
			t.Fatalf("welcome %s: %v", text, err)
		}
		if got := slices.Sorted(maps.Keys(welcome.Conflicts)); !slices.Equal(got, c.want) {
			t.Errorf("the welcome names %v, want %v: %s", got, c.want, text)
		}
	}
}

func TestCheckHasNoStrictFlag(t *testing.T) {
	t.Parallel()
	if _, _, err := tw(t, nil, "check", "--strict", "-c", writeConfig(t, openConfig)); err == nil {
		t.Error("check accepts --strict, which has no effect")
	}
}
