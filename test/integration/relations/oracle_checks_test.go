package relations_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

// checkSharing makes sure that the trial tests gates where the rules allow them. A translated
// policy also asks for a signed-in actor, so the labels give each actor a board of their own.
// So does an input whose column takes different values for equal, and a project's rule that
// only MySQL's collation can decide.
func (tr *trial) checkSharing() {
	shared := tr.e.Stats().Shared
	tr.counts.SharedResults += shared
	if tr.engine == row.MySQL && strings.Contains(tr.rules["project"], "title") {
		return
	}
	for _, v := range tr.viewers {
		seesBoard := tr.queries[v.query].Name == "board" && tr.expected(v, 0) != "[]"
		if tr.shareable && !tr.sharesKeys && !tr.timed && tr.form == handWritten && tr.failing == nil && seesBoard && shared == 0 {
			tr.fail(v, "no result is shared")
		}
	}
}

// unread returns the frames that a viewer has received and not applied yet.
func (tr *trial) unread(v *viewer) (receipts []receipt) {
	var version uint64
	if v.joined != nil {
		receipts = append(receipts, *v.joined)
		version = v.joined.Version
		v.joined = nil
	} else {
		version = v.last().version
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	all := tr.received[v.entry]
	if first := slices.IndexFunc(all, func(r receipt) bool { return r.Version > version }); first >= 0 {
		receipts = append(receipts, all[first:]...)
	}
	return receipts
}

func (v *viewer) last() replica {
	if len(v.copies) == 0 {
		return replica{}
	}
	return v.copies[len(v.copies)-1]
}

// applyFrame returns the viewer's rows after a frame.
func (tr *trial) applyFrame(v *viewer, f live.Frame) string {
	next, err := v.last().apply(v.entry.ID(), f)
	if err != nil {
		tr.fail(v, "%v", err)
	}
	v.copies = append(v.copies, next)
	return next.text(tr.engine)
}

func (tr *trial) expected(v *viewer, state int) string {
	return tr.states[state][v.query][askIndex(v.actor, v.input)]
}

// checkFrames finds the state that each new frame of a viewer shows. Only a late frame may show
// none.
func (tr *trial) checkFrames(v *viewer, allLate bool) {
	for _, r := range tr.unread(v) {
		rows := tr.applyFrame(v, r.Frame)
		state := v.state
		for state <= r.latest && tr.expected(v, state) != rows {
			state++
		}
		late := r.late || allLate
		switch {
		case state <= r.latest:
			// Rows that left early can make a late frame equal a later state by chance.
			if !late {
				v.state = state
			}
			tr.counts.Frames++
		case late:
			tr.checkNothingHidden(v, rows, r.latest)
			tr.counts.EarlyRevocations++
		default:
			tr.fail(v, "version %d is none of the states %d to %d\nframe: %s\nrows:  %s", r.Version, v.state, r.latest, r.Payload, rows)
		}
	}
}

// checkNothingHidden checks rows from which revoked ones may have left early. They can be less than
// any state, but have only what the actor could see in some state from the viewer's up to latest.
func (tr *trial) checkNothingHidden(v *viewer, rows string, latest int) {
	var objects []any
	must(0, json.Unmarshal([]byte(rows), &objects))
	def := tr.queries[v.query]
	for _, object := range objects {
		switch {
		case !def.Derived():
			tr.checkVisible(v, def.Entity, def.Include, object, latest)
		case def.Limit == 0: // otherwise a spare group may have moved up
			tr.checkTotals(v, object.(map[string]any), latest)
		}
	}
}

// checkVisible checks a row or an array of rows of a table, with their includes.
func (tr *trial) checkVisible(v *viewer, table string, includes map[string]query.Include, value any, latest int) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			tr.checkVisible(v, table, includes, element, latest)
		}
	case map[string]any:
		id := must(strconv.Atoi(strings.TrimSpace(value["id"].(string))))
		version := versionOf(table, value)
		states := tr.seen[sighting{askIndex(v.actor, v.input), version}]
		listed := id < firstBulkID && slices.Contains(entityTables, table) // see [oracleSQL.versions]
		if listed && !slices.ContainsFunc(states, func(n int) bool { return n >= v.state && n <= latest }) {
			tr.fail(v, "version %d shows %q (table, id, v), which the actor could see only in the states %v", v.last().version, version, states)
		}
		for name, inc := range includes {
			_, related, _ := inc.Target()
			tr.checkVisible(v, related, inc.Include, value[name], latest)
		}
	}
}

// checkTotals checks that a group or a total is that of some state, or that of no rows.
func (tr *trial) checkTotals(v *viewer, object map[string]any, latest int) {
	empty := tr.queries[v.query].Group == nil
	for _, value := range object {
		empty = empty && (value == nil || value == "0")
	}
	text := string(must(json.Marshal(object)))
	for state := v.state; state <= latest; state++ {
		if empty || strings.Contains(tr.expected(v, state), text) {
			return
		}
	}
	tr.fail(v, "version %d shows %s, which is in none of the states that it may show", v.last().version, text)
}

