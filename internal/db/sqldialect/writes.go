package sqldialect

// WriteForms is what differs between databases in the statements that change rows.
type WriteForms struct {
	// NoReturning means that a statement cannot return the rows that it writes, so they are
	// selected by their keys. LastKey is then SQL for the number that the last insert has taken
	// from a counter.
	NoReturning bool
	LastKey     string
	// NoSelfReference means that a subquery of an UPDATE cannot read the updated table.
	NoSelfReference bool
	// NoTransactionLocks means that no lock on a name ends with the transaction, so that SQL alone
	// cannot make writes take turns.
	NoTransactionLocks bool
	// DefaultRow follows the table of an INSERT that sets no column.
	DefaultRow string
	// AsDecimal is the format of a decimal parameter, if arithmetic would take it for a float.
	AsDecimal string
	// WriteClock selects the time of a write in Unix microseconds, unless the database is embedded.
	WriteClock string
	// Isolation selects the isolation level, unless each write sees all earlier commits anyway.
	Isolation string
}
