// Package pglog keeps logs in PostgreSQL, which several processes share. A [Store] is a
// [stream.Store]: what one process appends, the watchers of all get, in one order. It is what the
// nodes of a cluster have in common.
//
// # Durability
//
// By default the tables are unlogged. They outlive every process that uses them, and are empty
// after a crash or a failover of the server: all logs then have another epoch. With
// [Options.Durable], Append returns after a sync to disk, and a crash loses nothing. After a
// failover the logs have another epoch as well, since an asynchronous standby may lack their end.
// So they do after a restore from a dump: see origin.sql.
//
// # Ordering
//
// An append holds the lock of its log until it is committed, and the server delivers notifications
// in the order of the commits. So every process sees the entries of a log in the order of their
// offsets. What a notification cannot carry is read.
//
// # Appending
//
// One goroutine appends what waits, in one transaction. What comes meanwhile goes into the next
// group. At most [Options.MaxWaiting] appends wait; others block until there is room or their
// context ends. When a group fails, all its appends fail, and each may have been kept or not:
// repeat them with the same key.
//
// # Connections
//
// A store has one connection that listens, and a pool for its statements that closes idle
// connections. [Options.Connections] bounds both, and [Options.Beside] shares them with a second
// store. Reads never take the whole pool.
//
// # Time
//
// The time of an entry is that of the server. Retentions and keys go by it, so the clocks of the
// nodes do not matter.
//
// # When the server is away
//
// Appends and reads fail. Watches stay: when the server is back, they get what they missed, or, if
// that is gone, another epoch or a gap in the offsets.
//
// # Space
//
// Appends add rows and change none, so a long transaction beside them, of whomever, costs no speed.
// [Store.Run] moves what is still needed out of the young tables every two minutes and empties
// them. A log that has shown nothing for a week is forgotten.
package pglog
