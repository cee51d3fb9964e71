package relations_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// Several actors follow the same random lists, includes and totals, while rows and memberships
// change. Each frame that an actor receives is the result for that actor after some commit, and
// never an earlier one than before. When the writes pause, the maintained result equals a fresh
// read and the database's own answer. On PostgreSQL, that holds for each [ruleForm].
//
// TIDEWIRE_TEST_CONVERGENCE is the minutes of a longer run. Each schema is named by its seed, with
// which TIDEWIRE_TEST_SEED makes it the first.
func TestEachFrameIsAStateThatItsActorMaySee(t *testing.T) {
	variants := []string{"sqlite", "postgres", "translated", "evaluated"}
	if app.OnMySQL() {
		variants = []string{"mysql"}
	}
	runTrials(t, variants, func(tr *trial, seed uint64, rounds int) {
		var queries func() []query.Definition
		tr.workspace, queries = generateWorkspace(seed, tr.db.Engine())
		tr.prepare(queries)
		tr.run(rounds)
	})
}

// runTrials calls run with empty databases, for some variants and for successive seeds.
func runTrials(t *testing.T, names []string, run func(tr *trial, seed uint64, rounds int)) {
	testenv.Slow(t)
	t.Parallel()
	soak := testenv.Convergence(t)
	variants := map[string]struct {
		open opener
		form ruleForm
	}{
		"sqlite":     {openSQLiteForSeed, handWritten},
		"postgres":   {openTemporaryPostgres, handWritten},
		"mysql":      {openMySQLForSeed, handWritten},
		"translated": {openTemporaryPostgres, translated},
		"evaluated":  {openTemporaryPostgres, evaluated},

		"sqlite-sifted":    {openSiftedSQLite, handWritten},
		"postgres-sifted":  {openSiftedPostgres, handWritten},
		"evaluated-sifted": {openSiftedPostgres, evaluated},
	}
	for _, name := range names {
		variant := variants[name]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var total trialCounts
			first := testenv.Seed(t)
			end := time.Now().Add(soak)
			for seed := first; !t.Failed() && (seed < first+testenv.Size[uint64](1, 4) || time.Now().Before(end)); seed++ {
				rounds := testenv.Size(3, 8)
				if soak > 0 && seed%4 == 3 {
					rounds = 40
				}
				t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { run(newTrial(t, seed, variant.open, variant.form, &total), seed, rounds) })
			}
			t.Logf("%+v", total)
		})
	}
}

// trialCounts says how much the trials have checked.
type trialCounts struct {
	Schemas, Commits int
	SharedResults    int // that actors saw through gates when they had all joined
	SharedFailures   int // statements of a shared result that were made to fail
	Frames           int // that equal a state of the database
	EarlyRevocations int // frames that do not, and could only be checked for hidden rows
	Resumes          int
	Verdicts         int // of row guards
	Audits           int
	SiftedChanges    int // of transactions that were too large to deliver
	Comparisons      int // of a maintained result, a fresh read and the database
	NonEmpty         int // comparisons with rows
}

// trial follows the queries of one workspace through rounds of transactions.
//
// Asking the database for all results after each commit would give the engine time to catch up, and
// so hide its races. Each round therefore runs first on a rehearsal database, which tells the
// states, and then at full speed on the one that the engine follows.
type trial struct {
	*workspace
	t             *testing.T
	form          ruleForm
	policies      string // the SQL that has created them, if any
	counts        *trialCounts
	db, rehearsal *database
	reference     *database // nil unless the oracle runs there: see [trial.copyToReference]
	e, fresh      *engine
	feed          *lagging
	failing       *failingShared          // nil unless shared results fail
	sifting       *sifting                // nil unless transactions are too large to deliver
	obstruction   func() (release func()) // of the next round
	publishing    sync.RWMutex            // locked: no frame is published
	proofRows     int                     // see [fewProofRows]
	edits         bool
	lingers       bool
	staleAfter    time.Duration
	queries       []query.Definition
	statements    []string // the oracle of each query
	versionsSQL   string
	viewers       []*viewer
	guards        *guards

	transactions []string            // transactions[n] leads from state n to n+1
	states       [][][]string        // the expected rows, by state, query and [askIndex]
	seen         map[sighting][]int  // the states in which an actor could see a version of a row
	seenRows     []map[sighting]bool // by state: the rows that it could see, whatever their version

	mu       sync.Mutex // guards below
	received map[*live.Entry][]receipt
	begun    int       // the number of transactions that have begun on db
	calm     time.Time // when the present round began, with all results current
}

type sighting struct {
	ask     int    // see [askIndex]
	version string // see [versionOf]
}

