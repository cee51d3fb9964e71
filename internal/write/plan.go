package write

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// plan is a write compiled for its table.
type plan struct {
	table  *row.Table
	sets   []set
	params []string // that the client may give
	// key has the columns that name the record: the primary key, or the unique key of an upsert.
	// keys has the parameters for them, which a step fills from keySources.
	key        []int
	keys       []string
	keySources []source
	// byIndex has the key of an upsert over a partial index. The key above is then the primary one.
	byIndex *plan
	partialIndex
	// visible is the entity's condition alone, and masked are the columns of MayHide.
	visible *query.Query
	masked  []int
	// seen finds a record by its key if the actor may see it, and ours if he may write it too.
	seen, ours *query.Query
	// result is ours for the row after the write. They differ only if there is an update check.
	result *query.Query
	// Set if the rules have subqueries, or allow inserts that the actor cannot see. stored finds
	// any record, and allows is result without the key.
	stored, allows *query.Query
	// proposed is result without the key, for a row that is not stored yet.
	proposed    *query.Query
	alone       loneConditions          // explains rejections
	withVerdict row.Table               // the table and one boolean
	origins     atomic.Pointer[origins] // nil until the first write has read them
	fenced      atomic.Bool             // see run.fence
	locks       []sqltx.Statement       // see serialLocks
	strictness  strictness
	timeFormats sync.Map // by column: see run.storedFormat
	// schema is the table's fingerprint from before it was described. See schemaQuery.
	schema      string
	fingerprint feed.Select
	// replaces means that a key of the table has ON CONFLICT REPLACE.
	replaces bool
	// policies is the row-level security that it was compiled for, or nil.
	policies *rlsplan.Set
	// secured are the entities with row-level security that it writes or that its rules read.
	secured []string
	allowed map[string]rolePlan // by the roles that a claim may choose
	// version is that of the whole schema, of which the rules may read any part.
	version string
}

// set is a column that the write sets.
type set struct {
	column int
	source
	adds      bool // the value is an amount
	subtracts bool // the amount is that of a decrement
}

func (w *Write) compile(ctx context.Context, described *dbschema.Description, t *row.Table, policies *rlsplan.Set) (*plan, error) {
	refuse := func(format string, args ...any) (*plan, error) {
		return nil, misdeclared(format, args...)
	}
	if w.entity.Policy != nil && slices.ContainsFunc(t.Columns, func(c row.Column) bool { return c.Unreadable }) {
		return refuse("a policy needs SELECT on all columns of %s", t.Name)
	}
	p := &plan{table: t, policies: policies}
	if err := w.compileKey(ctx, p); err != nil {
		return nil, err
	}
	values := w.def.Insert
	if w.def.Update != nil {
		values = maps.Clone(w.def.Update)
		maps.Copy(values, w.def.Increment)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v, i := values[name], t.Column(name)
		_, adds := w.def.Increment[name]
		if !adds && w.keeps(p, name) {
			continue
		}
		if at, ok := v.(time.Time); ok && i >= 0 {
			v = timeText(t.Columns[i].Type, at)
		}
		s, err := sourceOf(v, w.inSteps)
		if err != nil {
			return refuse("column %s: %v", name, err)
		}
		key := slices.Contains(t.Key, i)
		switch {
		case i < 0:
			return refuse("table %s has no column %q", t.Name, name)
		case t.Columns[i].Computed:
			return refuse("column %s is computed by the database, which takes no other value", name)
		case key && w.def.Update != nil:
			return refuse("column %s is the key, which does not change", name)
		case adds && (!isNumber(t.Columns[i].Type) || s.now != "" || isNew(s.param)):
			return refuse("column %s cannot be incremented: both the column and the amount must be numbers", name)
		case s.hasInput() && !key && !slices.Contains(w.entity.Writable, name):
			return refuse("column %s is not writable: add it to the entity's writable, or set it from $actor or a literal", name)
		}
		if s.literal != nil {
			if _, err := w.valueFor(t.Columns[i], s.literal); err != nil {
				return refuse("column %s: %v%s", name, err, w.incrementAdvice(t.Columns[i], v))
			}
		}
		if s.template != nil {
			sample, _ := s.template.json(&input{}) // sourceOf has checked the paths of claims.
			if _, err := w.valueFor(t.Columns[i], sample); err != nil {
				return refuse("column %s does not accept an array or an object: %v", name, err)
			}
		}
		if typ := t.Columns[i].Type; isNew(s.param) {
			if _, err := valueOf(typ, makeUUID(s.param, typ.Kind)); err != nil {
				return refuse("column %s does not accept $%s: %v", name, s.param, err)
			}
		}
		if s.now != "" && s.now != timeformat.Auto {
			if _, err := timeValue(t.Columns[i], s.now, time.Now()); err != nil {
				return refuse("column %s does not accept %s: %v", name, s.now, err)
			}
		}
		p.sets = append(p.sets, set{i, s, adds, w.subtracts(name)})
		for _, leaf := range s.leaves() {
			if leaf.fromClient() {
				p.params = appendNew(p.params, leaf.param)
			}
		}
	}
	if w.def.Insert == nil {
		p.params = append(p.params, p.keys...)
	}
	p.fingerprint = p.schemaQuery()
	if err := w.compileRules(ctx, described, p); err != nil {
		return nil, err
	}
	p.strictness = w.strictnessOf(p)
	if p.isStrict() { // The rules that lock must not share their queries with those that do not.
		if err := w.compileRules(ctx, described, p); err != nil {
			return nil, err
		}
	}
	if err := w.compileMayHide(p); err != nil {
		return nil, err
	}
	if err := w.checkNewKey(ctx, p); err != nil {
		return nil, err
	}
	locks, err := w.serialLocks(p)
	p.locks = locks
	return p, err
}

