package rowguards_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/stream"
)

type recordedMembers struct {
	Hashes   []string
	Outdated any
	record   []byte
}

// recordOfRuns is the log with the record for the streams of project 7.
var recordOfRuns = fmt.Sprintf("%s%.16x", logs.RecordPrefix, sha256.Sum256([]byte("stream reply.{}.{}\x007")))

// membersStore shows the members in the last entry of recordOfRuns.
type membersStore struct {
	stream.Store
	appending  sync.Mutex // keeps last in the order of the store
	last       atomic.Pointer[recordedMembers]
	wasMarked  atomic.Bool
	wasDeleted atomic.Bool
}

func (s *membersStore) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if name != recordOfRuns {
		return s.Store.Append(ctx, name, data, opts)
	}
	s.appending.Lock()
	defer s.appending.Unlock()
	result, err := s.Store.Append(ctx, name, data, opts)
	var record struct{ Members *recordedMembers }
	if err == nil && json.Unmarshal(data, &record) == nil && record.Members != nil {
		record.Members.record = data
		s.last.Store(record.Members)
		if record.Members.Outdated != nil {
			s.wasMarked.Store(true)
		}
	}
	if err == nil && strings.Contains(string(data), `"deletedAt"`) {
		s.wasDeleted.Store(true)
	}
	return result, err
}

func (s *membersStore) awaitMembers(t *testing.T, want int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint("a record with ", want, " members"), func() bool { return len(s.last.Load().Hashes) == want })
}

func (s *membersStore) awaitNoMark(t *testing.T) {
	t.Helper()
	testenv.Eventually(t, "a record without a mark", func() bool { return s.last.Load().Outdated == nil })
}

func shareOnlyAStream(t *testing.T, db *app.Database) (*node, *membersStore) {
	return shareOnlyAStreamWith(t, db, tidewire.Options{})
}

func shareOnlyAStreamWith(t *testing.T, db *app.Database, opts tidewire.Options) (*node, *membersStore) {
	db.Exec(numberMembers + ";" + addEve)
	store := &membersStore{Store: newRemoteStore()}
	opts.Streams = store
	n := startRetaining(t, db, isMember, opts)
	n.letWritesWait()
	n.mustRequest("PUT", runPath, `"secret"`)
	n.wantRead("eve/other", runPath, "secret")
	return n, store
}

func TestAppendAheadOfTheFeedIsNotKeptForARemovedMember(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n, store := shareOnlyAStream(t, db)
	n.mustRequest("POST", runPath, `"more"`)
	resume := n.feed.stall()
	defer resume()
	db.Exec(removeEve)
	n.mustRequest("POST", runPath, `"news"`)
	resume()
	store.awaitMembers(t, 2)
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	n.wantRead("eve/other", runPath, "deleted row")
}

func TestUndoOfACrowdWorksAfterARemovalElsewhere(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, size := range []string{"300", "10010"} {
		db := openPostgres(t)
		db.Exec(strings.Replace(addThousandsMore, "3000", size, 1) + ";" + addCydElsewhere)
		n, store := shareOnlyAStream(t, db)
		store.wasMarked.Store(false)
		resume := n.appendUnchecked(db, removeCyd)
		if got, want := store.wasMarked.Load(), size == "10010"; got != want {
			t.Errorf("the record of %s members was marked: %v, want %v", size, got, want)
		}
		resume()
		store.awaitNoMark(t)
		n.commitEach(db, []string{deleteSeven, equalSeven, strings.Replace(restoreCrowd, "3000", size, 1)})
		n.wantRead("eve/other", runPath, "news")
	}
}

// A backend appends to a stream, and another row loses a member before every hundredth append.
func BenchmarkAppendsBesideRemovals(b *testing.B) {
	db := openPostgres(b)
	db.Exec(numberMembers + "; INSERT INTO members (project_id, user_id) SELECT 7, 'a' || i FROM generate_series(1, 250) i")
	n := startWith(b, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		declareProjects(b, n, isMember)
		check(b,
			n.DurableStream("plain.{id}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated}),
			n.DurableStream("guarded.{id}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}}))
	})
	n.catchUp()
	const path = "/v1/durable-streams/%s.7"
	spent := map[string]time.Duration{"plain": 0, "guarded": 0}
	for kind := range spent {
		n.mustRequest("PUT", fmt.Sprintf(path, kind), `"first"`)
	}
	for i := 0; b.Loop(); i++ {
		if i%100 == 0 {
			n.commitEach(db, []string{addCydElsewhere, removeCyd})
		}
		for kind := range spent {
			began := time.Now()
			n.mustRequest("POST", fmt.Sprintf(path, kind), `"news"`)
			spent[kind] += time.Since(began)
		}
	}
	for kind, total := range spent {
		b.ReportMetric(float64(total.Microseconds())/float64(b.N), "µs/"+kind)
	}
}

func TestUncheckedWriteMarksARecordWhoseUndoIsQueued(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n, store := shareOnlyAStream(t, db)
	n.commitEach(db, []string{deleteSeven})
	testenv.Eventually(t, "a deleted record", store.wasDeleted.Load)
	rowguard.LinkOf(n.Node).Guards.SetWritePatience(time.Nanosecond)
	resume := n.feed.stallReads()
	defer resume()
	n.mustRequest("POST", runPath, `"more"`) // The background now waits for a read.
	n.commitEach(db, []string{equalSeven + ";" + addAnn + ";" + addEve, removeEve})
	n.mustRequest("POST", runPath, `"news"`)
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	resume()
	n.wantRead("eve/other", runPath, "deleted row")
}
