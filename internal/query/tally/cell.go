package tally

import "github.com/tidewire/tidewire/internal/db/row"

// cell is the state of one aggregate in one group. The zero value is the aggregate of no values.
type cell struct {
	count int64     // of the values that are not NULL
	value row.Value // of a sum, min or max; absent when only the database knows it
	// witnesses is a lower bound on the number of values that keep value as it is: those that are
	// identical to a min or max, or that have the scale of a sum.
	witnesses int64
}

func (c *cell) lost() bool { return c.value.Kind() == row.Absent }

func (c *cell) lose() { c.value = row.AbsentValue() }

// addToSum adds a value that is not NULL.
func (c *cell) addToSum(column, result row.Type, v row.Value) {
	x, y, ok := operands(column, c.value, v)
	if !ok {
		c.lose()
		return
	}
	switch {
	case y.scale > x.scale:
		c.witnesses = 1
	case y.scale == x.scale:
		c.witnesses++
	}
	c.setSum(result, x.plus(y))
}

// removeFromSum removes a value that is neither NULL nor the last. Unlike [Subtract], it knows that
// values remain, and often that one of them has the scale of the sum.
func (c *cell) removeFromSum(column, result row.Type, v row.Value) {
	x, y, ok := operands(column, c.value, v)
	if !ok || y.class != finite {
		c.lose()
		return
	}
	if x.class != finite {
		return
	}
	if y.scale == x.scale {
		c.witnesses--
	}
	difference := x.plus(y.negated())
	if difference.needsScale() {
		c.witnesses = max(c.witnesses, 1)
	}
	if c.witnesses <= 0 {
		c.lose()
		return
	}
	c.setSum(result, difference)
}

func (c *cell) setSum(result row.Type, sum decimal) {
	value, ok := sum.value(result)
	if !ok {
		c.lose()
		return
	}
	c.value = value
}

// addToExtreme adds a value that is not NULL to a min or max.
func (c *cell) addToExtreme(f Function, column row.Type, v row.Value) {
	switch {
	case column.Equatable() != nil:
		c.lose()
		return
	case c.value.IsNull(), c.value == v:
		c.value = v
		c.witnesses++
		return
	case column.Ordered() != nil:
		c.lose()
		return
	}
	order := row.Compare(v, c.value, column.Collation)
	switch {
	case order == 0: // The database may show either of two equal values, such as 1.0 and 1.00.
		c.lose()
	case (order < 0) == (f == Min):
		c.value = v
		c.witnesses = 1
	}
}

// removeFromExtreme removes a value that is neither NULL nor the last from a min or max.
func (c *cell) removeFromExtreme(column row.Type, v row.Value) {
	if c.value == v {
		c.witnesses--
	}
	if c.witnesses == 0 || column.Equatable() != nil {
		c.lose()
	}
}