// timeText is a time of the configuration, where YAML reads dates and times, as a column has it.
func timeText(t row.Type, at time.Time) string {
	switch {
	case t.Kind == row.Timestamp:
		return at.Format("2006-01-02T15:04:05.999999")
	case t.Kind != row.TimestampTZ && at.Equal(at.Truncate(24*time.Hour)):
		return at.Format(time.DateOnly)
	}
	return at.Format(time.RFC3339Nano)
}

// run is one write.
type run struct {
	*plan
	w       *Write
	tx      Tx
	in      input
	before  json.RawMessage
	old     row.Row    // the record as Tidewire has locked it, for the journal
	now     row.Row    // the record as the response has read it, likewise
	role    *actorRole // nil if the write runs as Tidewire
	shown   []int      // the columns that the response may have
	checked bool       // the schema query was sent
	fenced  bool       // the plan was when the write began
	current bool       // it and the plan's locks succeeded

	audience *audience // nil if the actor can query all shown columns

	stamps map[int]row.Value // see [query.Bound.Stamps]

	speculative   bool      // any failure is repeated stepwise: see sequence
	within        *sequence // nil unless the write belongs to a step
	proposedRow   row.Row   // nil unless the rules have judged it
	judgedVisible row.Row   // see run.checkMaskedProposal

	pendingInsert *pendingInsert // nil unless an upsert runs its insert beside its update
}

