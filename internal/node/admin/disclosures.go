package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

// This file has what only the roles read and admin may see: inputs, SQL and the keys of rows.
// Inputs and keys are text, so that no reader rounds their numbers.

// maxResults is how many results of a query are listed.
const maxResults = 10

func mayRead(r *http.Request) bool { return keyOf(r).Role.Require(access.RoleRead) == nil }

// Result is an open result of a query. Its actor and input are those of one of its subscribers.
type Result struct {
	Node        string  `json:"node"`
	Actor       string  `json:"actor"`
	AsActor     string  `json:"asActor"` // see [API.asActor]
	Input       string  `json:"input"`
	Subscribers int     `json:"subscribers"`
	Reads       uint64  `json:"reads"`
	ReadMs      float64 `json:"readMs"`
	SQL         string  `json:"sql"`
}

func (a *API) listResults(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if a.Queries == nil || !slices.ContainsFunc(a.Queries.Declared(), func(q live.QueryInfo) bool { return q.Name == name }) {
		return nil, wire.Errorf(wire.CodeNotFound, "no query is named %.64q", name)
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Second/2)
	defer cancel()
	var local []Result
	for _, found := range a.Queries.Costliest(name, maxResults) {
		local = append(local, Result{
			Node: a.node(), Actor: found.Actor.ID, AsActor: a.asActor(ctx, name, found.Actor), Input: string(found.Input),
			Subscribers: found.Subscribers, Reads: found.Reads, ReadMs: milliseconds(found.Time), SQL: found.SQL,
		})
	}
	l := gather(a, r, local)
	slices.SortStableFunc(l.Items, func(a, b Result) int { return cmp.Compare(b.ReadMs, a.ReadMs) })
	l.Items = l.Items[:min(maxResults, len(l.Items))]
	return l, nil
}

// asActor returns the JSON with which explain stands for an actor. It has only the claims that the
// query's SQL names, unless PostgreSQL evaluates policies, which may read any.
func (a *API) asActor(ctx context.Context, query string, actor access.Actor) string {
	shown := map[string]any{}
	if q, err := a.Queries.Compiled(ctx, query); err == nil {
		paths := claims.FindPaths("$" + strings.Join(q.ActorParams(), " $"))
		for name, value := range actor.Claims {
			if q.Role != "" || slices.ContainsFunc(paths, func(path []string) bool { return path[0] == name }) {
				shown[name] = value
			}
		}
	}
	text, _ := json.Marshal(struct { // Claims that are no JSON leave the form empty.
		ID     string         `json:"id"`
		Claims map[string]any `json:"claims"`
	}{actor.ID, shown})
	return string(text)
}

// Write is a mutation that has taken effect.
type Write struct {
	Time     time.Time    `json:"time"`
	Node     string       `json:"node"`
	Actor    string       `json:"actor"`
	Mutation string       `json:"mutation"`
	Rows     []WrittenRow `json:"rows,omitempty"`
	Omitted  int          `json:"omitted,omitempty"` // the number of further rows
	// MatchedNone tells a write that has changed no row from one whose rows are not known.
	MatchedNone bool `json:"matchedNone,omitempty"`
}

// WrittenRow names a row of a [Write].
type WrittenRow struct {
	Entity string `json:"entity"`
	Key    string `json:"key"`
}

// bareKey makes the spellings of a key equal, such as 7 and "7", or [7, "a"] and 7,a.
var bareKey = strings.NewReplacer(`"`, "", "[", "", "]", "", ", ", ",").Replace

// listWrites returns the newest writes. With an entity or a row, each has only the rows that match.
func (a *API) listWrites(r *http.Request) (any, error) {
	limit, err := limitOf(r)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	actor, entity, key := q.Get("actor"), q.Get("entity"), bareKey(strings.TrimSpace(q.Get("row")))
	var local []Write
	for _, applied := range slices.Backward(a.Activity.Writes()) {
		w := Write{Time: applied.Time.UTC(), Node: a.node(), Actor: applied.Actor, Mutation: applied.Name, Omitted: applied.Omitted}
		w.MatchedNone = applied.MatchedNone
		for _, row := range applied.Rows {
			// Rows without a key come after the others, and may include the one that is sought.
			mayBeSought := row.Key == "" && w.Rows == nil
			if (entity == "" || entity == row.Entity) && (key == "" || key == bareKey(row.Key) || mayBeSought) {
				w.Rows = append(w.Rows, WrittenRow(row))
			}
		}
		hasRow := w.Rows != nil || entity+key == ""
		if hasRow && (actor == "" || actor == w.Actor) && len(local) < limit {
			local = append(local, w)
		}
	}
	l := gather(a, r, local)
	if entity != "" && len(l.Items) == 0 && a.Queries != nil { // A mutation in Go may report any name.
		if _, declared := a.Queries.EntityOf(entity); !declared {
			return nil, wire.Errorf(wire.CodeQueryInvalid, "no entity is named %.64q; give its name, and not that of its table", entity)
		}
	}
	slices.SortStableFunc(l.Items, func(a, b Write) int { return b.Time.Compare(a.Time) })
	l.Items = l.Items[:min(limit, len(l.Items))]
	return l, nil
}
