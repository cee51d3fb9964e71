package cli

import (
	"net/http"
	"net/url"
	"testing"
)

func TestAnUnusualSpellingOpensNoDeniedQuery(t *testing.T) {
	path, _ := sqliteFile(t, "CREATE TABLE cards (id integer PRIMARY KEY, team integer)")
	s := serve(t, "auth: {anonymous: true}\nstreams: {objects: memory}\ndatabase: sqlite:"+path+`
queries:
- {name: denying, from: cards, visible: "TRUE", where: team = $team, guard: '!string(input.team).matches("^3$")'}
- {name: padded, from: cards, visible: "TRUE", where: team = $team, guard: 'input.team == "03"'}`, nil)
	for _, c := range []struct {
		query, team string
		want        int
	}{
		{"denying", "3", http.StatusForbidden},
		{"denying", "03", http.StatusForbidden},
		{"denying", "04", http.StatusOK},
		{"padded", "03", http.StatusOK},
	} {
		response, err := http.Get(s.url + "/v1/queries/" + c.query + "/events?input=" + url.QueryEscape(`{"team":"`+c.team+`"}`))
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != c.want {
			t.Errorf("%s with %q: got %d, want %d", c.query, c.team, response.StatusCode, c.want)
		}
	}
}