func (r *run) do(ctx context.Context) (mutation.Record, error) {
	if err := r.in.known(r.params); err != nil && r.w.step == nil { // a sequence has checked the names
		return mutation.Record{}, invalid(r.w.name, err)
	}
	columns, values, err := r.values(ctx)
	if err == nil && r.w.def.Insert != nil {
		columns, values, err = r.withClockDefaults(ctx, columns, values)
	}
	if err != nil {
		return mutation.Record{}, err
	}
	if r.role, err = r.w.roleFor(r.plan, r.in.actor, columns); err != nil {
		return mutation.Record{}, err
	}
	if r.role != nil {
		r.shown = slices.DeleteFunc(r.shown, func(i int) bool { return !r.role.mayRead(r.table.Columns[i]) })
	}
	switch {
	case r.w.def.Insert != nil && r.role != nil:
		return r.insertAsRole(ctx, columns, values)
	case r.w.def.Insert != nil:
		return r.insert(ctx, columns, values)
	}
	key, err := r.readKey(ctx)
	if err != nil {
		return mutation.Record{}, invalid(r.w.name, err)
	}
	keyValues := r.keyValues()
	r.expectAnswer(keyValues)
	check, err := r.propose(ctx, keyValues, columns, values)
	if err != nil {
		return mutation.Record{}, err
	}
	if r.role != nil {
		return r.changeAsRole(ctx, change{key: key, keyed: r.keyed(), columns: columns, values: values, check: check})
	}
	record, err := r.updateConditionally(ctx, check, key, columns, values)
	if r.w.def.Delete {
		record, err = r.deleteConditionally(ctx, key)
	}
	if !errors.Is(err, errStepwise) {
		return record, err
	}
	lock, err := r.lockStatements(key)
	if err != nil {
		return mutation.Record{}, err
	}
	results, failure := r.exec(ctx, append(lock, check.statements...)...)
	if len(results) < len(lock) {
		if err := r.fence(ctx, failure); err != nil {
			return mutation.Record{}, err
		}
	}
	old, err := r.oldRow(results, len(lock), failure)
	if err == nil {
		err = r.requireOwnKey(ctx, old)
	}
	if err != nil {
		return mutation.Record{}, err
	}
	if r.w.def.Delete {
		r.announce(nil)
		done, err := r.exec(ctx, r.deleteSQL(old).command())
		if err == nil && done[0].Changed == 0 { // a trigger or a rule did something else: it may have hidden the record
			if old, err := r.find(ctx, r.seen, key); err != nil || old != nil {
				return mutation.Record{}, cmp.Or(err, forbidden("the database did not delete the record"))
			}
		}
		return r.record(old, false), err
	}
	if len(columns) == 0 { // the client has left all of them out
		return r.record(old, true), nil
	}
	if err := r.unchanged(ctx, columns, old); err != nil {
		return mutation.Record{}, err
	}
	return r.guarded(ctx, check, results[len(lock):], failure, func() (mutation.Record, error) {
		if err := r.checkMaskedProposal(ctx, old, columns, values); err != nil {
			return mutation.Record{}, err
		}
		return r.update(ctx, key, old, columns, values)
	})
}

// update changes a locked row, and checks what was stored.
func (r *run) update(ctx context.Context, key json.RawMessage, old row.Row, columns []int, values []row.Value) (mutation.Record, error) {
	if err := r.checkSums(ctx, old, columns, values); err != nil {
		return mutation.Record{}, err
	}
	if r.allows != nil {
		r.announce(func() ([]sqltx.Statement, error) { return r.lookups(r.keyOf(old), r.stored, r.seen) })
		return r.writeUnderRules(ctx, r.updateSQL(columns, values, old).returning(), old, columns, values)
	}
	read, err := r.lookup(r.ours, key)
	if err != nil {
		return mutation.Record{}, err
	}
	r.announce(nil)
	done, err := r.exec(ctx, r.updateSQL(columns, values, old).command(), read)
	if err == nil && done[0].Changed == 0 { // a trigger has left it out, or has done it in its own way
		err = r.has(ctx, key, columns, values)
	}
	if err != nil {
		return mutation.Record{}, r.withReferences(ctx, err, old, columns, values)
	}
	now := first(done[1].Rows)
	var attempted row.Row
	if now == nil {
		attempted = updated(old, columns, values)
	}
	return r.written(now, attempted, r.seen.Projection.AppendJSON(nil, old))
}

// has refuses the write if the record has other values than were to be written.
func (r *run) has(ctx context.Context, key json.RawMessage, columns []int, values []row.Value) error {
	record, err := r.find(ctx, r.seen, key)
	if err != nil || record == nil { // written says what is wrong
		return err
	}
	for i, c := range columns {
		t := r.table.Columns[c].Type
		if r.adds(c) && isZero(t, values[i]) || !r.adds(c) && t.Ordered() == nil && row.Compare(values[i], record[c], t.Collation) == 0 {
			continue
		}
		if r.adds(c) || !bytes.Equal(row.AppendJSON(nil, t, values[i]), row.AppendJSON(nil, t, record[c])) {
			return forbidden("the database did not change the record")
		}
	}
	return nil
}

