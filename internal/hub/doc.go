// Package hub carries messages to many connections. It accepts them, keeps the members of named
// channels, and sends a message to all members of a channel with one encoding, few system calls and
// no goroutine for each connection.
//
// # The way of a message
//
// [Hub.Publish] goes through the members of a channel. For each member it appends a reference to
// the encoded bytes to the queue of the connection, and puts the connection on the list of its
// worker. The worker takes all that waits for a connection and writes it with one system call. It
// does not hold the lock of the queue while it writes. What the kernel does not take stays, and the
// worker goes on when the socket can be written again. A message to an idle connection leaves at
// once, unless it has a [Message.FlushInterval].
//
// # Forms
//
// A [Form] is a protocol together with its [Framing]: how a message, a ping and a close are
// written, and where a message ends among the bytes that come. Connections of any form may be
// members of one channel. A message is encoded once for each form in use. [Hub.Upgrade] accepts
// WebSocket connections; [Hub.Attach] takes any socket that is open already.
//
// # Ordering
//
// All members of a channel see its publications in the same order, that of the calls to
// [Hub.Publish]. Publications of one goroutine to different channels reach a connection in the
// order of the calls. Tasks of one lane run in order, and tasks of different lanes side by side
// ([Conn.Go]).
//
// # Slow consumers
//
// A queue is bounded in messages and bytes ([Options.QueueMessages], [Options.QueueBytes]). The
// [Policy] of a publication says what happens when it finds no room. Dropped publications are
// counted in [Stats]. At the place where publications are missing, the connection gets a message
// with their number, which [Options.Skipped] encodes. A connection that takes no byte for
// [Options.WriteTimeout] is closed, whatever the policy. Neither a publisher nor another connection
// ever waits for a socket.
//
// # Ownership
//
// A connection belongs to one worker for its life. Only that worker writes to its socket, and only
// that worker's event loop reads from it. Memberships may change from any goroutine.
// [Handler.Message] runs on the event loop and must not block: work that may wait goes through
// [Conn.Go], which runs it on a bounded pool. A panic in a handler or a task closes that connection
// with 1011 and affects no other.
//
// # Limits
//
// The hub refuses connections past [Options.MaxConns] and channels past [Options.MaxChannels]. A
// connection has at most [Options.MaxChannelsPerConn] memberships and [Options.MaxTasksPerConn]
// waiting tasks. Nothing is durable: messages are in memory only.
//
// # Transports
//
// On Linux a plain TCP connection is read through epoll, and while idle it has neither a goroutine
// nor a buffer. Everything else takes the portable path: TLS, other systems, and connections
// without a descriptor. There one goroutine reads, and another one writes while there is something
// to write. Both paths pass the same tests.
package hub
