package plans

// Branch is the read for one input, as a part of a UNION ALL.
type Branch struct {
	// Rows is the statement without its first word SELECT, and without its limit.
	Rows string
	Args []any
	// Limit is the number of rows. Zero means all.
	Limit int
	// Order has the keys that sort the rows of one input in the union, each after a comma.
	Order string
}
