package sqlinfo

const (
	// MaxWatchedRows bounds the rows of one inner table that a live result keeps. With more, the
	// database decides about each change.
	MaxWatchedRows = 2000
	// MaxCommonRows is the bound for rows that no input or actor narrows, as every result would
	// keep the same.
	MaxCommonRows = 64
)

// Bounds of the includes of one query.
const (
	MaxIncludes     = 32
	MaxIncludeDepth = 3
)
