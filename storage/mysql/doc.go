// Package mysql follows a MySQL or MariaDB database by its binary log, without triggers or locks.
// A [Database] serves as the Database of a node.
//
// # The feed
//
// The adapter stores neither a position nor a history of the schema. A stream begins at the end of
// the log, and ends when its connection is lost, a logged statement names a followed table, or
// [stream.watch] finds what the log does not show. The next stream describes the tables again, and
// begins with [feed.Sink.Reset].
//
// A decoder reads the log, and runs ahead of the sink through a queue of [Options.MaxTransaction]
// bytes. It waits while that is full. If the sink takes nothing for ten seconds, the stream ends.
//
// # Reads
//
// A read finds the position of its snapshot in the log by comparing rows: see [conn.locate]. It
// waits for the decoder, so a lagging feed delays reads.
//
// # Cascades
//
// MariaDB, and MySQL before 9.6, do not log what foreign keys do. The decoder derives those
// changes: see [past]. Where it cannot, it delivers [feed.Invalidate].
//
// # Statements
//
// Statements have numbered parameters, double-quoted names and the schema "public", as on
// PostgreSQL. The adapter rewrites the parameters and the schema, and nothing else.
package mysql
