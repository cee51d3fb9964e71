package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// stream turns the messages of one connection into transactions. Only the goroutine that reads the
// connection uses it.
type stream struct {
	d         *Database
	ctx       context.Context
	sink      feed.Sink
	relations map[uint32]*source
	cells     []cell // reused
	described uint32 // the relation that the previous message described
	shared    bool   // it began before this process came, so some relations were never described here
	// identities are the replica identities that partitions of a shared stream had at first.
	identities map[uint32]string
	alarm      *alarm // nil if nothing compares the catalog
	// redescribed has the relations that were described since the last check of the [coverage].
	redescribed map[uint32]bool

	// The current transaction.
	open  bool // between begin and commit
	tx    *feed.Tx
	skip  bool   // the transaction was delivered before
	lost  string // why the transaction cannot be delivered
	bytes int
	// invalid is the tables written by a transaction that is too large to deliver, or nil.
	invalid map[*row.Table]bool
	// sifter is the sink, for as long as it wants the changes of such a transaction.
	sifter sqlinfo.Sifter
	// hasRekeyed means that the transaction has updated a key.
	hasRekeyed bool
	partial    uint64 // the number of old rows with their key alone
}

// source is a relation of the stream, with its table in the feed.
type source struct {
	relation
	resolved   bool
	generation uint64      // of the registry when the fields below were set
	table      *row.Table  // nil if the feed does not follow it
	root       uint32      // the number of the table in the registry
	full       bool        // old rows of kind O are whole
	position   []int       // by column: its place in the table
	types      []*row.Type // by column
	keys       []bool      // by column of the table: it is part of the key
	asked      bool        // the catalog was asked whether the relation is a partition
	gone       bool        // the catalog no longer has the relation
}

// reset tells the sink that the feed begins anew.
func (s *stream) reset(at lsn, reason string) {
	s.d.log.Info("change feed reset", "position", at.String(), "reason", reason)
	s.d.deliveredXID.Store(0) // Another server may have lower ids.
	s.d.count(func(st *Stats) { st.Resets++ })
	due := s.d.coverage.resetDue.Load()
	s.sink.Reset(at.position(), reason)
	s.d.coverage.resetDue.CompareAndSwap(due, false)
	s.d.delivered.Store(uint64(at)) // now: a probe must not pass before
}

// take handles one message. An error ends the connection.
func (s *stream) take(payload []byte) error {
	if len(payload) == 0 {
		return errProtocol
	}
	s.d.advanced.Store(time.Now().UnixNano())
	op := payload[0]
	described := s.described
	if op != 'Y' { // a type may come between relations
		s.described = 0
	}
	switch op {
	case 'I', 'U', 'D':
		oid, ok := oidOf(payload)
		if !ok || !s.open {
			return errProtocol
		}
		if described != 0 && described != oid { // a root is described right before its partition
			s.d.tables.pass(oid, described)
		}
		if s.skip || s.lost != "" {
			return nil
		}
		return s.change(op, oid, payload)
	case 'Y', 'O', 'M': // type, origin, logical message
		return nil
	}
	switch op {
	case 'B':
		m := message{s: string(payload[1:])} // a variable in each case stays on the stack
		b, err := m.begin()
		if err != nil || s.open {
			return errProtocol
		}
		s.begin(b)
	case 'C':
		m := message{s: string(payload[1:])}
		c, err := m.commit()
		if err != nil || !s.open {
			return errProtocol
		}
		if err := s.checkCoverage(); err != nil {
			return err
		}
		s.commit(c)
	case 'R':
		m := message{s: string(payload[1:])}
		r, err := m.relation()
		if err != nil {
			return err
		}
		s.relate(r)
	case 'T':
		m := message{s: string(payload[1:])}
		oids, err := m.truncate()
		if err != nil || !s.open {
			return errProtocol
		}
		if !s.skip && s.lost == "" {
			return s.truncate(oids)
		}
	default:
		return fmt.Errorf("%w: type %q", errProtocol, op)
	}
	return nil
}

