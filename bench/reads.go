package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

// checkEvery is the distance between two responses that are compared with the database.
const checkEvery = 50

// concurrentReads measures GET /v1/queries with several callers, each of which waits for its
// response before it sends the next request. Each number of callers gets a new server.
func concurrentReads(ctx context.Context, _ []target) error {
	db, err := startPostgresStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading("GET /v1/queries for another member each time", "server | callers | "+sampleColumns+" | p50 / p99 ms")
	defer fmt.Println()
	for _, callers := range []int{1, 2, 8, 64} {
		err := eachTrial(ctx, db, setup{config: configOf("reads")}, func(t *trial) error { return t.readLists(ctx, callers) })
		if err != nil {
			return err
		}
	}
	return nil
}

// readLists reads a list once for each of the first people. The very first of them open the
// projects' shared results, and are not measured.
func (t *trial) readLists(ctx context.Context, callers int) error {
	transport := &http.Transport{MaxIdleConnsPerHost: callers}
	defer transport.CloseIdleConnections()
	r := &listReader{client: &http.Client{Transport: transport}, addr: t.server.addr}
	for person := range projects {
		if _, err := r.read(ctx, person); err != nil {
			return err
		}
	}
	r.next.Store(projects)
	c, err := t.measure(ctx, fmt.Sprint("reads ", callers), func() (int, error) {
		end := time.Now().Add(lengthOr(8 * time.Second))
		errs := make([]error, callers)
		var all sync.WaitGroup
		for i := range callers {
			all.Go(func() { errs[i] = r.readUntil(ctx, end) })
		}
		all.Wait()
		return min(int(r.next.Load()), people) - projects, errors.Join(errs...)
	})
	if err != nil {
		return err
	}
	fmt.Printf("| %s | %d | %s | %s |\n", t.name, callers, c, quantileCell(&r.waits))
	return r.verify(ctx, t.db)
}

// listReader is a backend that renders a project's list. Its callers share it.
type listReader struct {
	client *http.Client
	addr   string
	next   atomic.Int64 // the first person for whom nobody has read yet
	waits  load.Histogram
	bodies [people / checkEvery][]byte // each is written by one caller
}

// readUntil reads for one person after another, until a time or until all have had their turn.
func (r *listReader) readUntil(ctx context.Context, end time.Time) error {
	for time.Now().Before(end) {
		person := int(r.next.Add(1)) - 1
		if person >= people {
			break
		}
		start := time.Now()
		body, err := r.read(ctx, person)
		if err != nil {
			return err
		}
		r.waits.Add(time.Since(start))
		if person%checkEvery == 0 {
			r.bodies[person/checkEvery] = body
		}
	}
	return nil
}

func (r *listReader) read(ctx context.Context, person int) ([]byte, error) {
	params := url.Values{"input": {fmt.Sprintf(`{"p":%d}`, person%projects)}, "actor": {fmt.Sprintf(`{"id":"%d"}`, person)}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.addr+"/v1/queries/list?"+params.Encode(), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer bench-admin-key-of-at-least-32-bytes")
	response, err := r.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("person %d: %s: %s", person, response.Status, body)
	}
	return body, err
}

// verify compares the responses that were kept with the database.
func (r *listReader) verify(ctx context.Context, db store) error {
	for i, body := range r.bodies {
		if body == nil {
			continue
		}
		person := i * checkEvery
		var got struct{ Rows []record }
		if err := json.Unmarshal(body, &got); err != nil {
			return err
		}
		want, err := db.query(ctx, fmt.Sprintf(`SELECT * FROM issue WHERE project_id = %d
			AND project_id IN (SELECT project_id FROM member WHERE person_id = %d) ORDER BY id DESC LIMIT %d`, person%projects, person, boardLimit))
		if err != nil {
			return err
		}
		if len(want) != boardLimit || !reflect.DeepEqual(got.Rows, want) {
			return fmt.Errorf("person %d got %v, and the database has %v", person, got.Rows, want)
		}
	}
	return nil
}