// receipt is a frame with what was known when it came.
type receipt struct {
	live.Frame
	latest int // the last state that it can show
	// late means that a read may have taken so long that revoked rows left ahead of it.
	late bool
}

// earlyRevocationAfter is how long revoked rows wait for a read.
const earlyRevocationAfter = 150 * time.Millisecond

// viewer is one actor's subscription.
type viewer struct {
	query, actor, input int

	entry  *live.Entry // nil while the viewer is away
	joined *receipt    // the first snapshot, until it is checked
	copies []replica   // after each frame since then
	state  int         // the earliest state that the last frame can show
}

func newTrial(t *testing.T, seed uint64, open opener, form ruleForm, counts *trialCounts) *trial {
	tr := &trial{t: t, form: form, counts: counts, db: open(t, seed), rehearsal: open(t, seed), seen: map[sighting][]int{}, received: map[*live.Entry][]receipt{}}
	tr.obstruction = tr.obstruct
	tr.edits = seed%2 == 1
	return tr
}

// prepare creates the trial's workspace, and starts engines for some queries.
func (tr *trial) prepare(queries func() []query.Definition) {
	tr.db.exec(strings.Join(tr.setup, ";\n"))
	tr.rehearsal.exec(strings.Join(tr.setup, ";\n"))
	if tr.engine == row.PostgreSQL { // without statistics, the oracle's plans are costly enough for JIT
		tr.db.exec("ANALYZE " + strings.Join(slices.Concat(entityTables, junctionTables), ", "))
		tr.rehearsal.exec("ANALYZE " + strings.Join(slices.Concat(entityTables, junctionTables), ", "))
	}
	for _, table := range slices.Concat(entityTables, junctionTables) {
		tr.db.table(table) // on SQLite, this begins to capture its changes
	}
	tr.createPolicies()
	oracle := &oracleSQL{workspace: tr.workspace, filtersTables: tr.form != handWritten}
	tr.versionsSQL = oracle.versions()
	tr.queries = queries()
	for i, def := range tr.queries {
		tr.statements = append(tr.statements, oracle.result(def))
		for _, actor := range workspaceActors {
			for _, input := range workspaceInputs {
				if input == workspaceInputs[0] || strings.Contains(def.Where, "$p") {
					tr.viewers = append(tr.viewers, &viewer{query: i, actor: actor, input: input})
				}
			}
		}
	}
	tr.startEngines()
}

func (tr *trial) startEngines() {
	t := tr.t
	tr.feed = &lagging{Database: fewProofRows{tr.db.Database, tr.proofRows}, sifting: tr.sifting}
	tr.e = &engine{t: t}
	tr.lingers = tr.IntN(2) == 0
	options := live.Options{
		Database: gated{tr.feed, &tr.e.gate, &tr.e.held}, Debounce: pick[time.Duration](tr.Rand, 1, 1, 20) * time.Millisecond, Retry: 20 * time.Millisecond, Linger: -1,
		RowSecurity: clientRole,
		Edits:       tr.edits,
		Settled:     func(uint64, []*live.Entry) {},
		Publish: func(en *live.Entry, f live.Frame) {
			tr.publishing.RLock()
			defer tr.publishing.RUnlock()
			tr.mu.Lock()
			defer tr.mu.Unlock()
			tr.received[en] = append(tr.received[en], tr.receiptLocked(f))
		},
	}
	if tr.IntN(4) == 0 { // low bounds bring out the fallbacks
		options.Buffer = pick(tr.Rand, 0, 2)
		options.Reads = pick(tr.Rand, 0, 1, 2)
		options.RingFrames = pick(tr.Rand, 0, 2)
	}
	if tr.IntN(6) == 0 {
		tr.staleAfter = 400 * time.Millisecond
		options.StaleAfter = tr.staleAfter
	}
	if tr.IntN(5) == 0 && tr.form == handWritten { // Its snapshots cannot switch roles.
		tr.failing = &failingShared{Database: options.Database}
		options.Database = tr.failing
	}
	if tr.lingers {
		options.Linger = time.Hour
	}
	options.Audit = testenv.Size(0, 2*time.Millisecond)
	tr.e.Engine = run(t, options)
	tr.configureGuards()
	t.Cleanup(func() {
		stats := tr.e.Stats()
		tr.counts.Audits += int(stats.Audits)
		if stats.Differences > 0 {
			t.Errorf("audits have found %d differences", stats.Differences)
		}
	})
	tr.fresh = &engine{t: t, Engine: run(t, live.Options{Database: withoutFeed{tr.db.Database}, RowSecurity: clientRole, Linger: -1})}
	for _, e := range []*engine{tr.e, tr.fresh} {
		for _, table := range slices.Concat(entityTables, junctionTables) {
			check(t, e.DeclareEntity(tr.entity(table)))
		}
		for _, def := range tr.queries {
			check(t, e.DeclareOver(def.Entity, def, nil))
		}
	}
}

