package mutations

import (
	"context"
	"reflect"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
)

// Fingerprint identifies an actor's values of the claims that mutations read. Clients send it with
// the writes made under it. It is empty if there are no such claims.
func (ms *Mutations) Fingerprint(actor access.Actor) string {
	if actor.ID == "" && len(actor.Claims) == 0 {
		return ""
	}
	ms.mu.RLock()
	keys := ms.claims
	ms.mu.RUnlock()
	return claims.FingerprintKeys(keys, actor.Claims)
}

// claimsOf returns the keys of the claims that a mutation reads. A function may read any, unless
// the declaration lists them.
func (ms *Mutations) claimsOf(m Mutation) []string {
	var keys []string
	opaque := m.Write == nil || m.Guard != nil && reflect.ValueOf(m.Guard).Pointer() != reflect.ValueOf(access.Public).Pointer()
	if m.Write != nil {
		keys = append(ms.valueClaims(m.Write), ms.whereClaims(m.Write)...)
		for _, name := range entitiesOf(m.Write) {
			entity, _ := ms.Entity(name)
			keys = append(keys, ms.ruleClaims(entity)...)
			opaque = opaque || entity.Policy != nil
			if entity.RowSecurity || m.Write.RowSecurity { // policies and triggers may read any
				keys = append(keys, claims.All)
			}
		}
	}
	if m.Require != "" {
		keys = append(keys, ms.conditionClaims(m.Require)...)
	}
	if opaque && m.Claims == nil {
		return append(keys, claims.All)
	}
	return append(keys, m.Claims...)
}

func entitiesOf(w *write.Definition) []string {
	names := []string{w.Entity}
	for _, s := range w.Steps {
		names = append(names, s.Entity)
	}
	return names
}

// whereClaims returns the claims by which a write finds its rows.
func (ms *Mutations) whereClaims(w *write.Definition) (keys []string) {
	for _, s := range append([]write.Step{{Where: w.Where}}, w.Steps...) {
		condition := s.Where
		tokens, _ := sqltext.Lex(condition, sqltext.PostgreSQL) // write.New reports errors.
		for _, t := range tokens {
			if t.Kind == sqltext.Param && strings.HasPrefix(t.Text, "step.") { // To the compiler it is an input.
				condition = condition[:t.Pos] + strings.ReplaceAll(t.Raw, ".", "_") + condition[t.End():]
			}
		}
		if condition != "" {
			keys = append(keys, ms.conditionClaims(condition)...)
		}
	}
	return keys
}

// ruleClaims returns the claims that an entity's conditions read.
func (ms *Mutations) ruleClaims(entity live.Entity) []string {
	return ms.conditionClaims(entity.Visible, entity.Write, entity.Insert, entity.Update, entity.UpdateCheck, entity.Delete)
}

// conditionClaims returns the claims that conditions read. They are compiled without their table,
// because clients need the same fingerprint whether or not the database is available.
func (ms *Mutations) conditionClaims(conditions ...string) (keys []string) {
	var catalog query.Catalog
	if ms.Catalog != nil {
		catalog = ms.Catalog(context.Background()).Catalog
	}
	table := sqlinfo.Undescribed(ms.Database.Engine())
	for _, condition := range conditions {
		q, err := query.CompileWith(query.Definition{Visible: condition}, table, catalog)
		if err != nil { // a rule that is declared after the mutation may read any claim
			keys = append(keys, claims.All)
			continue
		}
		for _, param := range q.ActorParams() {
			keys = appendClaim(keys, "$"+param)
		}
	}
	return keys
}

// valueClaims returns the claims that a write stores in columns or passes to its statements.
func (ms *Mutations) valueClaims(w *write.Definition) (keys []string) {
	all := []map[string]any{w.Insert, w.Upsert, w.Update, w.Increment, w.Decrement}
	for _, s := range w.Steps {
		all = append(all, s.Key, s.Insert, s.Upsert, s.Update, s.Increment, s.Decrement)
	}
	for _, values := range all {
		for _, value := range values {
			text, _ := value.(string)
			keys = appendClaim(keys, text)
		}
	}
	dialect := sqltext.DialectOf(ms.Database.Engine())
	for _, statement := range w.SQL {
		tokens, _ := sqltext.Lex(statement, dialect) // write.New reports errors
		for _, t := range tokens {
			if t.Kind == sqltext.Param {
				keys = appendClaim(keys, t.Raw)
			}
		}
	}
	return keys
}

// appendClaim appends the key of a parameter that is a claim. $actor.id is none: clients compare
// the user separately.
func appendClaim(keys []string, param string) []string {
	rest, isActor := strings.CutPrefix(param, "$actor.")
	path, _, err := claims.ScanPath(rest)
	if !isActor || err != nil || path[0] == "id" {
		return keys
	}
	return append(keys, claims.Key(path))
}