// begin notes the transaction before any of its changes is handled. From then on, reads wait until
// they see it. So a table may join the feed at any moment.
func (s *stream) begin(b begin) {
	id := widen(b.xid, s.d.lastXID.Load())
	raise(&s.d.lastXID, id)
	s.d.begun.add(id)
	s.open, s.lost, s.bytes, s.partial = true, "", 0, 0
	s.skip = uint64(b.final) < s.d.delivered.Load()
	s.tx, s.invalid = &feed.Tx{ID: id}, nil
	s.sifter = nil
	s.hasRekeyed = false
}

func (s *stream) commit(c commit) {
	tx := s.tx
	s.open, s.tx = false, nil
	defer raise(&s.d.deliveredXID, tx.ID)
	switch {
	case s.skip:
		return
	case s.lost != "":
		s.reset(c.end, s.lost)
		return
	case len(tx.Changes) > 0:
		tx.Position = c.end.position()
		s.d.count(func(st *Stats) {
			st.Transactions++
			st.Changes += uint64(len(tx.Changes))
			st.PartialOldRows += s.partial
		})
		s.sink.Commit(tx)
	}
	raise(&s.d.delivered, uint64(c.end))
}

// lose drops the transaction. The sink will be reset instead.
func (s *stream) lose(format string, args ...any) {
	s.lost = fmt.Sprintf(format, args...)
	s.tx.Changes = nil
}

func (s *stream) relate(r *relation) {
	s.described = r.oid
	if s.redescribed == nil {
		s.redescribed = map[uint32]bool{}
	}
	s.redescribed[r.oid] = true
	old := s.relations[r.oid]
	if old != nil { // the server describes a relation again when its table was altered
		select {
		case s.d.look <- struct{}{}:
		default:
		}
		if old.equal(r) {
			return
		}
	}
	s.relations[r.oid] = &source{relation: *r}
	for _, o := range s.relations { // a partition can change what is known about its root
		o.resolved = false
	}
}

// source returns a relation with its table. It asks the catalog if the relation is new or was
// altered.
func (s *stream) source(oid uint32) (*source, error) {
	src := s.relations[oid]
	if src == nil {
		return nil, fmt.Errorf("%w: a change of relation %d before its description", errProtocol, oid)
	}
	if src.resolved && src.generation == s.d.tables.generation.Load() {
		return src, nil
	}
	return src, s.resolve(src)
}

func (s *stream) resolve(src *source) error {
	src.generation = s.d.tables.generation.Load()
	src.table = nil
	root, err := s.adopt(src)
	if err != nil {
		return err
	}
	src.root = root
	if src.root == 0 {
		src.resolved = true
		return nil
	}
	l, err := s.layout(src)
	if err != nil || l == nil {
		return err
	}
	src.resolved = true
	src.table = l.table
	src.full = src.identity == 'f'
	if src.full && src.root == src.oid {
		if src.full, err = s.whole(src.oid); err != nil {
			return err
		}
	}
	src.position, src.types, src.keys = nil, nil, make([]bool, len(l.columns))
	for _, c := range src.columns {
		i := indexOf(l.columns, c.name)
		src.position = append(src.position, i)
		src.types = append(src.types, &l.table.Columns[i].Type)
	}
	for _, k := range l.table.Key {
		src.keys[k] = true
	}
	return nil
}

// adopt finds out whether an unknown relation is a new partition of a table of the feed, and
// returns its root.
func (s *stream) adopt(src *source) (uint32, error) {
	if root := s.d.tables.root(src.oid); root != 0 || src.asked || !s.d.tables.partitioned() {
		return root, nil
	}
	src.asked = true
	schemas := ""
	if s.d.version >= 150000 {
		schemas = ` OR EXISTS (SELECT FROM pg_publication_namespace WHERE pnpubid = p.oid)`
	}
	rows, err := s.d.catalog(s.ctx, `SELECT (SELECT CASE WHEN relispartition THEN pg_partition_root(oid)::oid ELSE 0 END FROM pg_class WHERE oid = $1::oid),
		EXISTS (SELECT FROM pg_publication p WHERE pubname = $2 AND (puballtables OR EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = $1::oid)`+schemas+`))`,
		oidText(src.oid), s.d.opts.Publication)
	if err != nil {
		return 0, err
	}
	root, published := parseOID(rows[0][0]), rows[0][1] == "t"
	src.gone = rows[0][0] == ""
	// The relation was a partition, and the comparison with the catalog will not find it any more.
	if root == 0 && !published {
		s.d.tables.pass(0, src.oid)
	}
	if root == 0 || s.d.tables.root(root) != root {
		return 0, nil
	}
	err = s.refresh(root)
	return s.d.tables.root(src.oid), err
}

