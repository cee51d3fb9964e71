package sqlinfo

const (
	// MaxWatchedRows bounds the rows of one inner table that a live result keeps. With more, the
	// database decides about each change.
	MaxWatchedRows = 2000
	// MaxCommonRows is the bound for rows that no input or actor narrows, as every result would
	// keep the same.
	MaxCommonRows = 64
	// MaxOldRowBytes bounds the index that restores the old rows of one table, for the results that
	// keep none. A row takes OldRowOverhead, plus the text of its key and of the indexed columns.
	MaxOldRowBytes = 64 << 20
	OldRowOverhead = 64
)
