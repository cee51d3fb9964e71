package rowsecurity_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
)

// declarePrices lets everybody write the rows whose fee only the way "private column" shows.
func declarePrices(decl *declarations) {
	decl.entities = append(decl.entities, tidewire.Entity{Name: "priced", From: "prices", Writable: []string{"touched"}})
	decl.queries = append(decl.queries, over("priced", query.Definition{Name: "without fees", Columns: []string{"touched"}}))
	touch := object{"touched": "$touched"}
	decl.writes["price"] = tidewire.Write{Entity: "priced", Update: touch, Conflict: true}
	decl.writes["price or add"] = tidewire.Write{Entity: "priced", Upsert: object{"id": "$id", "touched": "$touched"}}
	decl.writes["price in steps"] = tidewire.Write{Steps: []write.Step{{Name: "price", Entity: "priced", Key: object{"id": "$id"}, Update: touch}}}
	decl.writes["price in sql"] = tidewire.Write{SQL: []string{"UPDATE prices SET touched = $touched WHERE id = $id RETURNING *"}}
}

// getsFee reports whether a fee is anywhere in the response to a write.
func getsFee(mutation string, before object) func(*visitor, int) bool {
	return func(v *visitor, id int) bool {
		body := must(json.Marshal(object{"input": object{"id": id, "touched": 1}, "before": before}))
		request := httptest.NewRequest(http.MethodPost, "/v1/mutations/"+url.PathEscape(mutation), bytes.NewReader(body))
		request.Header = v.header()
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set("Idempotency-Key", rand.Text())
		recorder := httptest.NewRecorder()
		v.node.ServeHTTP(recorder, request)
		response := recorder.Body.String()
		if !strings.Contains(response, `"touched":`) {
			v.t.Errorf("%s %d = %s, want a row", mutation, id, response)
		}
		return strings.Contains(response, `"fee":`)
	}
}