// values returns the columns that are set, and to what.
func (r *run) values(ctx context.Context) (columns []int, values []row.Value, err error) {
	for _, s := range r.sets {
		var raw json.RawMessage
		switch {
		case s.now != "":
			v, err := r.present(ctx, s.column, s.now)
			if err != nil {
				return nil, nil, err
			}
			columns, values = append(columns, s.column), append(values, r.stamp(s.column, v))
			continue
		case s.fromClient():
			raw = r.in.given[s.param]
			if raw == nil && r.needsAmount(s) {
				return nil, nil, invalid(r.w.name, fmt.Errorf("%s is missing, which is an amount", s.param))
			}
			if raw == nil || r.keepsStored(s) {
				continue // as it is, or its default
			}
			if raw, err = r.inStoredFormat(ctx, s.column, raw); err != nil {
				return nil, nil, err
			}
		case isNew(s.param):
			raw = r.newID(s)
		case s.template != nil:
			raw, err = r.fill(s)
		default:
			raw, err = s.json(&r.in)
		}
		var v row.Value
		if err == nil {
			v, err = r.w.valueFor(r.table.Columns[s.column], raw)
		}
		if err != nil {
			name := r.table.Columns[s.column].Name
			if !s.fromClient() && s.param != "" { // it is not the input that is wrong
				name += " from $" + s.param
			}
			return nil, nil, invalid(r.w.name, fmt.Errorf("%s: %w", name, err))
		}
		columns, values = append(columns, s.column), append(values, v)
	}
	return columns, values, nil
}

// readKey reads the key of the record from the input, as parameters of the queries that find it.
func (r *run) readKey(ctx context.Context) (json.RawMessage, error) {
	key := map[string]json.RawMessage{}
	for i, param := range r.keys {
		name := param
		if r.keySources != nil {
			name = cmp.Or(r.keySources[i].param, param)
			r.in.given[param], _ = r.keySources[i].json(&r.in) // compileKey has checked the path of a claim
		}
		raw := r.in.given[param]
		if raw == nil || string(raw) == "null" && r.w.updatesForUpsert() {
			return nil, fmt.Errorf("%s is missing, which names the record", name)
		}
		raw, err := r.inStoredFormat(ctx, r.key[i], raw)
		if err != nil {
			return nil, err
		}
		r.in.given[param] = raw
		if _, err := query.ParseValue(r.table.Columns[r.key[i]].Type, raw); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		key[keyParam(r.table, r.key, i)] = raw
	}
	return json.Marshal(key)
}

// lookup returns the statement that selects a record if the actor meets the conditions of a query.
func (r *run) lookup(q *query.Query, key json.RawMessage) (sqltx.Statement, error) {
	b, err := r.bind(q, key)
	if err != nil {
		return sqltx.Statement{}, err
	}
	return r.selection(b), nil
}

func (r *run) selection(b *query.Bound) sqltx.Statement {
	s := b.SQL(query.Read{Lock: r.isStrict() && (b.Query == r.ours || b.Query == r.result)})
	return sqltx.Statement{Select: feed.Select{Table: r.table, SQL: s.SQL, Args: s.Args}}
}

// find runs the statement of lookup.
func (r *run) find(ctx context.Context, q *query.Query, key json.RawMessage) (row.Row, error) {
	s, err := r.lookup(q, key)
	if err != nil {
		return nil, err
	}
	rows, err := r.tx.Select(ctx, s.Select)
	return first(rows), err
}

func first(rows []row.Row) row.Row {
	if len(rows) == 0 {
		return nil
	}
	return rows[0]
}

// lockStatement selects the record if the actor may see it. Nobody else changes the record until
// the end of the transaction.
func (r *run) lockStatement(key json.RawMessage) (sqltx.Statement, error) {
	lock, err := r.unwritten().lookup(r.seen, key)
	lock.SQL += r.dialect().ForUpdate
	return lock, err
}

