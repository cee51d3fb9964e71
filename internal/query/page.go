package query

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Bounds of pagination. With them, a query has a bounded number of windows.
const (
	maxOrders     = 32
	maxCursorKeys = 8
)

// Page makes a query paginated. Its result is one window that the client grows and moves with the
// inputs limit, from and reverse. The result has one more row than the window, if there is one.
// The input pageSize lowers Size, for rows that are too large for the first window.
type Page struct {
	// Size is the number of rows of the first window. A limit is rounded up to Size × 2ⁿ.
	Size int `json:"size"`
	// Max is the number of rows of the largest window. Zero means 16 × Size, below [MaxLimit].
	Max int `json:"max"`
}

// Window is the part of an input that changes the statement of a query with Orders, Filter, Sort or
// a Page. It is comparable. The zero value is the first window in the default order.
type Window struct {
	filter  string // the condition of the input's filter, whose values stay in the input
	sort    string // the order of the input's sort
	order   string
	size    int // replaces the Size of the page, unless it is zero
	limit   int
	reverse bool
	cursor  bool
	nulls   uint16 // the keys of the cursor that are NULL; a column may be in two
	// unranked means that the search has no words, so the order leaves out its relevance.
	unranked bool
}

// label is the window's part in the hash of an input.
func (w Window) label() string {
	text := fmt.Sprintf("{%s %d %t %t %d}", w.order, w.limit, w.reverse, w.cursor, w.nulls)
	if w.unranked {
		text += " unranked"
	}
	if w.size != 0 {
		text += " size " + strconv.Itoa(w.size)
	}
	if w.filter != "" || w.sort != "" {
		text += fmt.Sprintf(" where %q order %q", w.filter, w.sort)
	}
	return text
}

// In returns the definition of a window that [Query.Window] has returned.
func (d Definition) In(w Window) Definition {
	d.window = w
	d.Order = cmp.Or(w.sort, d.Order)
	if w.filter != "" {
		d.Where = Both(d.Where, w.filter)
		d.Generated = true // The declared conditions keep all of their bounds.
	}
	return d
}

func (d *Definition) paged() bool { return d.Page != Page{} }

// applyWindow sets the order and the limit of the window.
func (d *Definition) applyWindow() error {
	if len(d.Orders) > maxOrders {
		return fmt.Errorf("more than %d orders", maxOrders)
	}
	if text, named := d.Orders[cmp.Or(d.window.order, d.Order)]; named {
		d.Order = text
	}
	if !d.paged() {
		return nil
	}
	p := &d.Page
	switch p.Max = cmp.Or(p.Max, min(16*p.Size, MaxLimit-1)); {
	case d.Limit != 0:
		return errors.New("limit and page exclude each other")
	case p.Size < 1 || p.Max < max(p.Size, 2) || p.Max >= MaxLimit:
		return fmt.Errorf("page: size is at least 1, and max is from size (at least 2) to %d", MaxLimit-1)
	}
	p.Size = cmp.Or(d.window.size, p.Size)
	d.Limit = cmp.Or(d.window.limit, p.Size) + 1
	return nil
}

// paginate checks the orders, and adds the window's direction and cursor to the query.
func (c *compiler) paginate() (err error) {
	q, def := c.q, &c.q.Definition
	for _, p := range q.params {
		if p.name == "order" && len(def.Orders) > 0 || def.paged() && slices.Contains([]string{"limit", "from", "reverse"}, p.name) {
			return fmt.Errorf("the input %s belongs to orders and page: rename $%[1]s", p.name)
		}
	}
	q.orders = map[string][]row.OrderKey{"": q.order}
	for _, name := range slices.Sorted(maps.Keys(def.Orders)) {
		if q.orders[name], err = c.orderKeys(def.Orders[name]); err != nil || name == "" {
			return fmt.Errorf("orders: %q: %w", name, cmp.Or(err, errors.New("an order needs a name")))
		}
	}
	if !def.paged() {
		return nil
	}
	for _, keys := range q.orders {
		if err := q.checkCursor(keys); err != nil {
			return fmt.Errorf("page: %w", err)
		}
	}
	if q.ranks(q.order) && def.Limit > def.Page.Max {
		// Rows do not show their relevance, so no cursor can follow the largest window.
		def.Limit = def.Page.Max
		q.LastWindow = true
	}
	if def.window.cursor {
		q.where = conjunction(append([]*node{q.where}, c.cursor()...))
	}
	return nil
}

func (q *Query) checkCursor(keys []row.OrderKey) error {
	if len(withoutSpellings(keys)) > maxCursorKeys {
		return fmt.Errorf("an order has at most %d columns, with the primary key", maxCursorKeys)
	}
	for _, k := range keys {
		switch c := *q.terms[k.Column].Column; {
		case !q.isTerm(k) && !slices.Contains(q.Columns, k.Column):
			return fmt.Errorf("column %s is hidden, and a cursor would reveal it: show it, or order by another", c.Name)
		case c.Type.Kind == row.JSON || c.Type.Kind == row.Array:
			return fmt.Errorf("column %s is %s, which cannot be in a cursor", c.Name, c.Type.Kind)
		case q.dialect().NumberedEnums && (c.Type.Name == "set" || c.Type.Name == "enum"):
			// The database sorts it by position, but would compare it with a cursor as a text.
			return fmt.Errorf("column %s is a SET, or an ENUM with a ? or an emoji in a label, "+
				"which cannot be in a cursor: order by another", c.Name)
		}
	}
	return nil
}

func cursorParam(c row.Column) string { return "from." + c.Name }

