package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
)

// handleStrays adds the routes that meet a write without a context.
func handleStrays(mux *http.ServeMux) {
	none := context.Background()
	mux.HandleFunc("/stray/exec", func(w http.ResponseWriter, r *http.Request) {
		db.verbatim(none, "UPDATE tasks SET views = views + 1 WHERE id = 9")
		fmt.Fprintf(w, layout, read(r))
	})
	// GORM runs these statements for Create and Find without WithContext.
	mux.HandleFunc("/stray/returning", func(w http.ResponseWriter, _ *http.Request) {
		db.query(none, "INSERT INTO members (id, name) SELECT coalesce(max(id), 100) + 1, 'guest' FROM members RETURNING name")
		fmt.Fprintf(w, layout, db.query(none, byTeam, 1))
	})

	// A worker runs one job before any request, and then one during each request of the page.
	jobs, done := make(chan int), make(chan bool)
	go func() {
		for id := range jobs {
			db.verbatim(none, fmt.Sprint("UPDATE tasks SET views = 0 WHERE id = ", id))
			done <- true
		}
	}()
	runJob := func(id int) {
		jobs <- id
		<-done
	}
	if os.Getenv("FIXTURE_WORKER") != "" {
		runJob(8)
	}
	mux.HandleFunc("/stray/worker", func(w http.ResponseWriter, r *http.Request) {
		runJob(9)
		fmt.Fprintf(w, layout, read(r))
	})
}