// lockStatements returns the statements whose results [run.oldRow] reads.
func (r *run) lockStatements(key json.RawMessage) ([]sqltx.Statement, error) {
	lock, err := r.lockStatement(key)
	if err != nil {
		return nil, err
	}
	statements := []sqltx.Statement{lock}
	if r.w.rule() != "" || r.allows != nil { // a second statement sees what committed while the first one waited
		check, err := r.unwritten().lookup(r.ours, key)
		if err != nil {
			return nil, err
		}
		statements = append(statements, check)
	}
	return statements, nil
}

// oldRow returns the record as it is, if the actor may change it. found begins with the results of
// n lock statements, unless failure ended the batch earlier. A hidden row is reported as missing
// even then, since its values may be what made a later statement fail.
func (r *run) oldRow(found []sqltx.Result, n int, failure error) (_ row.Row, err error) {
	if len(found) == 0 {
		return nil, failure
	}
	old := first(found[0].Rows)
	seen := old != nil
	if seen {
		if seen, err = r.allowed(old); err != nil {
			return nil, err
		}
	}
	if !seen {
		gone := recordGone()
		if old != nil {
			return nil, r.policyFails(gone, old)
		}
		return nil, r.notFound(gone)
	}
	if len(found) < n {
		return nil, failure
	}
	if len(found[n-1].Rows) == 0 {
		message := oldRowForbidden
		if r.w.def.Delete {
			message = "the record may not be deleted"
		}
		return nil, r.oldRowFails(forbidden(message), old)
	}
	r.old = old
	return r.withKey(old), nil
}

const oldRowForbidden = "the record may not be changed"

// keyed returns a row that has only the columns that name the record.
func (r *run) keyed() row.Row {
	return updated(make(row.Row, len(r.table.Columns)), r.key, r.keyValues())
}

// withKey adds to a record the columns of a unique key, which the entity or the role may hide.
func (r *run) withKey(record row.Row) row.Row {
	if !r.hasUniqueKey() {
		return record
	}
	record = slices.Clone(record)
	for i, v := range r.keyValues() {
		if record[r.key[i]].IsNull() {
			record[r.key[i]] = v
		}
	}
	return record
}

func forbidden(message string) error {
	return &mutation.Refusal{Code: wire.CodeWriteForbidden, Message: message}
}

// allowed asks the entity's policy about a record.
func (r *run) allowed(record row.Row) (bool, error) {
	if r.w.entity.Policy == nil {
		return true, nil
	}
	ok, err := r.w.entity.Policy(claims.WithoutToken(r.in.actor), live.PolicyRow{Table: r.table, Row: record})
	if err != nil {
		// Clients give such a write up after a while: the same record would fail for ever.
		return false, fmt.Errorf("mutation %q: the policy could not be evaluated for the record: %w", r.w.name, err)
	}
	return ok, nil
}

// unchanged returns a conflict if a column that is to be set is not as the user saw it.
func (r *run) unchanged(ctx context.Context, columns []int, old row.Row) error {
	if !r.w.def.Conflict || len(r.before) == 0 {
		return nil
	}
	before, err := members(r.before)
	if err != nil {
		return invalid(r.w.name, fmt.Errorf("before: %w", err))
	}
	present := &oldRecord{run: r, old: old, subject: r.audience.subjectOfRow(r, old)}
	defer present.forget()
	for _, s := range r.sets {
		c := s.column
		if !slices.Contains(columns, c) || !s.hasInput() || s.adds {
			continue
		}
		saw := before[r.table.Columns[c].Name]
		if saw == nil || !slices.Contains(r.shown, c) { // nobody can have seen it, but try values
			continue
		}
		denied, err := present.isDenied(ctx, r.table.Columns[c].Name)
		if err != nil {
			return err
		}
		if denied {
			return present.conflict(ctx, "before cannot be compared, because no query is known to show this user the row's "+r.table.Columns[c].Name)
		}
		// 1.5 and 1.50 are the same, and so is a time with and without milliseconds.
		t := r.table.Columns[c].Type.InBytes()
		if v, err := valueOf(t, saw); err == nil && t.Ordered() == nil && row.Compare(v, old[c], t.Collation) == 0 {
			continue
		}
		saw, err = row.CanonicalJSON(saw)
		if err != nil {
			return invalid(r.w.name, fmt.Errorf("before: %w", err))
		}
		is, err := row.CanonicalJSON(row.AppendJSON(nil, t, old[c]))
		if err != nil || !bytes.Equal(saw, is) {
			return present.conflict(ctx, "another write has changed "+r.table.Columns[c].Name)
		}
	}
	return nil
}