// cursor returns the conditions that a row is the cursor's, or comes after it: its first key is not
// before the cursor's, and either it is after, or the same holds for the next key. An index can
// start at the first condition.
func (c *compiler) cursor() (parts []*node) {
	c.part = "page"
	columns := len(withoutSpellings(c.q.order))
	for i, k := range slices.Backward(c.q.order) {
		null := c.q.Definition.window.nulls>>i&1 == 1
		if col := *c.q.terms[k.Column].Column; !null && i < columns {
			typ := wide(col.Type)
			c.q.params = append(c.q.params, param{name: cursorParam(col), typ: typ, known: true, used: true, stored: true, spec: Param{Max: MaxInput}})
		}
		if parts != nil {
			parts = []*node{{op: opOr, kids: []*node{c.past(k, opGt, null), conjunction(parts)}}}
		}
		parts = slices.Insert(parts, 0, c.past(k, opGe, null))
	}
	return parts
}

// past compares one key with the cursor's, in the direction of the order.
func (c *compiler) past(k row.OrderKey, o op, null bool) *node {
	col := *c.q.terms[k.Column].Column
	leaf := func(o op) *node {
		n := c.leaf(o)
		n.col = c.use(syntax.Operand{Term: k.Column})
		return c.markExpressions(n)
	}
	switch {
	case null && k.NullsFirst == (o == opGe):
		n := c.leaf(opConst)
		n.arg.value = row.BoolValue(k.NullsFirst)
		return n
	case null && k.NullsFirst:
		return leaf(opNotNull)
	case null:
		return leaf(opIsNull)
	case k.Desc:
		o = o.flipped()
	}
	n, typ := leaf(o), col.Type
	if k.Bytes {
		typ = typ.InBytes()
	}
	n.arg, n.collate, n.bytes = arg{param: cursorParam(col), typ: wide(col.Type)}, typ.Collation, k.Bytes
	if err := typ.Ordered(); err != nil {
		c.rerun(n, "column %s: %v", col.Name, err)
	}
	if k.NullsFirst || col.NotNull || slices.Contains(c.q.Table.Key, k.Column) {
		return n
	}
	return &node{op: opOr, kids: []*node{n, leaf(opIsNull)}}
}

// Window splits an input into its window and the input for the query of that window. The error
// wraps [ErrInput].
func (q *Query) Window(input json.RawMessage) (w Window, rest json.RawMessage, err error) {
	def := &q.Definition
	if !def.paged() && len(def.Orders)+len(def.Filter)+len(def.Sort) == 0 && q.relevance == 0 || len(input) > MaxInput {
		return w, input, nil
	}
	given, err := ObjectUpTo(input, MaxParams)
	if err == nil {
		w, err = q.takeWindow(given)
	}
	if err != nil {
		return w, nil, fmt.Errorf("%w: query %q: %w", ErrInput, def.Name, err)
	}
	rest, err = json.Marshal(given)
	return w, rest, err
}

func (q *Query) takeWindow(given values) (w Window, err error) {
	def := &q.Definition
	take := func(name string, into any) bool {
		raw, ok := given[name]
		delete(given, name)
		return !ok || json.Unmarshal(raw, into) == nil
	}
	if len(def.Filter) > 0 {
		if w.filter, err = q.takeFilter(given); err != nil {
			return w, err
		}
	}
	var order []row.OrderKey
	if len(def.Sort) > 0 {
		if w.sort, order, err = q.takeSort(given); err != nil {
			return w, err
		}
	}
	if len(def.Orders) > 0 && (!take("order", &w.order) || q.orders[w.order] == nil) {
		return w, errors.New("order is one of " + strings.Join(slices.Sorted(maps.Keys(def.Orders)), ", "))
	}
	if order == nil {
		order = q.orders[w.order]
	}
	if q.ranks(order) && q.searchesNothing(given) {
		w.unranked = true
		order = q.withoutRelevance(order)
	}
	if !def.paged() {
		return w, nil
	}
	// A query may have an input of its own with this name.
	if !slices.ContainsFunc(q.params, func(p param) bool { return p.name == "pageSize" }) {
		size := def.Page.Size
		if !take("pageSize", &size) || size < 1 {
			return w, errors.New("pageSize is a whole number of at least 1")
		}
		if size < def.Page.Size {
			// Rounding down to a power of two keeps the number of windows small.
			w.size = 1 << (bits.Len(uint(size)) - 1)
		}
	}
	var from values
	switch limit := 1; {
	case !take("limit", &limit) || limit < 1 || limit > def.Page.Max:
		return w, errors.New("limit is a whole number from 1 to " + strconv.Itoa(def.Page.Max))
	case !take("reverse", &w.reverse):
		return w, errors.New("reverse is true or false")
	case !take("from", &from):
		return w, errors.New("from is an object with the columns of the order")
	default:
		for size := cmp.Or(w.size, def.Page.Size); size < limit; size *= 2 {
			w.limit = min(2*size, def.Page.Max)
		}
	}
	if w.cursor = from != nil; !w.cursor {
		return w, nil
	}
	if q.ranks(order) {
		return w, errors.New("an order by relevance has no cursor: its list ends at the largest window")
	}
	for i, k := range order {
		switch c := *q.terms[k.Column].Column; {
		case from[c.Name] == nil, string(from[c.Name]) == "null" && c.NotNull:
			return w, fmt.Errorf("from needs a value for %s", c.Name)
		case string(from[c.Name]) == "null":
			w.nulls |= 1 << i
		default:
			given[cursorParam(c)] = from[c.Name]
		}
	}
	return w, nil
}