func (tr *trial) receiptLocked(f live.Frame) receipt {
	return receipt{f, tr.begun, time.Since(tr.calm) >= earlyRevocationAfter}
}

// begin subscribes all viewers.
func (tr *trial) begin() {
	tr.counts.Schemas++
	tr.recordState(tr.rehearsal)
	tr.joinAll(tr.viewers)
	tr.checkForm()
	tr.checkSharing()
}

func (tr *trial) run(rounds int) {
	tr.begin()
	for i := range rounds {
		if i == 20 {
			tr.round(40, tr.newIssue)
		}
		tr.round(pick(tr.Rand, 1, 3, 6), tr.transaction)
	}
	for range rounds / 8 {
		tr.concurrentRound()
	}
	if tr.failing != nil {
		tr.counts.SharedFailures += int(tr.failing.statements.Load()+1) / 2
	}
}

// recordState appends the results of all queries to the states.
func (tr *trial) recordState(db *database) {
	if tr.engine == row.MySQL {
		db = tr.copyToReference(db)
	}
	text := &row.Table{Engine: db.Engine(), Columns: []row.Column{{Name: "json", Type: row.Type{Kind: row.Text, Engine: db.Engine()}}}}
	state := make([][]string, len(tr.statements))
	for i, sql := range tr.statements {
		for _, r := range db.rows(text, query.Statement{SQL: sql}) {
			state[i] = append(state[i], comparableJSON(tr.engine, []byte(r[0].Text())))
		}
	}
	tr.states = append(tr.states, state)
	rows := map[sighting]bool{}
	tr.seenRows = append(tr.seenRows, rows)
	for ask, r := range db.rows(text, query.Statement{SQL: tr.versionsSQL}) {
		var versions []string
		must(0, json.Unmarshal([]byte(r[0].Text()), &versions))
		for _, version := range versions {
			s := sighting{ask, version}
			tr.seen[s] = append(tr.seen[s], len(tr.states)-1)
			rows[sighting{ask, rowOf(version)}] = true
		}
	}
}

func (tr *trial) acquire(e *engine, v *viewer) (*live.Entry, error) {
	def := tr.queries[v.query]
	var input json.RawMessage
	if strings.Contains(def.Where, "$p") {
		input = fmt.Appendf(nil, `{"p":%s}`, strings.ReplaceAll(tr.idLiteral(v.input), "'", `"`))
	}
	return e.Acquire(tr.t.Context(), def.Name, input, fmt.Appendf(nil, `{"id":%d}`, v.actor))
}

// joinAll subscribes viewers at the same time.
func (tr *trial) joinAll(viewers []*viewer) {
	var joining sync.WaitGroup
	for _, v := range viewers {
		joining.Go(func() { tr.join(v) })
	}
	joining.Wait()
	if tr.t.Failed() {
		tr.t.FailNow()
	}
}

func (tr *trial) join(v *viewer) {
	en, err := tr.acquire(tr.e, v)
	if err != nil {
		tr.t.Errorf("%s: %v", tr.describe(v), err)
		return
	}
	snapshot := en.Snapshot()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	first := tr.receiptLocked(snapshot)
	v.entry = en
	v.joined = &first
	v.copies = nil
}

// rehearse adds the transactions of a round, and returns the number of its first. A quarter of them
// change a membership, and next returns the others.
func (tr *trial) rehearse(commits int, next func() string) (start int) {
	start = len(tr.transactions)
	for len(tr.transactions) < start+commits {
		sql := pick(tr.Rand, next, next, next, tr.changeMembership)()
		if tr.rehearsal.try(sql) == nil { // otherwise it violates a constraint
			tr.transactions = append(tr.transactions, sql)
			tr.recordState(tr.rehearsal)
		}
	}
	tr.mu.Lock()
	tr.calm = time.Now()
	tr.mu.Unlock()
	return start
}

func (tr *trial) commit(n int) {
	tr.mu.Lock()
	tr.begun++
	tr.mu.Unlock()
	tr.db.exec(tr.transactions[n])
	tr.counts.Commits++
}

// round commits transactions one after the other, while some viewers leave and others join.
func (tr *trial) round(commits int, next func() string) {
	start := tr.rehearse(commits, next)
	joining := tr.changeViewers(start)
	release := tr.obstruction()
	joinBefore := start + tr.IntN(len(tr.transactions)-start)
	resetBefore := start + tr.IntN(12*(len(tr.transactions)-start)) // so in one round of twelve
	var joins sync.WaitGroup
	for n := start; n < len(tr.transactions); n++ {
		if n == joinBefore {
			for _, v := range joining {
				joins.Go(func() { tr.join(v) })
			}
		}
		if n == resetBefore {
			joins.Go(tr.feed.reset)
		}
		tr.commit(n)
		joins.Go(func() { tr.passBarrier(n + 1) })
		time.Sleep(pick[time.Duration](tr.Rand, 0, 0, 1, 4) * time.Millisecond) // varies what the next commit meets
	}
	release()
	joins.Wait()
	if tr.t.Failed() {
		tr.t.FailNow()
	}
	tr.checkRound()
}

