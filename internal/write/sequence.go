package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// sequence is one run of a mutation's steps, in one transaction. Each step and each item is the
// single write that it stands for, checked by the same code.
//
// Where the database takes batches, the first attempt is a speculation: it saves round trips, and
// counts only if every write succeeds. After any rejection or doubt, the store calls the mutation
// again in an ordinary transaction, in which the writes run strictly one after the other. That
// would be slow after a long list, so from there on the writes outside groups are stepwise at once.
type sequence struct {
	w  *Write
	tx Tx
	in input
	// speculation is tx in the first attempt, and nil in an ordinary transaction.
	speculation   *speculation
	verified      map[*plan]bool             // the plans whose schema this transaction has checked
	columns       map[string]json.RawMessage // the values of $step.NAME.column so far
	records       []mutation.Record
	result        map[string]any
	pendingInsert *pendingInsert // of the upsert that is speculating, or nil

	stepwise   bool // writes outside groups no longer speculate
	decided    bool // the failure needs no second attempt
	last       traits
	spent      int // bytes of the records of lists
	namedBytes int // of the rows of named lists
	matched    int // rows that conditions have found
}

// final marks an error, which may be nil, as one that an ordinary transaction would give too.
func (q *sequence) final(err error) error {
	q.decided = err != nil
	return err
}

// runSteps is [Write.Run] for an upsert or for steps.
func (w *Write) runSteps(ctx context.Context, tx Tx, in input) (any, []mutation.Record, error) {
	lists, err := w.readLists(in)
	if err != nil {
		return nil, nil, invalid(w.name, err)
	}
	q := &sequence{
		w: w, tx: tx, in: in,
		verified: map[*plan]bool{}, columns: map[string]json.RawMessage{}, result: map[string]any{},
	}
	if batcher, ok := tx.(sqltx.Batcher); ok {
		q.speculation = &speculation{Tx: tx, batcher: batcher}
		q.tx = q.speculation
	}
	result, err := q.run(ctx, lists)
	if errors.Is(err, errSchemaChanged) {
		w.noteSchemas(ctx, tx)
	}
	if err != nil && q.speculation != nil && !q.decided && !isTemporary(ctx, tx, err) {
		return nil, nil, sqltx.ErrUnbatched
	}
	return result, q.records, err
}

// noteSchemas reads the definitions of all steps' tables, so that the next attempt has plans for
// them. Otherwise each step would find a new definition by itself, and restart those before it.
func (w *Write) noteSchemas(ctx context.Context, tx Tx) {
	for _, part := range w.parts() {
		p := part.plan.Load()
		if p == nil {
			continue
		}
		results, err := batch(ctx, tx, []sqltx.Statement{{Select: p.fingerprint}})
		if err != nil { // Each step still checks its own table.
			return
		}
		part.schema.Store(results[0].Rows[0][0].Text())
	}
}

func (q *sequence) run(ctx context.Context, lists map[string][]item) (result any, err error) {
	if q.w.def.Upsert != nil {
		record, err := q.write(ctx, q.tx, q.w.steps[0], nil)
		if record.ID != nil {
			q.records = []mutation.Record{record}
		}
		return nil, err
	}
	if q.speculation != nil {
		q.speculation.boundary = q.w.boundary()
		// The first write may run under no role, so the store does not know yet that one will.
		q.speculation.separate = q.speculation.boundary == sqltx.IsolatingBoundary
	}
	for _, s := range q.w.steps {
		if err := q.runStep(ctx, s, lists[s.list()]); err != nil {
			return nil, err
		}
	}
	if q.speculation != nil {
		if err := q.speculation.finish(ctx); err != nil {
			return nil, err
		}
	}
	if q.w.def.Where != "" {
		return counted{q.matched}, nil
	}
	if len(q.result) == 0 {
		return nil, nil
	}
	var text []byte
	if q.namedBytes <= maxReturnedRow { // Encoding removes white space, but not that much.
		text, err = json.Marshal(q.result)
	}
	if q.namedBytes > maxReturnedRow || len(text) > mutation.MaxResult {
		message := fmt.Sprintf("the rows of the named steps of %s exceed %d bytes", q.w.name, mutation.MaxResult)
		return nil, q.final(mutation.Refuse("RESULT_TOO_LARGE", message))
	}
	return json.RawMessage(text), err
}

// begin tells a write what the transaction knows already. The sequence may be nil.
func (q *sequence) begin(r *run) {
	if q == nil {
		return
	}
	r.within = q
	r.pendingInsert = q.pendingInsert
	_, r.speculative = r.tx.(sqltx.Batcher)
	if r.w.def.Where != "" { // Its response has no rows.
		r.audience = nil
	}
	// In a step, the first statements of an upsert's insert must only read, which a check of the
	// schema ensures.
	_, besideUpdate := r.tx.(*suspended)
	if q.verified[r.plan] && !besideUpdate {
		r.checked = true
		r.current = true
	}
}

// succeeded notes what a write has found out. The sequence may be nil.
func (q *sequence) succeeded(r *run) {
	if q != nil {
		q.verified[r.plan] = true
	}
}

// boundary returns what has to happen between two writes.
func (w *Write) boundary() sqltx.Boundary {
	if slices.ContainsFunc(w.parts(), (*Write).secured) {
		return sqltx.IsolatingBoundary
	}
	return sqltx.CheckingBoundary
}