// checkResume resumes from an earlier version. If the entry still has the frames, they must lead
// through the rows that the viewer has had.
func (tr *trial) checkResume(v *viewer) {
	// The number of frames depends on timing, so it must not influence the random choices.
	from := max(0, len(v.copies)-1-tr.IntN(6))
	resumed := v.copies[from]
	frames, ok := v.entry.Since(resumed.version, len(v.copies)-from)
	if !ok {
		return
	}
	if len(frames) < len(v.copies)-1-from {
		tr.fail(v, "Since(%d) returns %d frames at version %d", resumed.version, len(frames), v.last().version)
	}
	for i, want := range v.copies[from+1:] {
		next, err := resumed.apply(v.entry.ID(), frames[i])
		if err != nil || next.text(tr.engine) != want.text(tr.engine) {
			tr.fail(v, "resuming gives %s at version %d, want %s: %v", next.rows, want.version, want.rows, err)
		}
		resumed = next
		tr.counts.Resumes++
	}
}

// compare checks the viewers' rows and their entries' snapshots against the last state, and
// optionally a fresh read of each result.
func (tr *trial) compare(withFreshRead bool) {
	viewers := tr.present()
	fresh := make([]*live.Entry, len(viewers))
	if withFreshRead {
		errs := make([]error, len(viewers))
		var reading sync.WaitGroup
		for i, v := range viewers {
			reading.Go(func() { fresh[i], errs[i] = tr.acquire(tr.fresh, v) })
		}
		reading.Wait()
		check(tr.t, errs...)
	}
	last := len(tr.states) - 1
	for i, v := range viewers {
		want := tr.expected(v, last)
		compare := func(what, got string) {
			if got != want {
				tr.fail(v, "%s differs from the database\ngot:  %s\nwant: %s", what, got, want)
			}
		}
		if withFreshRead {
			compare("a fresh read", tr.snapshotOf(v, fresh[i]))
			fresh[i].Release()
			tr.counts.Comparisons++
			if want != "[]" {
				tr.counts.NonEmpty++
			}
		}
		compare("the maintained result", tr.snapshotOf(v, v.entry))
		compare("the result of the frames", v.last().text(tr.engine))
		v.state = last
	}
}

func (tr *trial) snapshotOf(v *viewer, en *live.Entry) string {
	snapshot, err := replica{}.apply(en.ID(), en.Snapshot())
	if err != nil {
		tr.fail(v, "%v", err)
	}
	return snapshot.text(tr.engine)
}

func (tr *trial) describe(v *viewer) string {
	var def any
	must(0, json.Unmarshal(must(json.Marshal(tr.queries[v.query])), &def))
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	must(0, encoder.Encode(withoutZeros(def)))
	return fmt.Sprintf("actor %d, $p = %d, query %s", v.actor, v.input, text.String())
}

// withoutZeros removes the members of JSON objects that have no value.
func withoutZeros(value any) any {
	object, _ := value.(map[string]any)
	for name, member := range object {
		switch fmt.Sprint(withoutZeros(member)) {
		case "", "0", "false", "<nil>", "map[]":
			delete(object, name)
		}
	}
	return value
}

// fail ends the trial with what is needed to reduce the case: the tables, the rules, and the
// transactions and expected rows since the viewer's last good state.
func (tr *trial) fail(v *viewer, format string, args ...any) {
	tr.t.Helper()
	var report strings.Builder
	fmt.Fprintf(&report, format+"\n", args...)
	fmt.Fprintf(&report, "%srules: %q\n%s\n", tr.describe(v), tr.rules, tr.policies)
	for _, sql := range tr.setup {
		if strings.HasPrefix(sql, "CREATE TABLE") || strings.HasPrefix(sql, "ALTER") {
			fmt.Fprintln(&report, sql)
		}
	}
	for _, c := range v.copies[max(0, len(v.copies)-3):] {
		fmt.Fprintf(&report, "received version %d: %s\n", c.version, c.rows)
	}
	fmt.Fprintf(&report, "large table: %q; results linger: %t\n", tr.large, tr.lingers)
	first := max(0, v.state-3)
	for n := first; n <= len(tr.transactions); n++ {
		if n <= tr.begun && (n == v.state || n == first || tr.expected(v, n) != tr.expected(v, n-1)) {
			fmt.Fprintf(&report, "state %d: %s\n", n, tr.expected(v, n))
		}
		if n < len(tr.transactions) {
			fmt.Fprintf(&report, "commit %d: %s\n", n+1, tr.transactions[n])
		}
	}
	tr.t.Fatal(strings.ReplaceAll(report.String(), longBody, "<long>"))
}
