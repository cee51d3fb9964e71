package rowsecurity_test

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// declareAnnouncing declares an update with a declared input, one with the webhook committed, and a
// mutation that makes an event for anybody.
func declareAnnouncing(n *tidewire.Node, entity, column string) {
	committed := []tidewire.WebhookType{tidewire.WebhookCommitted}
	key := tidewire.Input{Name: "id", Aliases: []string{"doc"}, Range: tidewire.Bounds{Min: 1}}
	for _, m := range []tidewire.Mutation{
		{Name: "validated", Write: &tidewire.Write{Entity: entity, Update: object{column: "3"}}, Input: []tidewire.Input{key}},
		{Name: "announced", Write: &tidewire.Write{Entity: entity, Update: object{column: "$tag"}}, Webhooks: committed},
		{Name: "last event", Write: &tidewire.Write{SQL: []string{"SELECT $tag::text"}, Unfiltered: true}, Webhooks: committed},
	} {
		m.Guard = tidewire.Public
		check(n.Mutation(m))
	}
}

func (s *server) receive(_ context.Context, b tidewire.WebhookBatch) error {
	for _, e := range b.Events {
		var input struct{ Tag string }
		check(json.Unmarshal(e.Input, &input))
		s.announced.Store(input.Tag, true)
	}
	return nil
}

func (s *server) hasEvent(tag string) bool {
	_, found := s.announced.Load(tag)
	return found
}

func (s *server) awaitEvent(tag string) {
	testenv.Eventually(s.t, "the committed event", func() bool { return s.hasEvent(tag) })
}

func (v *visitor) writesByAlias(id int) bool {
	verdict, _, _ := v.write("validated", object{"doc": id})
	return verdict == ok
}

var announcements atomic.Int64

// announces returns the documents for which a visitor can make the backend get an event.
func (v *visitor) announces() []int {
	round := announcements.Add(1)
	tag := func(id int) string { return fmt.Sprintf("%d%02d", round, id) }
	for _, id := range libraryIDs {
		v.write("announced", object{"id": id, "tag": tag(id)})
	}
	v.wantWrite("last event", object{"tag": tag(0)}, ok)
	v.node.awaitEvent(tag(0))
	return each(func(v *visitor, id int) bool { return v.node.hasEvent(tag(id)) })(v)
}
