package mutations_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

func TestRebaseUsesEarlierRowsOrEndsTheBatch(t *testing.T) {
	t.Parallel()
	const (
		first  = `{"key":"1","name":"edit","before":{"v":0}},`
		second = `{"key":"2","name":"edit","before":{"v":0},"rebase":{"of":"card","id":7}}`
		ended  = `200 [{"v":0}]`
	)
	from := func(sources string) string {
		return `{"key":"3","name":"edit","before":{"v":0,"w":0},"rebase":{"of":"card","id":7,"from":` + sources + `}}`
	}
	const failed = `{"key":"bad","name":"edit","before":{}},`
	for name, tt := range map[string]struct{ batch, want string }{
		"applied":        {first + second, `200 [{"v":0} {"v":1}]`},
		"rejected":       {strings.Replace(first, `"1"`, `"bad"`, 1) + second, ended},
		"repeated":       {first + first + second, ended},
		"another record": {first + strings.Replace(second, "7", "8", 1), ended},
		"missing column": {first + strings.Replace(second, `"v"`, `"hidden"`, 1), ended},
		"no previous":    {second, "400 []"},
		"some columns":   {first + first + from(`{"v":0}`), `200 [{"v":0} {"v":1,"w":0}]`},
		"no columns":     {first + from(`{}`), `200 [{"v":0} {"v":0,"w":0}]`},
		"from repeated":  {first + first + from(`{"v":1}`), ended},
		"after failure":  {failed + first + from(`{"v":1}`), `200 [{} {"v":0}]`},
		"from itself":    {first + from(`{"v":1}`), "400 []"},
		"negative index": {first + from(`{"v":-1}`), "400 []"},
	} {
		n, err := tidewire.New(tidewire.Options{})
		if err != nil {
			t.Fatal(err)
		}
		var compared []string
		edit := func(_ context.Context, _ mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
			if compared = append(compared, string(c.Before)); c.Key == "bad" {
				return nil, nil, &mutation.Refusal{Code: wire.CodeConflict}
			}
			return nil, []mutation.Record{{Of: "card", ID: []byte("7"), Row: []byte(`{"id":7,"v":1}`)}}, nil
		}
		run := mutation.Mutation{Store: mutation.NewMemory(), Run: edit}
		if err := n.Mutation(tidewire.Mutation{Name: "edit", Guard: tidewire.Public, Run: run}); err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest(http.MethodPost, "http://localhost/v1/mutations", strings.NewReader(`{"mutations":[`+tt.batch+`]}`))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		n.ServeHTTP(w, r)
		if got := fmt.Sprint(w.Code, compared); got != tt.want {
			t.Errorf("%s: status and compared values = %s, want %s: %s", name, got, tt.want, w.Body)
		}
	}
}