func (r *run) insert(ctx context.Context, columns []int, values []row.Value) (mutation.Record, error) {
	check, err := r.propose(ctx, nil, columns, values)
	if err != nil {
		return mutation.Record{}, err
	}
	if record, err := r.insertConditionally(ctx, check, columns, values); !errors.Is(err, errStepwise) {
		return record, err
	}
	results, failure := r.exec(ctx, check.statements...)
	if failure != nil && !r.current {
		return mutation.Record{}, failure
	}
	return r.guarded(ctx, check, results, failure, func() (mutation.Record, error) {
		return r.insertRow(ctx, columns, values)
	})
}

// insertRow adds a row, and checks what was stored.
func (r *run) insertRow(ctx context.Context, columns []int, values []row.Value) (mutation.Record, error) {
	r.announce(nil)
	if r.allows != nil {
		return r.writeUnderRules(ctx, r.insertSQL(columns, values), nil, columns, values)
	}
	stored, err := r.insertAndRead(ctx, columns, values)
	if err != nil {
		return mutation.Record{}, r.withReferences(ctx, err, nil, columns, values)
	}
	if stored == nil { // a trigger or a rule did something else
		return mutation.Record{}, forbidden(notInserted)
	}
	now, err := r.find(ctx, r.ours, r.keyOf(stored))
	if err == nil {
		err = r.requireUnchanged(stored, now)
	}
	if err != nil {
		return mutation.Record{}, err
	}
	return r.written(now, stored, nil)
}

// insertAndRead returns the new row, or nil if there is none.
func (r *run) insertAndRead(ctx context.Context, columns []int, values []row.Value) (row.Row, error) {
	s := r.insertSQL(columns, values)
	if r.dialect().NoReturning {
		stored, _, err := r.writeAndRead(ctx, s, nil, columns, values)
		return stored, err
	}
	rows, err := r.tx.Select(ctx, s.query())
	return first(rows), err
}

// written checks a record as triggers have left it. now is nil if the actor may not see and write
// it; attempted then explains why. was is the entity's JSON of the row before an update.
func (r *run) written(now, attempted row.Row, was []byte) (_ mutation.Record, err error) {
	ok := now != nil
	if ok {
		ok, err = r.allowed(now)
	}
	if err != nil {
		return mutation.Record{}, err
	}
	if !ok {
		err = forbidden(newValuesForbidden)
		if now != nil {
			return mutation.Record{}, r.policyFails(err, now)
		}
		return mutation.Record{}, r.newRowFails(err, attempted)
	}
	out := r.record(now, true)
	out.Created = was == nil
	if err := checkStored(was, r.seen.Projection.AppendJSON(nil, now), r.in.size); err != nil {
		return mutation.Record{}, invalid(r.w.name, err)
	}
	return out, nil
}

// record is [run.recordOf] for the outcome of the write.
func (r *run) record(of row.Row, there bool) mutation.Record {
	if there {
		r.now = of
		r.audience.noteWritten(r, of)
	}
	return r.recordOf(of, there)
}

// recordOf is a row with the columns that any query shows. It is null if the row is gone.
func (r *run) recordOf(of row.Row, there bool) mutation.Record {
	out := mutation.Record{Of: r.w.entity.Name, ID: r.table.AppendKey(nil, of), Row: json.RawMessage("null")}
	if there {
		projection := r.seen.Projection
		if len(r.shown) < len(r.seen.Columns) {
			projection = row.NewProjection(r.table, r.shown)
		}
		out.Row = projection.AppendJSON(nil, of)
	}
	return out
}
