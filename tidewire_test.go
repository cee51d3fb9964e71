package tidewire

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

// setByNode lists the fields of private structs that a program has no reason to set.
var setByNode = []string{
	"ByBackend", "EndpointRecord", "EntityVisible", "Generated", "GuardInputs", "GuardIsPublic",
	"Hide", "Implicit", "Judged", "NeedsRules", "TellsCauses",
}

// implementations has a value for each interface that a declaration can hold.
var implementations = []any{
	&auth.APIKeys{}, &stream.Memory{}, &sqlite.Database{}, &mutation.Mutation{},
}

// fill gives a field a value that is not zero.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString("x")
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("x"), reflect.Zero(v.Type().Elem()))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Func:
		v.Set(reflect.MakeFunc(v.Type(), nil))
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(1, 0)))
			return
		}
		fill(v.Field(0))
	case reflect.Interface:
		fits := func(value any) bool { return reflect.TypeOf(value).Implements(v.Type()) }
		v.Set(reflect.ValueOf(implementations[slices.IndexFunc(implementations, fits)]))
	default:
		v.SetInt(1)
	}
}

// fieldsOf returns the names of a struct's exported fields, including those of embedded structs.
func fieldsOf(typ reflect.Type) (names []string) {
	for _, field := range reflect.VisibleFields(typ) {
		if field.IsExported() && !field.Anonymous {
			names = append(names, field.Name)
		}
	}
	return names
}

// checkConversion sets one field at a time, and expects only that field in the result.
func checkConversion[From, To any](t *testing.T, convert func(From) To) {
	t.Helper()
	from, to := reflect.TypeFor[From](), reflect.TypeFor[To]()
	for _, name := range fieldsOf(from) {
		if _, has := to.FieldByName(name); !has && slices.Contains(setByNode, name) {
			continue
		}
		var value From
		fill(reflect.ValueOf(&value).Elem().FieldByName(name))
		converted := reflect.ValueOf(convert(value))
		isZero := func(field string) bool { return converted.FieldByName(field).IsZero() }
		if set := slices.DeleteFunc(fieldsOf(to), isZero); !slices.Equal(set, []string{name}) {
			t.Errorf("%s.%s sets the fields %q of %s", from, name, set, to)
		}
	}
	for _, name := range fieldsOf(to) {
		if _, has := from.FieldByName(name); !has && !slices.Contains(setByNode, name) {
			t.Errorf("%s lacks %s.%s", from, to, name)
		}
	}
}

// The compiler checks the other structs, which Go converts as a whole.
func TestConversionsLoseNoField(t *testing.T) {
	t.Parallel()
	checkConversion(t, Options.toNode)
	checkConversion(t, Access.toNode)
	checkConversion(t, accessFromNode)
	checkConversion(t, func(g Grant) node.Grant { return *g.toNode() })
	checkConversion(t, func(g node.Grant) Grant { return *grantFromNode(&g) })
	checkConversion(t, Entity.toNode)
	checkConversion(t, Query.toNode)
	checkConversion(t, Include.toNode)
	checkConversion(t, Mutation.toNode)
	checkConversion(t, ChannelOptions.toNode)
	checkConversion(t, DurableStreamOptions.toNode)
	checkConversion(t, DocumentOptions.toNode)
	checkConversion(t, ObjectOptions.toNode)
}

func TestBuiltInGuardsBecomeThoseOfTheNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		guard Guard
		want  node.Guard
	}{
		"nil":           {nil, nil},
		"Public":        {Public, node.Public},
		"Authenticated": {Authenticated, node.Authenticated},
		"ReadOnly":      {ReadOnly, node.ReadOnly},
	} {
		if reflect.ValueOf(c.guard.toNode()).Pointer() != reflect.ValueOf(c.want).Pointer() {
			t.Errorf("%s is wrapped, so the node cannot recognize it", name)
		}
	}
}

func newCards(t *testing.T) Database {
	t.Helper()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE cards (id INTEGER PRIMARY KEY, owner TEXT NOT NULL)")
	db.Exec("INSERT INTO cards VALUES (1, 'ann'), (2, 'bob')")
	return db.Open(app.OpenOptions{})
}

func TestOnlyPublicOpensATableWithoutARule(t *testing.T) {
	t.Parallel()
	db := newCards(t)
	for name, guard := range map[string]Guard{
		"public":   Public,
		"signedIn": Authenticated,
		"own":      func(context.Context, Access) error { return nil },
	} {
		n, err := New(Options{Database: db})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Query(Query{Name: name, From: "cards", Guard: guard}); err != nil {
			t.Fatal(err)
		}
		empty, err := New(Options{Database: db})
		if err != nil {
			t.Fatal(err)
		}
		if err := empty.Redeclare(t.Context(), n, nil); (err == nil) != (name == "public") {
			t.Errorf("query %s: %v", name, err)
		}
	}
}

func TestGuardsAndPoliciesSeeTheActor(t *testing.T) {
	t.Parallel()
	n, err := New(Options{
		Database: newCards(t),
		Authenticate: func(*http.Request) (*Grant, error) {
			return &Grant{Actor: Actor{ID: "bob"}}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	err = n.Query(Query{
		Name: "mine", From: "cards",
		Guard: func(_ context.Context, a Access) error {
			if a.Actor.ID != "bob" || a.Action != ActionQuery || a.Channel != "mine" {
				return ErrDenied
			}
			return nil
		},
		Policy: func(actor json.RawMessage, r PolicyRow) (bool, error) {
			var user struct{ ID string }
			err := json.Unmarshal(actor, &user)
			owner, _ := r.Value("owner")
			return owner.Text() == user.ID, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(n)
	t.Cleanup(web.Close)
	app.Run(t, n.Run)
	bob := app.Connect(t, client.Options{URL: web.URL})
	mine, err := bob.Query("mine", nil, client.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the query has rows", func() bool { return len(mine.Rows()) > 0 })
	if got, _ := json.Marshal(mine.Rows()); string(got) != `[{"id":2,"owner":"bob"}]` {
		t.Errorf("rows = %s, want only Bob's card", got)
	}
}

func TestIncomingChangesTheMessage(t *testing.T) {
	t.Parallel()
	stamp := ChannelOptions{Incoming: func(_ context.Context, m *Incoming) error {
		m.Data = append(m.Data, m.ID...)
		m.Key += m.Actor.ID
		return nil
	}}
	m := node.Incoming{Data: json.RawMessage("1"), Key: "by ", ID: "2"}
	m.Actor.ID = "ann"
	err := stamp.toNode().Incoming(t.Context(), &m)
	if err != nil || string(m.Data) != "12" || m.Key != "by ann" {
		t.Errorf("the message has data %s and key %q: %v", m.Data, m.Key, err)
	}
}
