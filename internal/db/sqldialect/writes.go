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
	// GrantForLock selects the GRANT that the role lacks to lock rows of the table $1, if any.
	// It is empty where SELECT suffices.
	GrantForLock string
	// ReferencesLock means that the insert of a row keeps its parent from being updated.
	ReferencesLock bool
	// NoPartialIndexes means that an index has all rows of its table.
	NoPartialIndexes bool
	// KeyText is the type for a short text that an index can hold, if that is not text.
	KeyText string
	// LargeBinaries are the types that can hold megabytes. Nil means that all binary types can.
	LargeBinaries []string
	// DefaultRow follows the table of an INSERT that sets no column.
	DefaultRow string
	// AsDecimal is the format of a decimal parameter, if arithmetic would take it for a float.
	AsDecimal string
	// WriteClock selects the time of a write in Unix microseconds, unless the database is embedded.
	WriteClock string
	// Isolation selects the isolation level, unless each write sees all earlier commits anyway.
	Isolation string
}
