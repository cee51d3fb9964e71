package client

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/wire"
)

// Page is the window of rows that a [Pager] shows.
type Page struct {
	// Rows are in the order of the query.
	Rows []json.RawMessage
	// HasMore and HasPrevious say whether the window can move towards the end and the start.
	HasMore, HasPrevious bool
	// Loading means that another window was requested. The rows stay live until it arrives.
	Loading bool
	Live    bool
}

// PagerOptions configures a [Pager]. The callbacks are those of [QueryOptions].
type PagerOptions struct {
	OnChange  func(Page)
	OnRefused func(*wire.Error)
	// Around opens the window around a row: a JSON object with the columns of the order and the
	// primary key alone. Nil opens the window that the input names.
	Around json.RawMessage
}

// Pager follows a query that declares a page. It keeps one live window, which grows for as long as
// the query and the server allow, and then slides. Its methods may be called from any goroutine.
type Pager struct {
	c     *Client
	name  string
	input map[string]any // without the position
	limit int            // of the input; zero if it has none
	opts  PagerOptions

	mu     sync.Mutex  // guards below; taken before Client.mu
	shown  *pageWindow // nil until a window around a row has arrived
	next   *pageWindow
	most   int // a window with more rows was too large; zero if none was
	closed bool
}

// Paginate is like [Client.Query] for a query that declares a page. The input may choose an order,
// and the first window by limit, from and reverse.
func (c *Client) Paginate(name string, input any, opts PagerOptions) (*Pager, error) {
	var members map[string]json.RawMessage
	var at position
	raw, err := sortedInput(input)
	if raw != nil {
		err = json.Unmarshal(raw, &members)
	}
	if err == nil {
		at, err = takePosition(members)
	}
	if err != nil {
		return nil, fmt.Errorf("client: query: %w", err)
	}
	opts.OnRefused = c.orLog(opts.OnRefused, name)
	p := &Pager{c: c, name: name, input: map[string]any{}, limit: at.limit, opts: opts}
	for name, value := range members {
		p.input[name] = value
	}
	first := &pageWindow{position: at}
	if opts.Around != nil {
		first, err = p.centred(opts.Around, pageShape{})
		p.next = first
	} else {
		p.shown = first
	}
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.openLocked(first); err != nil {
		return nil, err
	}
	return p, nil
}

// centred returns the window from which the one around a row is found.
func (p *Pager) centred(row json.RawMessage, shape pageShape) (*pageWindow, error) {
	from := shape.cursorOf(row)
	if from == nil {
		return nil, fmt.Errorf("client: query: %w", wire.Errorf(wire.CodeDataInvalid, "a row is a JSON object"))
	}
	return &pageWindow{position: position{limit: p.limit, from: from, reverse: true}, purpose: centring}, nil
}

// openLocked spells equal windows alike, because a connection can subscribe to each only once.
func (p *Pager) openLocked(w *pageWindow) (err error) {
	input := maps.Clone(p.input)
	if w.limit > 0 && (p.shown == nil || p.shown == w || p.limit > 0 || w.limit != p.shown.read().shape.Page.Size) {
		input["limit"] = w.limit
	}
	if w.from != nil {
		input["from"] = w.from
	}
	if w.reverse {
		input["reverse"] = true
	}
	w.query, err = p.c.Query(p.name, input, QueryOptions{
		OnChange:  func(Result) { p.changed(w) },
		OnRefused: func(why *wire.Error) { p.refused(w, why) },
	})
	return err
}

// requestLocked replaces the window that is loading, if any. w may be nil.
func (p *Pager) requestLocked(w *pageWindow) {
	if p.next != nil {
		p.next.query.Close()
		p.next = nil
	}
	if w != nil && !p.closed && p.openLocked(w) == nil { // fails only after the client has stopped
		p.next = w
	}
}

func (p *Pager) changed(w *pageWindow) {
	p.mu.Lock()
	if w == p.next {
		p.arrivedLocked(w)
	}
	tell := w == p.shown
	p.mu.Unlock()
	if tell {
		p.tell()
	}
}

func (p *Pager) tell() {
	if p.opts.OnChange != nil {
		p.opts.OnChange(p.Page())
	}
}

