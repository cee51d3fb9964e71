// Package tidewire is a realtime data server that runs beside a PostgreSQL, MySQL or SQLite
// database. It serves live queries, mutations, channels with presence, durable streams and
// collaborative documents, and one rule in the database can govern all of them.
//
// A [Node] is one server, and an [http.Handler]. These declarations give the members of a project
// its tasks and its chat. The package's example is the complete program.
//
//	err = errors.Join(
//		node.Entity(tidewire.Entity{
//			Name: "project", From: "projects",
//			Visible: "id IN (SELECT project_id FROM members WHERE user_id = $actor.id)",
//		}),
//		node.Entity(tidewire.Entity{
//			Name: "task", From: "tasks",
//			Visible: "project_id IN VISIBLE project", Write: "TRUE", Writable: []string{"title"},
//		}),
//		node.Query(tidewire.Query{
//			Name: "tasks", Guard: tidewire.Authenticated,
//			Entity: "task", Where: "project_id = $project",
//		}),
//		node.Mutation(tidewire.Mutation{
//			Name: "renameTask", Guard: tidewire.Authenticated,
//			Write: &tidewire.Write{Entity: "task", Update: map[string]any{"title": "$title"}},
//		}),
//		node.Channel("chat.{id}", tidewire.ChannelOptions{
//			Guard: tidewire.Authenticated,
//			Row:   &tidewire.RowGuard{Entity: "project", Write: "TRUE"},
//		}),
//	)
//
// When any program deletes a user's row in members, that user loses the tasks and the chat.
//
// # Permissions
//
// [Options.Authenticate] identifies the [Actor], which is the user behind a client. Clients can use
// only what is declared, and these decide who may use it:
//
//   - A [Guard] says who may use a query, a mutation or a channel at all. It sees the actor, but no
//     rows, and a nil guard denies every client. Guards run again when a client renews its
//     credential, and when the application calls [Node.Reauthorize].
//   - An [Entity] is a table together with its rules, which are SQL conditions on a row. Visible
//     says which rows an actor may read, and Write which of those it may change.
//   - A [RowGuard] ties a channel, a stream, an object or a document to a row. Only actors who can
//     see that row may use it.
//
// # Live queries and mutations
//
// [Node.Query] declares a query over [Options.Database]. Each subscriber gets the result for its
// input, with the rows that it may see, and then patches as commits change that result.
//
// [Node.Mutation] declares a named write, either as a [Write] under an entity's rules or as a Go
// function. It takes effect at most once, however often a client retries it.
//
// # Channels and presence
//
// [Node.Channel] declares channels, whose subscribers all get the messages in the same order. The
// response to a subscription comes before its first message.
//
// Without history, delivery is at most once. A slow subscriber misses messages as the channel's
// [Policy] says, and is told how many. With [History], each message has an offset. A client that
// was disconnected or slow then gets exactly what it missed, or learns that the history no longer
// has it.
//
// Presence lists the members of a channel. A member stays for [Options.PresenceGrace] after a lost
// connection, and leaves at once after a clean close.
//
// # Streams, documents and objects
//
// [Node.DurableStream] declares streams with a start and an end, such as the replies of an AI
// model. [Node.Document] declares Yjs documents, whose edits are stored in the database.
// [Node.Object] declares durable objects, through which one request can wait for the result of
// another.
//
// # Running a node
//
// [New] starts nothing. [Node.Run] serves until its context ends. It then disconnects the clients
// over [Options.DrainWindow], and returns when every connection and goroutine has ended.
//
// [Limits] bounds what clients can use. Concurrent requests cannot exceed a limit, and no client
// can raise one. Several nodes form a [Cluster] through PostgreSQL, Redis or NATS.
package tidewire