// whole reports whether old rows that come under the name of a root are complete. This depends on
// the replica identity of each partition.
func (s *stream) whole(root uint32) (bool, error) {
	if _, x := s.d.tables.fitting(root, nil); s.shared && x != nil && s.undescribed(x) {
		return false, nil
	}
	for oid, other := range s.relations {
		if oid == root || other.identity == 'f' {
			continue
		}
		of, err := s.adopt(other)
		if err != nil {
			return false, err
		}
		if of == root || other.gone {
			return false, nil
		}
	}
	return true, nil
}

// undescribed reports whether old rows of a partition may be incomplete that the server described
// before this process came. Its replica identity is the one that the catalog had at first: when it
// changes, the server describes the partition again, and the catalog may be ahead of that.
func (s *stream) undescribed(x *description) bool {
	if s.identities == nil {
		s.identities = map[uint32]string{}
	}
	partial := false
	for _, n := range x.Nodes {
		if _, known := s.identities[n.OID]; !known {
			s.identities[n.OID] = n.Identity
		}
		partial = partial || n.Leaf && s.relations[n.OID] == nil && s.identities[n.OID] != "f"
	}
	return partial
}

// refresh adopts the current description of a table. New columns are delivered with the current
// change. Anything else that happened to the rows needs a reset.
func (s *stream) refresh(root uint32) error {
	_, before := s.d.tables.fitting(root, nil)
	what, err := s.d.refresh(s.ctx, root)
	if err == nil && what != "" && what != altered && what != rewritten {
		s.lose("table %s %s", before.name(), what)
	}
	return err
}

// layout finds the layout that fits the columns of the stream, or makes it. The stream may be
// behind the catalog. So the columns come from the stream, and the catalog only adds what the
// stream does not say.
func (s *stream) layout(src *source) (*layout, error) {
	l, x := s.d.tables.fitting(src.root, src.columns)
	if l != nil || x == nil {
		return l, nil
	}
	if err := s.refresh(src.root); err != nil || s.lost != "" {
		return nil, err
	}
	if l, x = s.d.tables.fitting(src.root, src.columns); l != nil || x == nil {
		return l, nil
	}
	types, err := s.d.types(s.ctx, columnOIDs(src.columns))
	if err != nil {
		return nil, err
	}
	l = pastLayout(src, x, types)
	if l == nil {
		s.lose("table %s was altered: its key is not in the stream", x.name())
		return nil, nil
	}
	s.d.tables.remember(src.root, l)
	return l, nil
}

// pastLayout makes a layout from the columns of the stream and a newer description. It is nil if a
// column of the key is missing.
func pastLayout(src *source, x *description, types map[uint32]pgType) *layout {
	t := &row.Table{Name: x.name()}
	l := &layout{table: t, columns: slices.Clone(src.columns), generated: make([]bool, len(src.columns))}
	for i, c := range src.columns {
		l.columns[i].key = false
		col := row.Column{Name: c.name, Type: typeOf(types, c.oid, row.Custom)}
		if j := slices.IndexFunc(x.Columns, func(o column) bool { return o.Name == c.name && o.Type == c.oid }); j >= 0 {
			col.Type = typeOf(types, c.oid, x.Columns[j].Collation)
		}
		t.Columns = append(t.Columns, col)
	}
	for _, k := range x.key() {
		i := t.Column(k)
		if i < 0 || !identified(src.columns, k) {
			return nil
		}
		t.Key = append(t.Key, i)
	}
	if x.isKeyless() {
		if src.identity != 'f' {
			return nil
		}
		useWholeRowAsKey(t)
	}
	return l
}