// arrivedLocked shows the requested window, or goes on from it to another.
func (p *Pager) arrivedLocked(w *pageWindow) {
	switch rows := w.read(); {
	case w.purpose == centring:
		at := position{limit: p.limit}
		if middle := rows.size() / 2; rows.ahead || len(rows.Rows) > middle+1 {
			at.from = rows.cursorAt(middle)
		}
		p.requestLocked(&pageWindow{position: at})
	case w.reverse && w.from != nil && !rows.ahead: // back at the start, where new rows must appear
		p.requestLocked(&pageWindow{position: position{limit: w.limit}})
	default:
		if p.shown != nil {
			p.shown.query.Close()
		}
		p.shown = w
		p.next = nil
	}
}

// refused asks for a smaller window in place of one that is too large. Any other refusal that will
// not pass ends the loading.
func (p *Pager) refused(w *pageWindow, why *wire.Error) {
	p.mu.Lock()
	awaited := w == p.next
	concerns := awaited || w == p.shown && p.next == nil
	shrinks := concerns && why.Code == wire.CodeResultTooLarge && p.shrinkLocked(w)
	gaveUp := awaited && !shrinks && why.Retry == 0
	if gaveUp {
		p.requestLocked(nil)
	}
	p.mu.Unlock()
	if !shrinks {
		p.opts.OnRefused(why)
	}
	if gaveUp {
		p.tell()
	}
}

// shrinkLocked reports whether the server offers a smaller window than w.
func (p *Pager) shrinkLocked(w *pageWindow) bool {
	if p.shown == nil {
		return false
	}
	smaller := p.shown.read().shape.sizeBelow(w.limit)
	if smaller == 0 {
		return false
	}
	p.most = smaller
	if w == p.next && w.purpose == stepping {
		p.requestLocked(p.shown.step(w.reverse, smaller))
	} else {
		p.requestLocked(&pageWindow{position: position{limit: smaller, from: w.from, reverse: w.reverse}})
	}
	return true
}

// Page returns the current window.
func (p *Pager) Page() Page {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pageLocked()
}

func (p *Pager) pageLocked() Page {
	if p.shown == nil {
		return Page{Loading: p.next != nil}
	}
	rows := p.shown.read()
	page := Page{Rows: rows.Rows, HasMore: rows.ahead, HasPrevious: p.shown.from != nil, Loading: p.next != nil, Live: rows.Live}
	if p.shown.reverse {
		slices.Reverse(page.Rows)
		page.HasMore, page.HasPrevious = page.HasPrevious, page.HasMore
	}
	return page
}

// LoadMore requests later rows. It does nothing at the end, or while a window is loading.
func (p *Pager) LoadMore() { p.load(false) }

// LoadPrevious requests the rows that precede the window.
func (p *Pager) LoadPrevious() { p.load(true) }

func (p *Pager) load(reverse bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	page := p.pageLocked()
	if page.Loading || reverse && !page.HasPrevious || !reverse && !page.HasMore {
		return
	}
	if shape := p.shown.read().shape; shape.Page.Max > 0 {
		p.requestLocked(p.shown.step(reverse, cmp.Or(p.most, shape.Page.Max)))
	}
}

// JumpToStart requests the first rows, and follows new ones there. Like the other jumps, it
// replaces a window that is loading.
func (p *Pager) JumpToStart() { p.jumpToEdge(false) }

// JumpToEnd requests the last rows, and follows new ones there.
func (p *Pager) JumpToEnd() { p.jumpToEdge(true) }

func (p *Pager) jumpToEdge(reverse bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.shown; w != nil && w.from == nil && w.reverse == reverse {
		p.requestLocked(nil)
		return
	}
	p.most = 0
	p.requestLocked(&pageWindow{position: position{limit: p.limit, reverse: reverse}})
}

// JumpTo requests the rows around one, which is a JSON object with the columns of the order and the
// primary key. It need not exist any more.
func (p *Pager) JumpTo(row json.RawMessage) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var shape pageShape
	if p.shown != nil {
		shape = p.shown.read().shape
	}
	w, err := p.centred(row, shape)
	if err == nil {
		p.most = 0
		p.requestLocked(w)
	}
	return err
}

// Close ends the subscriptions. The last rows stay.
func (p *Pager) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shown != nil {
		p.shown.query.Close()
	}
	p.requestLocked(nil)
	p.closed = true
}