// checkRound waits until all results are current, and checks the frames that have led there.
func (tr *trial) checkRound() {
	tr.settle()
	for _, v := range tr.present() {
		// A result that has lingered may have been waiting for a read since an earlier round.
		lingered := tr.lingers && v.joined != nil
		tr.checkFrames(v, lingered)
		tr.checkResume(v)
	}
	tr.checkGuards()
	tr.compare(tr.IntN(3) == 0)
}

// changeViewers lets some viewers leave, at times all of a query, and returns those who come back.
func (tr *trial) changeViewers(state int) (joining []*viewer) {
	abandoned := tr.IntN(3 * len(tr.queries))
	for _, v := range tr.viewers {
		leaves := tr.IntN(12) == 0 || v.query == abandoned
		returns := tr.IntN(2) == 0
		if v.entry != nil && leaves {
			v.entry.Release()
			v.entry = nil
		}
		if v.entry == nil && returns {
			v.state = state
			joining = append(joining, v)
		}
	}
	return joining
}

// obstruct may hold back the reads or the feed, until release is called.
func (tr *trial) obstruct() (release func()) {
	switch tr.IntN(10) {
	case 0, 1:
		return tr.e.holdReads()
	case 2:
		releaseReads := tr.e.holdReads()
		return func() {
			time.Sleep(earlyRevocationAfter + 30*time.Millisecond)
			releaseReads()
		}
	case 3, 4:
		tr.feed.gate.Lock()
		releaseFeed := sync.OnceFunc(tr.feed.gate.Unlock)
		tr.t.Cleanup(releaseFeed)
		silence := pick(tr.Rand, 0, 2*tr.staleAfter) // long enough for an outage, and its rereads
		return func() {
			time.Sleep(silence)
			releaseFeed()
		}
	}
	return func() {}
}

// concurrentRound has several writers. The order of their commits is unknown, so of the frames it
// only checks that they lead to the final state.
func (tr *trial) concurrentRound() {
	var writers sync.WaitGroup
	for range 4 {
		own := []string{tr.transaction(), tr.changeMembership(), tr.transaction(), tr.transaction()}
		tr.transactions = append(tr.transactions, "-- concurrently, and may have failed: "+strings.Join(own, "; COMMIT; "))
		writers.Go(func() {
			for _, sql := range own {
				_ = tr.db.try(sql) // may violate a constraint, or deadlock
			}
		})
	}
	repair := tr.disrupt()
	writers.Wait()
	repair()
	tr.settle()
	tr.recordState(tr.db)
	for _, v := range tr.present() {
		for _, r := range tr.unread(v) {
			tr.applyFrame(v, r.Frame)
		}
	}
	tr.compare(true)
}

// disrupt may do something after which the engine cannot trust what it holds. repair
// restores the schema, and must be called when nothing else writes.
func (tr *trial) disrupt() (repair func()) {
	table := pick(tr.Rand, slices.Concat(entityTables, junctionTables)...)
	choices := []string{"SELECT 1", "ALTER TABLE " + table + " ADD extra integer; ALTER TABLE " + table + " DROP extra"}
	if tr.engine == row.PostgreSQL {
		choices = append(choices,
			"TRUNCATE "+pick(tr.Rand, "comment", "issue_label", "member"),
			"ALTER TABLE "+table+" REPLICA IDENTITY "+pick(tr.Rand, "FULL", "DEFAULT"),
		)
	}
	sql := pick(tr.Rand, choices...)
	tr.transactions = append(tr.transactions, "-- concurrently, and may have failed: "+sql)
	err := tr.db.try(sql) // may deadlock
	return func() {
		if err != nil && tr.engine == row.MySQL { // MySQL does not roll back the first ALTER TABLE.
			tr.t.Logf("%s: %v", sql, err)
			_ = tr.db.try("ALTER TABLE " + table + " DROP extra") // It fails if nothing was added.
		}
	}
}

func (tr *trial) present() []*viewer {
	return slices.DeleteFunc(slices.Clone(tr.viewers), func(v *viewer) bool { return v.entry == nil })
}

func (tr *trial) settle() {
	var entries []*live.Entry
	for _, v := range tr.present() {
		entries = append(entries, v.entry)
	}
	tr.e.settle(entries...)
}
