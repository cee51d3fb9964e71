package demo

import (
	"errors"
	"time"

	"github.com/tidewire/tidewire"
)

// declareProject declares all that the first page uses. The page shows the same declarations as
// web/project/tidewire.yaml.
func declareProject(node *tidewire.Node) error {
	const (
		// isMember is the one rule. Everything else refers to it.
		isMember  = "id IN (SELECT project_id FROM members WHERE user_id = $actor.id)"
		inProject = "project_id IN VISIBLE project"
		isOwner   = "project_id IN (SELECT project_id FROM members WHERE user_id = $actor.id AND role = 'owner')"
	)
	signedIn := tidewire.Authenticated
	membersRead := &tidewire.RowGuard{Entity: "project"}
	membersWrite := &tidewire.RowGuard{Entity: "project", Write: "TRUE"}
	return errors.Join(
		node.Entity(tidewire.Entity{Name: "project", From: "projects", Visible: isMember}),
		node.Entity(tidewire.Entity{Name: "member", From: "members", Visible: inProject}),
		node.Entity(tidewire.Entity{
			Name: "task", From: "tasks", Visible: inProject,
			Write: "lane <> 'done' OR " + isOwner, Writable: []string{"project_id", "title", "lane"},
		}),

		node.Query(tidewire.Query{Name: "projects", Entity: "project", Guard: signedIn}),
		node.Query(tidewire.Query{Name: "members", Entity: "member", Guard: signedIn}),
		node.Query(tidewire.Query{Name: "tasks", Entity: "task", Guard: signedIn}),
		node.Query(tidewire.Query{
			Name: "lanes", Entity: "task", Guard: signedIn,
			Group: []string{"lane"}, Values: map[string]string{"count": "count(*)"},
		}),

		node.Mutation(tidewire.Mutation{Name: "addTask", Guard: signedIn, Write: &tidewire.Write{
			Entity: "task", Insert: map[string]any{"project_id": "$project_id", "title": "$title", "lane": "$lane"},
		}}),
		node.Mutation(tidewire.Mutation{Name: "moveTask", Guard: signedIn, Write: &tidewire.Write{
			Entity: "task", Update: map[string]any{"lane": "$lane"},
		}}),

		node.Channel("chat.{id}", tidewire.ChannelOptions{
			Guard: signedIn, Row: membersWrite, Presence: true, History: &tidewire.History{Size: 50, TTL: 168 * time.Hour},
		}),
		node.Document("note.{id}", tidewire.DocumentOptions{Guard: signedIn, Row: membersWrite, Updates: "note_updates", MaxBytes: 65536}),
		node.DurableStream("reply.{id}.{run}", tidewire.DurableStreamOptions{Guard: signedIn, Row: membersRead}),
	)
}