func (s *stream) truncate(oids []uint32) error {
	for _, oid := range oids {
		src, err := s.source(oid)
		switch {
		case err != nil:
			return err
		case s.lost != "":
			return nil
		case src.table == nil:
		case src.root != oid:
			// The statement may have named the root or a single partition. In the first case, the
			// same TRUNCATE comes once for each partition.
			_, x := s.d.tables.fitting(src.root, nil)
			if x != nil && !allLeavesIn(x, oids) {
				s.lose("partition %s.%s was truncated", src.schema, src.name)
				return nil
			}
			if !s.truncated(src.table) {
				s.addTruncate(src.table)
			}
		default:
			s.addTruncate(src.table)
		}
	}
	return nil
}

func (s *stream) addTruncate(t *row.Table) {
	change := feed.Change{Op: feed.Truncate, Table: t}
	s.tx.Changes = append(s.tx.Changes, change)
	s.sift([]feed.Change{change})
}

// truncated reports whether the table is among the truncations at the end of the transaction so
// far.
func (s *stream) truncated(t *row.Table) bool {
	for _, c := range slices.Backward(s.tx.Changes) {
		if c.Op != feed.Truncate {
			return false
		}
		if c.Table == t {
			return true
		}
	}
	return false
}

func allLeavesIn(x *description, oids []uint32) bool {
	for _, n := range x.Nodes {
		if n.Leaf && !slices.Contains(oids, n.OID) {
			return false
		}
	}
	return true
}

func (s *stream) change(op byte, oid uint32, payload []byte) error {
	src, err := s.source(oid)
	if err != nil || src.table == nil || s.lost != "" {
		return err
	}
	if s.overflows(src, op, len(payload)) && s.sifter == nil && !s.isObserved(src, op, payload) {
		return nil
	}
	n := len(src.columns)
	if cap(s.cells) < 2*n {
		s.cells = make([]cell, 2*n)
	}
	old, new := s.cells[:n], s.cells[n:2*n]
	m := message{s: string(payload[5:])}
	r, err := m.rows(op, old, new)
	if err != nil {
		return err
	}
	defer clear(s.cells[:2*n])
	kept := len(s.tx.Changes)
	err = s.rows(op, r, src, old, new)
	if s.invalid != nil && s.lost == "" {
		s.omit(s.tx.Changes[kept:])
		s.sift(s.tx.Changes[kept:])
		s.tx.Changes = s.tx.Changes[:kept]
	}
	return err
}

// The approximate memory of a decoded change and of a cell, without their text.
const changeSize, cellSize = 64, 32

// overflows counts a change, and reports whether the transaction exceeds
// [Options.MaxTransaction]. It then invalidates the tables written or, if the sink does not
// understand that, resets the sink.
func (s *stream) overflows(src *source, op byte, size int) bool {
	_, invalidates := s.sink.(feed.InvalidatingSink)
	if invalidates {
		if size += changeSize + cellSize*len(src.columns); op == 'U' {
			size += cellSize * len(src.columns)
		}
	}
	if s.invalid == nil {
		if s.bytes += size; s.bytes <= s.d.opts.MaxTransaction {
			return false
		}
		if !invalidates {
			s.lose("a transaction of more than %d bytes", s.d.opts.MaxTransaction)
			return true
		}
		changes := s.tx.Changes
		s.omit(changes)
		s.sifter, _ = s.sink.(sqlinfo.Sifter)
		s.sift(changes)
		s.tx.Changes, s.invalid = nil, map[*row.Table]bool{}
		for _, c := range changes {
			s.invalidate(c.Table)
		}
	}
	s.invalidate(src.table)
	return true
}

func (s *stream) invalidate(t *row.Table) {
	if !s.invalid[t] {
		s.invalid[t] = true
		s.tx.Changes = append(s.tx.Changes, feed.Change{Op: feed.Invalidate, Table: t})
	}
}