func (q *sequence) runStep(ctx context.Context, s *step, items []item) error {
	if s.Where != "" {
		return q.writeMatching(ctx, s)
	}
	if s.Each != "" {
		if err := q.lockItems(ctx, s, items); err != nil {
			return s.failed(new(0), err)
		}
		records, err := q.writeEach(ctx, s, items)
		rows := make([]json.RawMessage, len(records))
		for i, record := range records {
			rows[i] = q.add(record)
			if s.Name != "" {
				q.namedBytes += len(record.Row)
			}
		}
		if s.Name != "" {
			q.result[s.Name] = rows
		}
		return err
	}
	record, err := q.writeAndEnd(ctx, s, nil)
	if err == nil {
		err = q.keepColumns(ctx, s, record)
	}
	if err != nil {
		return s.failed(nil, err)
	}
	shown := q.add(record)
	if s.Name != "" {
		q.result[s.Name] = shown
	}
	return nil
}

// add adds the record of a write to the response, and returns its row. Clients match records with
// writes by their order, so one whose key is not known is listed too.
func (q *sequence) add(record mutation.Record) json.RawMessage {
	record.Created = false
	q.records = append(q.records, record)
	return record.Row
}

// failed adds the place to the error of a write. item is nil for a step without a list.
func (s *step) failed(item *int, err error) error {
	if !s.writes()[0].inSteps {
		return err
	}
	if s.Where != "" { // The client has sent no list.
		item = nil
	}
	return &rejection.Step{Err: err, Index: s.index, Label: s.label(), Item: item}
}

// writeAndEnd does one write, and then what its commit would check.
func (q *sequence) writeAndEnd(ctx context.Context, s *step, it item) (mutation.Record, error) {
	switch {
	case q.speculation == nil:
		return q.writeStepwise(ctx, q.tx, s, it)
	case q.stepwise:
		record, err := q.writeStepwise(ctx, stepwiseTx{q.speculation}, s, it)
		return record, q.final(err)
	}
	record, err := q.write(ctx, q.tx, s, it)
	q.speculation.separate = true
	return record, err
}

func (q *sequence) writeStepwise(ctx context.Context, tx Tx, s *step, it item) (mutation.Record, error) {
	record, err := q.write(ctx, tx, s, it)
	if err != nil {
		return record, err
	}
	stepper, ok := tx.(sqltx.Stepper)
	if !ok {
		return record, fmt.Errorf("mutation %q: the database cannot check constraints between steps", q.w.name)
	}
	return record, stepper.EndStep(ctx, q.w.boundary())
}

// inputOf returns the parameters of a step, or of one item of it.
func (q *sequence) inputOf(s *step, it item) input {
	in := q.in
	in.given = map[string]json.RawMessage{}
	for _, name := range s.inputs {
		in.given[name] = q.in.given[name]
	}
	for _, ref := range s.references {
		in.given[ref.param()] = q.columns[ref.param()]
	}
	maps.Copy(in.given, it)
	return in
}

// write does a step, or one item of it, in a transaction that may be a view of the sequence's.
func (q *sequence) write(ctx context.Context, tx Tx, s *step, it item) (mutation.Record, error) {
	in := q.inputOf(s, it)
	if s.Upsert != nil {
		return q.upsert(ctx, tx, s, in)
	}
	record, err := s.writes()[0].runOne(ctx, tx, in, nil, q)
	record.Of = s.Entity
	return record, err
}

// keepColumns notes the columns of a written row to which later steps refer. Tidewire reads them
// itself, since the entity or the role may hide them from the client.
func (q *sequence) keepColumns(ctx context.Context, s *step, record mutation.Record) error {
	var wanted []reference
	for _, later := range q.w.steps[s.index+1:] {
		wanted = append(wanted, slices.DeleteFunc(slices.Clone(later.references), func(ref reference) bool { return ref.step != s })...)
	}
	if len(wanted) == 0 {
		return nil
	}
	p := s.writes()[0].plan.Load()
	if p == nil || slices.ContainsFunc(wanted, func(ref reference) bool { return p.table.Column(ref.column) < 0 }) {
		return mutation.ErrAgain
	}
	stored, err := p.keyedBy(record.ID)
	if err != nil {
		return err
	}
	columns := make([]int, len(wanted))
	for i, ref := range wanted {
		columns[i] = p.table.Column(ref.column)
	}
	if slices.ContainsFunc(columns, func(c int) bool { return !slices.Contains(p.table.Key, c) }) {
		if stored, err = q.reread(ctx, p, stored, columns); err != nil {
			return err
		}
	}
	for i, ref := range wanted {
		q.columns[ref.param()] = row.AppendJSON(nil, p.table.Columns[columns[i]].Type, stored[columns[i]])
	}
	return nil
}

// keyedBy returns a row that has only the primary key of a record.
func (p *plan) keyedBy(id json.RawMessage) (row.Row, error) {
	if id == nil {
		return nil, forbidden("the database does not tell the key of the new record, which a later step needs")
	}
	values := []json.RawMessage{id}
	if len(p.table.Key) > 1 {
		values = nil
		if err := json.Unmarshal(id, &values); err != nil {
			return nil, err
		}
	}
	keyed := make(row.Row, len(p.table.Columns))
	for i, c := range p.table.Key {
		var err error
		if keyed[c], err = valueOf(p.table.Columns[c].Type, values[i]); err != nil {
			return nil, err
		}
	}
	return keyed, nil
}

// reread returns some columns of the row with a primary key.
func (q *sequence) reread(ctx context.Context, p *plan, keyed row.Row, columns []int) (row.Row, error) {
	list := slices.Repeat([]string{"NULL"}, len(p.table.Columns))
	for _, c := range columns {
		list[c] = sqltext.Quote(p.table.Columns[c].Name)
	}
	s := &builder{t: p.table}
	s.text("SELECT ", strings.Join(list, ", "), " FROM ", s.table())
	s.where(p.table.Key, keyed)
	rows, err := q.tx.Select(ctx, s.query())
	if err == nil && len(rows) == 0 {
		err = forbidden("the database has removed the record, which a later step needs")
	}
	return first(rows), err
}
