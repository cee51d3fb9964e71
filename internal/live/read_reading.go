package live

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/choice"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/gate"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// reading is one read of an entry, of one page or several.
type reading struct {
	undecidedHeld bool // the policy has failed for a row of the result

	en    *Entry
	plan  *plan
	bound *query.Bound
	res   *result

	evaluation *evaluation      // nil if the table is read
	inner      *dependent       // nil unless the result has inner rows
	viewer     *viewer          // nil unless the strategy is gated
	tracker    *depend.Tracker  // nil unless it reads inner rows
	gate       *gate.Gate       // nil unless a viewer reads its gate alone
	wanted     []*nest.Group    // nil unless it is a fetch
	answers    []*choice.Answer // that a fetch waits for
	searched   searchedRows     // that a fetch asks about
	refill     *refill          // nil unless it is one
	mayBorrow  bool             // it need not read the includes and inner rows that memory has
	includes   *nest.Request    // once they are being read
	draft      *nest.Draft      // that has read them
	detached   bool             // see [readState]

	proved *query.Proved // nil unless the result is read in that form
	checks gate.Checks   // of its gate, or of that form
	list   *choice.List  // nil unless its own rule has proofs
	totals *choice.Total // in place of that list, for totals

	want   int     // the most rows that the window takes
	page   int     // rows to ask for at once
	pages  int     // pages that were read
	rows   int     // rows of this page
	total  int     // rows of all pages that have ended
	beyond bool    // the page had rows behind those that were taken
	after  row.Row // the last row that was taken or hidden
	bytes  int
	failed bool          // the policy could not decide about a row
	cost   time.Duration // its share of the time that the statements took

	err  error
	most int // after errTogether: how many entries may share the next statement
	done bool

	guarded  bool // bound is
	screened bool // see [question.selectScreened]
	paged    bool // the last page was read
}

// newReading plans the read of an entry. The caller holds the entry's mu.
func newReading(en *Entry) *reading {
	rd := &reading{en: en, plan: en.plan, bound: en.bound, res: &result{plan: en.plan}}
	if en.plan.readsClock() {
		rd.res.valid.readAt = time.Now()
	}
	if en.guarded {
		rd.guarded = true
		rd.bound = en.bound.Guarded()
	}
	if en.screens > 0 && rd.canScreen() {
		rd.screened = true
		en.screens--
	}
	rd.want = en.e.opts.MaxRows + 1
	if limit := en.plan.q.Definition.Limit; limit > 0 {
		rd.want = limit + window.SlackOf(limit)
	}
	rd.page = rd.want
	return rd
}

func (rd *reading) full() bool { return len(rd.res.images) == rd.want }

// add handles the next row of the page.
func (rd *reading) add(img *window.Image) {
	rd.rows++
	if rd.err != nil || rd.full() {
		rd.beyond = true
		return
	}
	rd.after = img.Row
	q, most := rd.plan.q, rd.en.e.opts.MaxEntryBytes
	switch visible, err := rd.en.allows(q.Table, img.Row); {
	case err != nil: // the row stays as it was
		rd.failed = true
		img = rd.lastSeen(img.Key)
		if img == nil {
			return
		}
	case !visible:
		return
	}
	rd.bytes += img.Size
	if rd.bytes > most {
		rd.exceedBytes()
		return
	}
	rd.res.images = append(rd.res.images, img)
}

// mostRead bounds the rows of one reading, as a multiple of [Options.MaxRows]. A policy may hide
// most of them.
const mostRead = 10

// endPage ends a page, and reports whether it was the last one.
func (rd *reading) endPage() (last bool) {
	q, res := rd.plan.q, rd.res
	limited := q.Definition.Limit > 0
	if q.Definition.SQL != "" {
		rd.numberEqualRows()
	}
	rd.pages++
	rd.total += rd.rows
	res.complete = rd.rows < rd.page && !rd.beyond
	switch {
	case rd.err != nil:
		return true
	case !limited && rd.full(), q.Definition.SQL != "" && !res.complete:
		rd.err = fmt.Errorf("%w: %s: more than %d rows", ErrRows, q.Definition.Name, rd.want-1)
		return true
	case res.complete || rd.full():
	case rd.screened:
		rd.nextScreenedPage()
		return false
	case rd.total < mostRead*rd.en.e.opts.MaxRows:
		if q.Order == nil { // only the database knows the order, so the read starts over
			res.images, rd.bytes = nil, 0
			rd.page *= 2
		} else {
			rd.page = min(2*rd.page, max(rd.page, rd.en.e.opts.MaxRows))
		}
		rd.rows, rd.beyond = 0, false
		return false
	default: // a part must not pass for the whole result
		rd.err = fmt.Errorf("%w: %s: the policy hides most of the %d rows that were read", ErrRows, q.Definition.Name, rd.total)
		return true
	}
	if !res.complete {
		res.boundary = rd.after
	}
	if q.Order != nil { // the window searches by its own order
		slices.SortFunc(res.images, func(a, b *window.Image) int {
			return q.Order.Compare(a.Row, b.Row)
		})
	}
	return true
}

// selectRows reads rows of a query, at most limit, without a bound on their size.
func selectRows(ctx context.Context, s feed.Snapshot, b *query.Bound, limit int, after row.Row) ([]row.Row, error) {
	return s.Select(ctx, selectOf(b, limit, after))
}

// selectOf returns the read of at most limit rows of a query. If the order allows, it reads only
// rows behind after.
func selectOf(b *query.Bound, limit int, after row.Row) feed.Select {
	q := b.Query
	if q.Order == nil {
		after = nil
	}
	stmt := b.SQL(query.Read{Limit: limit, After: after})
	return feed.Select{
		Table: q.Table, SQL: stmt.SQL, Args: stmt.Args, Limit: limit,
		Match: func(r row.Row) bool {
			return b.Match(r) == query.True && (after == nil || q.Order.Compare(r, after) > 0)
		},
		Less: func(x, y row.Row) bool {
			if q.Order != nil {
				return q.Order.Compare(x, y) < 0
			}
			for _, c := range q.Table.Key {
				if d := row.Compare(x[c], y[c], row.C); d != 0 {
					return d < 0
				}
			}
			return false
		},
	}
}