// rows makes the change of a row, or two changes if its key has changed.
func (s *stream) rows(op byte, r rows, src *source, oldCells, newCells []cell) error {
	full := r.full && src.full
	var before, after row.Row
	var err error
	if r.new {
		if r.old {
			fill(src, full, newCells, oldCells)
		}
		if after, err = s.row(&src, newCells, false); err != nil {
			return err
		}
	}
	if r.old {
		if before, err = s.row(&src, oldCells, !full); err != nil {
			return err
		}
	} else if op == 'U' { // there is no old tuple because the key has not changed
		before = keyOnly(src, after)
	}
	if s.lost != "" {
		return nil
	}
	if op != 'I' && !full {
		s.partial++
	}
	t := src.table
	switch {
	case op == 'I':
		s.tx.Changes = append(s.tx.Changes, feed.Change{Op: feed.Insert, Table: t, New: after})
	case op == 'D':
		s.tx.Changes = append(s.tx.Changes, feed.Change{Op: feed.Delete, Table: t, Old: before})
	case r.old && t.KeyOf(before) != t.KeyOf(after):
		s.noteRekeyed(t, before, after)
		s.tx.Changes = append(s.tx.Changes, feed.Change{Op: feed.Delete, Table: t, Old: before}, feed.Change{Op: feed.Insert, Table: t, New: after})
	default:
		s.tx.Changes = append(s.tx.Changes, feed.Change{Op: feed.Update, Table: t, Old: before, New: after})
	}
	return nil
}

// fill copies cells that were not sent from the old row, as far as it has them.
func fill(src *source, full bool, cells, old []cell) {
	for i := range cells {
		if cells[i].kind == 'u' && (full || src.columns[i].key && src.identity != 'f') {
			cells[i] = old[i]
		}
	}
}

// row parses a tuple. If keyAlone is true, all other cells are absent, because the nulls in their
// place mean nothing. row replaces src if it finds that the table was altered.
func (s *stream) row(src **source, cells []cell, keyAlone bool) (row.Row, error) {
	for attempt := 0; ; attempt++ {
		r, bad := parseRow(*src, cells, keyAlone)
		if bad < 0 {
			return r, nil
		}
		// A new label of an enum is the only change of a table that the stream does not announce.
		if (*src).types[bad].Kind != row.Enum || attempt > 0 {
			s.lose("column %s of %s has a value that is not understood", (*src).columns[bad].name, (*src).table.Name)
			return nil, nil
		}
		if err := s.refresh((*src).root); err != nil || s.lost != "" {
			return nil, err
		}
		if err := s.resolve(*src); err != nil || (*src).table == nil {
			if err == nil && s.lost == "" {
				s.lose("relation %s.%s is not of the feed any more", (*src).schema, (*src).name)
			}
			return nil, err
		}
	}
}

// parseRow returns the row. bad is the position of a cell that is not a value of its column, or -1.
func parseRow(src *source, cells []cell, keyAlone bool) (row.Row, int) {
	r := make(row.Row, len(src.table.Columns))
	if len(cells) < len(r) || keyAlone {
		for i := range r {
			r[i] = row.AbsentValue()
		}
	}
	for i, c := range cells {
		at := src.position[i]
		if keyAlone && !src.keys[at] {
			continue
		}
		switch c.kind {
		case 'n':
			r[at] = row.Value{}
		case 'u':
			r[at] = row.AbsentValue()
		default:
			v, err := row.ParseText(*src.types[i], c.text)
			if err != nil {
				return nil, i
			}
			r[at] = v
		}
	}
	for at, key := range src.keys {
		if key && r[at].Kind() == row.Absent {
			return nil, slices.Index(src.position, at)
		}
	}
	return r, -1
}

func keyOnly(src *source, r row.Row) row.Row {
	out := make(row.Row, len(r))
	for i := range out {
		out[i] = row.AbsentValue()
		if src.keys[i] {
			out[i] = r[i]
		}
	}
	return out
}
