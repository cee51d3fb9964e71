// Package postgres connects live queries with PostgreSQL. It reads tables, and receives committed
// changes by logical replication (pgoutput). Its [Database] serves as that of a node.
//
// # Transactions
//
// A [feed.Tx] is one committed transaction, with all its changes of the tables that
// [Database.Table] was called for. Transactions come in the order of their commits. The ID of a Tx
// is the 64-bit transaction id. Its Position is the end of its commit record in the log, as 16
// hexadecimal digits. After a reconnect the server may send transactions again; they are recognized
// by their position and dropped.
//
// # Reads
//
// A read is one transaction (repeatable read, read only), which begins with pg_current_snapshot().
// Its fence compares transaction ids, never positions. It adds three statements to those of its
// caller, and leaves nothing in the session.
//
// The stream can be ahead of a snapshot: a commit is in the log shortly before it is visible, and
// long before with synchronous replication. Read therefore waits until its snapshot includes every
// transaction that the stream has begun to deliver. So a read after the delivery of a transaction
// always sees it.
//
// A snapshot can also be ahead of the stream: it may see a commit that is not flushed yet
// (synchronous_commit=off). The fence includes this transaction when it comes. If the server dies
// before it has flushed a commit that a read has seen, the feed is reset.
//
// A snapshot is a [feed.BatchSnapshot]: a read for many arguments takes one round trip.
//
// TRUNCATE keeps no old versions of rows. If a TRUNCATE commits after the snapshot was taken and
// before the table is read, the read finds the table empty. The fence does not include the
// TRUNCATE, so it is applied to the rows later, and they are right again.
//
// # Slots
//
// By default, without [Options.Slot], the slot is temporary. The server drops it with the
// connection, so a crash leaves nothing behind and the server keeps no log for it. Each lost
// connection is then a reset.
//
// A durable slot saves only this reset after a short loss of the connection, because a process that
// starts reads all windows anyway. While nobody reads the slot, the server keeps its log. The slot
// is created if it is missing or was lost, and stays when Run ends: see [Database.DropSlot]. Only
// one process uses it. The replication connection of this process holds an advisory lock; other
// processes wait in Run, and begin with a reset when it dies.
//
// # Confirmation
//
// A transaction is confirmed to the server after [feed.Sink.Commit] has returned, within
// [Options.Heartbeat]. Log that does not concern the feed is confirmed too, so it does not pile up
// while the feed is idle. A goroutine of its own sends the confirmations. So a sink that blocks
// stops the stream, and makes the server keep its log, but does not cost the connection.
//
// # Loss
//
// The sink is reset when something may be missing:
//
//   - the slot is gone, lost, or was moved by another client
//   - the server is another system, or has another timeline
//   - a crash lost commits that a read had seen
//   - a transaction has more than [Options.MaxTransaction] bytes, unless the sink is a
//     [feed.InvalidatingSink]
//   - a table was altered, rewritten, dropped, or taken out of the publication
//   - a partition was attached, detached or truncated
//   - the publication was altered or created anew
//
// While a publication leaves out kinds of changes, its tables are refused. The catalog is compared
// at every heartbeat.
//
// # Bounds
//
// At most one transaction is in memory, up to MaxTransaction bytes. There is no queue: one
// goroutine reads the stream and calls the sink. At most [Options.Reads] reads run at once; others
// wait.
//
// # What is refused
//
// These tables are refused with [feed.ErrTableUnfit]:
//
//   - tables without a primary key (or a replica identity index), except by
//     [Database.TableWithoutKey]
//   - tables whose row security policies limit this role
//   - single partitions, and parents of inheritance
//   - views, temporary tables and unlogged tables
//   - tables whose publication has row filters or column lists, or leaves out a kind of change
//
// The encoding of the database must be UTF8, and the version of the server at least 13.
package postgres
