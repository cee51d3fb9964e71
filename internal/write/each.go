package write

import (
	"cmp"
	"context"
	"fmt"

	"github.com/tidewire/tidewire/mutation"
)

const (
	// defaultBudget bounds the records of the lists of one mutation, in bytes.
	defaultBudget = 32 << 20
	// recordOverhead is about what a record takes beside its key and its row.
	recordOverhead = 128
	// maxRollbacks is the number of failed groups after which a list goes on item by item.
	maxRollbacks = 3
	// cheapToRepeat is the number of items that a failed speculation may repeat one by one.
	cheapToRepeat = 8
)

// list is one run of a step for the items of its list, or for the rows that its where has found.
// The first item runs alone, and shows how much memory one takes. The others follow in groups. An
// item that a group leaves out runs alone again, and that decides its outcome.
type list struct {
	*sequence
	step      *step
	items     []item
	written   []mutation.Record
	groupSize int
	rollbacks int
}

// traits are what the last write outside a group has shown about the next items.
type traits struct {
	needsOwnTurn bool // it would have departed from a script
	unread       bool // the role could not have the new row returned
}

func (w *Write) budget() int { return cmp.Or(w.listBytes, defaultBudget) }

// UseBudget bounds the records of the write's lists, in bytes. Zero means the default.
func (w *Write) UseBudget(bytes int) { w.listBytes = bytes }

// writeEach does a step for each of some items.
func (q *sequence) writeEach(ctx context.Context, s *step, items []item) ([]mutation.Record, error) {
	l := &list{sequence: q, step: s, items: items, groupSize: maxItems}
	for len(l.written) < len(items) {
		i := len(l.written)
		before := q.speculation.traffic()
		q.last = traits{}
		record, err := q.writeAndEnd(ctx, s, items[i])
		if err != nil && i > 0 {
			err = q.unlessCascaded(ctx, s, items[i], err)
		}
		if err != nil {
			return nil, s.failed(&i, err)
		}
		if err := l.keep(record); err != nil {
			return nil, s.failed(nil, err)
		}
		if q.speculation == nil || q.last.needsOwnTurn {
			continue
		}
		if err := l.writeGroups(ctx, q.speculation.traffic()-before); err != nil {
			return nil, s.failed(nil, err)
		}
	}
	return l.written, nil
}

// writeGroups writes the next items, up to one that has to run alone.
func (l *list) writeGroups(ctx context.Context, itemBytes int) error {
	for _, value := range l.inputOf(l.step, nil).given { // Each write decodes its own copy.
		itemBytes += len(value)
	}
	for l.rollbacks < maxRollbacks {
		rest := l.items[len(l.written):]
		size := min(len(rest), l.groupSize, groupBytes/max(itemBytes, 1))
		if size == 0 {
			break
		}
		records, err := l.writeGroup(ctx, rest[:size])
		if err != nil {
			return err
		}
		if err := l.keep(records...); err != nil {
			return err
		}
		// Groups that end early get smaller, so that the planning stays linear in the items.
		l.groupSize = max(16, 4*len(records))
		if len(records) < size {
			l.stepwise = true
			break
		}
	}
	return nil
}

// trim removes what the response will not have of a record, and returns the size of the rest.
func (l *list) trim(record *mutation.Record) int {
	if l.step.Where != "" {
		*record = mutation.Record{}
		return 0
	}
	return recordOverhead + len(record.ID) + len(record.Row)
}

// keep adds the records of items, unless they exceed the budget.
func (l *list) keep(records ...mutation.Record) error {
	for _, record := range records {
		l.spent += l.trim(&record)
		l.written = append(l.written, record)
	}
	if len(l.records)+len(l.written) > cheapToRepeat {
		l.stepwise = true
	}
	if l.spent <= l.w.budget() {
		return nil
	}
	const format = "the rows that %s writes exceed %d bytes (limits.mutation_bytes): send fewer items at a time"
	return l.final(mutation.Refuse("RESULT_TOO_LARGE", fmt.Sprintf(format, l.w.name, l.w.budget())))
}
