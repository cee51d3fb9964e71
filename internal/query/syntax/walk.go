package syntax

// Inspect calls visit for a node and, if visit returns true, for the nodes within it, in the order
// of the text. A node is a [Logical], a [Test], an [Operand], a [*Selection] or a [FromItem]. A nil
// condition has no nodes.
func Inspect(node any, visit func(node any) bool) {
	if node == nil || !visit(node) {
		return
	}
	switch n := node.(type) {
	case Logical:
		if n.Truth { // Both arguments have the same operand, which the text has once.
			Inspect(n.Args[1], visit)
		} else {
			inspectEach(n.Args, visit)
		}
	case Test:
		Inspect(n.Left, visit)
		inspectEach(n.Args, visit)
		inspectEach(n.Selects, visit)
	case Operand:
		if n.Call == nil {
			return
		}
		inspectEach(n.Call.Args, visit)
		if n.Call.Scalar != nil {
			Inspect(n.Call.Scalar, visit)
		}
	case *Selection:
		if n.Result != nil {
			Inspect(*n.Result, visit)
		}
		inspectEach(n.From, visit)
		Inspect(n.Where, visit)
	case FromItem:
		Inspect(n.On, visit)
	}
}

func inspectEach[T any](nodes []T, visit func(any) bool) {
	for _, node := range nodes {
		Inspect(node, visit)
	}
}

// All returns the nodes of one type that [Inspect] visits, also those in subqueries.
func All[T any](root any) (found []T) {
	Inspect(root, func(node any) bool {
		if n, ok := node.(T); ok {
			found = append(found, n)
		}
		return true
	})
	return found
}
