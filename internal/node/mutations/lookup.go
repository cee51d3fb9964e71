package mutations

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// An idempotency key commits with the rows of its write. So a read of the keys that begins after a
// client has received a row is exact: it finds the write, or the row does not come from it.

// answerFinder is a store that can read keys without claiming them.
type answerFinder interface {
	// FindAnswers returns the stored answers that exist for an actor's keys. It sees every commit
	// that followed has delivered. Answers beyond a total of limit bytes are empty.
	FindAnswers(ctx context.Context, followed feed.Database, actor string, keys []string, limit int) (map[string]string, error)
}

// minSecretPrefix tells four random numbers from a date or a few counters.
const minSecretPrefix = 28

var outboxKey = regexp.MustCompile(`^\d{1,10}(-\d{1,10}){3}/[\w./-]{1,64}$`)

// isSecret reports whether a key has the random prefix of a client's outbox. Others, such as
// "order-17", could be guessed: anonymous clients share their keys, and a backend uses its users'.
func isSecret(key string) bool {
	return outboxKey.MatchString(key) && strings.IndexByte(key, '/') >= minSecretPrefix
}

// CanLookUp reports whether there is a database, which [Mutations.LookUp] needs.
func (ms *Mutations) CanLookUp() bool { return ms.Database != nil }

// LookUp tells a client which records its own writes have made, and runs none of them. data and the
// result are those of the frames "lookup" and "found". It needs [Config.Database].
func (ms *Mutations) LookUp(
	ctx context.Context, cl source.Client, data []byte, limit int,
) ([]byte, error) {
	byStore, err := ms.keysByStore(data)
	if err != nil {
		return nil, err
	}
	leave, err := ms.lookups.enter(ctx, cl.Share())
	if err != nil {
		return nil, &wire.Error{Code: wire.CodeFrameRateLimit, Message: "too many lookups of this client are in progress", Retry: wire.Spread(wire.RetryLater)}
	}
	defer leave()

	found := map[string]json.RawMessage{} // A nil value is sent as null: the server cannot tell.
	for _, key := range byStore[nil] {
		found[key] = nil
	}
	delete(byStore, nil)
	actor := mutation.Actor(cl.Actor())
	room := limit - len(data)
	for store, keys := range byStore {
		// The response to a batch has about maxResults bytes, and then one more answer.
		answers, err := store.FindAnswers(lanes.Repeatable(ctx), ms.Database, actor.ID, keys, 2*maxResults)
		if err != nil {
			ms.failures.Warn("looking up idempotency keys failed", "error", err)
			return nil, &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "the writes cannot be looked up now", Retry: wire.Spread(wire.RetryLater), Err: err}
		}
		for key, answer := range answers {
			made, refused := ms.keysOfAnswer(ctx, actor, answer)
			if refused {
				continue
			}
			if len(made) > room {
				made = nil
			}
			room -= len(made)
			found[key] = made
		}
	}
	return json.Marshal(found)
}

// keysByStore reads the data of a lookup. The keys that cannot be looked up are under nil.
func (ms *Mutations) keysByStore(data []byte) (map[answerFinder][]string, error) {
	invalid := wire.Errorf(wire.CodeDataInvalid, "data must have at most %d idempotency keys, in lists by the names of their mutations", maxBatch)
	var byName map[string][]string
	if err := json.Unmarshal(data, &byName); err != nil {
		return nil, invalid
	}
	byStore := map[answerFinder][]string{}
	count := 0
	for name, keys := range byName {
		store := ms.finderOf(name)
		for _, key := range keys {
			count++
			switch {
			case count > maxBatch || len(key) > mutation.MaxKey:
				return nil, invalid
			case isSecret(key):
				byStore[store] = append(byStore[store], key)
			default:
				byStore[nil] = append(byStore[nil], key)
			}
		}
	}
	return byStore, nil
}

// named returns nil if no mutation has the name.
func (ms *Mutations) named(name string) *declared {
	ms.mu.RLock()
	defer ms.mu.RUnlock()
	return ms.byName[name]
}

// finderOf returns nil unless a mutation stores its keys in the transaction that writes its rows.
func (ms *Mutations) finderOf(name string) answerFinder {
	m := ms.named(name)
	if m == nil || ms.Database == nil {
		return nil
	}
	own, _ := m.Run.(mutation.Mutation)
	finder, _ := own.Store.(answerFinder)
	return finder
}

// keysOfAnswer reduces a stored answer to what names its records. It is nil if that is unreadable.
func (ms *Mutations) keysOfAnswer(ctx context.Context, actor mutation.Actor, answer string) (keys json.RawMessage, refused bool) {
	var stored struct {
		Result   json.RawMessage
		Records  []mutation.Record // They are stored without their rows.
		Refusal  *struct{}
		Narrowed bool
		Name     string
	}
	if err := json.Unmarshal([]byte(answer), &stored); err != nil {
		return nil, false
	}
	if stored.Refusal != nil {
		return nil, true
	}
	made := struct {
		Records []mutation.Record `json:"records,omitempty"`
		Result  any               `json:"result,omitempty"`
	}{Records: stored.Records}
	if stored.Narrowed {
		made.Result = keysOfResult(stored.Result)
	} else if m := ms.named(stored.Name); m != nil {
		repeated := mutation.Answer{Result: stored.Result, Repeated: true}
		shown, err := ms.respondWithStored(ctx, m, &mutation.Call{Name: m.Name, Actor: actor}, repeated)
		if err != nil {
			return nil, false
		}
		made.Result = keysOfResult(shown.Result)
	}
	keys, _ = json.Marshal(made) // All of it was JSON.
	return keys, false
}

// keysOfResult keeps the member "key" of an object, and of rows their "id" or their only column.
func keysOfResult(result json.RawMessage) any {
	type object = map[string]json.RawMessage
	var one object
	if err := json.Unmarshal(result, &one); err == nil && one["key"] != nil {
		return object{"key": one["key"]}
	}
	var rows []object
	if err := json.Unmarshal(result, &rows); err != nil || len(rows) == 0 {
		return nil
	}
	for i, r := range rows {
		if id := r["id"]; id != nil {
			rows[i] = object{"id": id}
		} else if len(r) != 1 {
			rows[i] = object{}
		}
	}
	return rows
}
