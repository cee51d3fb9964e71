// Package connbudget divides a node's budget of PostgreSQL connections among its uses.
//
// The shares are fixed, and package lanes divides that of reads and writes further. With the
// default of 12 and PostgreSQL as the cluster engine they are:
//
//	1  replication
//	1  the feed's own statements and the catalog
//	6  reads and writes together
//	1  the engine's listener
//	3  the engine's statements
package connbudget

// Default is the budget of a node that sets none.
const Default = 12

const (
	// LeastDatabase is the smallest share of a database: replication, the feed's statements, and
	// two for reads and writes.
	LeastDatabase = 4
	// LeastEngine is the smallest share of an engine: the listener, and two for statements.
	LeastEngine = 3

	// feedConnections are those of replication and of the feed's statements.
	feedConnections = 2

	usualReads  = 4
	usualWrites = 8
)

// Engine returns the share of a PostgreSQL cluster engine in the budget of a node that also has a
// database.
func Engine(budget int) int { return max(LeastEngine, 1+budget/4) }

// Database is the share of the application's database.
type Database struct {
	// Reads and Writes are how many of each may run at once, and Together is how many of both.
	Reads, Writes, Together int
}

// Pool returns the size of the pool, which has all connections but that of replication.
func (d Database) Pool() int { return d.Together + 1 }

// Total returns all connections of the share.
func (d Database) Total() int { return d.Together + feedConnections }

// Divide divides the connections of a database. reads and writes are sizes that a configuration has
// set, or zero. Such a size is available whatever else runs, and raises the total if need be.
func Divide(connections, reads, writes int) Database {
	room := max(connections, LeastDatabase) - feedConnections
	// Each leaves the other a connection, so that a lock that stops all writes stops no read.
	d := Database{
		Reads:    min(max(usualReads, room/3), room-1),
		Writes:   min(max(usualWrites, room*2/3), room-1),
		Together: room,
	}
	if reads == 0 && writes == 0 {
		// With only one read, a slow query would delay every check of permissions.
		d.Reads = max(d.Reads, 2)
		return d
	}
	// The size that is not set gets what is left, but at least half of the room.
	half := (room + 1) / 2
	if reads == 0 {
		reads = min(d.Reads, max(room-writes, half))
	}
	if writes == 0 {
		writes = min(d.Writes, max(room-reads, half))
	}
	return Database{Reads: reads, Writes: writes, Together: reads + writes}
}

// Lanes are the bounds that package lanes applies to the connections of reads and writes.
type Lanes struct {
	Database
	// Reserved is how many serve only row guards and document loads, and Patient how many may wait
	// for locks.
	Reserved, Patient int
}

// Lanes returns the bounds for a share. fixed means that a configuration has set the size of reads
// or writes, which are then exact.
func (d Database) Lanes(fixed bool) Lanes {
	if d.Total() <= LeastDatabase {
		return Lanes{Database: d, Patient: d.Together}
	}
	l := Lanes{Database: d, Patient: max(1, d.Together/2-1)}
	if !fixed {
		l.Reserved = 1
		l.Reads++ // Beside as many slow reads as the share allows, a brief one still runs.
	}
	return l
}
