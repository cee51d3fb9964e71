// This is the fixture of the Go adapter. With the argument pgx it bypasses database/sql.
package main

import (
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/endpoints"
)

const (
	byTeam = "SELECT title FROM tasks WHERE team_id = ?"
	layout = "<!doctype html><html><head><title>Café</title></head><body><p>%s</p></body></html>"
)

var db database

func main() {
	db = open(os.Getenv("DATABASE_URL"), len(os.Args) > 1)
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), newHandler()))
}

func newHandler() http.Handler {
	mux := http.NewServeMux()
	for _, route := range []string{"play", "late-1", "late-2", "late-3"} {
		mux.HandleFunc("GET /"+route+"/{name}", servePlay)
	}
	handleStrays(mux)
	mux.HandleFunc("/tasks/{by}", serveTasks)
	mux.HandleFunc("/many", serveMany)
	mux.HandleFunc("/skipped/many", serveMany)
	mux.HandleFunc("/plain", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, nil) })
	mux.HandleFunc("/status", serveStatus)
	mux.HandleFunc("/stream", serveStream)
	mux.HandleFunc("/page/{kind}", servePage)
	mux.HandleFunc("/skipped/page", servePage)
	handleScs(mux)
	handleGorilla(mux)
	withMember := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id := r.Header.Get("X-Member"); id != "" {
			db.query(r.Context(), "SELECT name FROM members WHERE id = ?", number(id))
		}
		mux.ServeHTTP(w, r)
	})
	opts := endpoints.Options{Skip: []string{"/skipped"}, CachedPages: []string{"/play/listed"}}
	return http.StripPrefix(os.Getenv("FIXTURE_ROOT"), endpoints.Handler(withMember, opts))
}

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func read(r *http.Request) []string { return db.query(r.Context(), byTeam, number(r.FormValue("v"))) }

func writeJSON(w http.ResponseWriter, titles []string) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(append([]string{}, titles...))
}

func servePlay(w http.ResponseWriter, r *http.Request) {
	var play struct {
		Statements []string
		Late       []string
		Status     int
		Headers    map[string]string
		Body       []byte
	}
	file := filepath.Join(os.Getenv("FIXTURE_DIR"), r.PathValue("name")+".json")
	must(0, json.Unmarshal(must(os.ReadFile(file)), &play))
	for _, sql := range play.Statements {
		db.verbatim(r.Context(), sql)
	}
	for name, value := range play.Headers {
		w.Header().Set(name, value)
	}
	w.Header().Set("Played-Referer", cmp.Or(r.Referer(), "none"))
	w.WriteHeader(play.Status)
	_, _ = w.Write(play.Body)
	if len(play.Late) > 0 {
		context.AfterFunc(r.Context(), func() {
			for _, sql := range play.Late {
				db.verbatim(context.WithoutCancel(r.Context()), sql)
			}
		})
	}
}

func serveTasks(w http.ResponseWriter, r *http.Request) {
	ctx, v := r.Context(), r.FormValue("v")
	w.Header().Set("CDN-Cache-Control", "max-age=60")
	switch r.PathValue("by") {
	case "token":
		writeJSON(w, db.query(ctx, "SELECT title FROM tasks WHERE token = ?", v))
	case "list":
		var teams []int
		for team := range strings.SplitSeq(v, ",") {
			teams = append(teams, number(team))
		}
		writeJSON(w, db.query(ctx, "SELECT title FROM tasks WHERE team_id = ANY(?)", teams))
	case "like":
		writeJSON(w, db.query(ctx, "SELECT title FROM tasks WHERE title LIKE 'a%' AND team_id = ?", number(v)))
	case "prepared":
		writeJSON(w, db.prepared(ctx, number(v)))
	default:
		writeJSON(w, read(r))
	}
}

func serveMany(w http.ResponseWriter, r *http.Request) {
	pad := strings.Repeat("x", number(r.FormValue("pad")))
	for i := range number(r.FormValue("v")) {
		db.query(r.Context(), "SELECT title FROM tasks WHERE id = ? AND title <> ?", i+1, pad)
	}
	writeJSON(w, nil)
}

func serveStatus(w http.ResponseWriter, r *http.Request) {
	read(r)
	if r.FormValue("v") == "302" {
		http.Redirect(w, r, "/page/plain", http.StatusFound)
		return
	}
	w.WriteHeader(number(r.FormValue("v")))
}

func serveStream(w http.ResponseWriter, r *http.Request) {
	read(r)
	w.Header().Set("Content-Type", "text/event-stream")
	for r.Context().Err() == nil {
		fmt.Fprint(w, "data: 1\n\n")
		w.(http.Flusher).Flush()
		time.Sleep(50 * time.Millisecond)
	}
}

// servePage names no type for most pages, as is usual with html/template.
func servePage(w http.ResponseWriter, r *http.Request) {
	ctx, team, header := r.Context(), number(r.FormValue("v")), w.Header()
	if r.PathValue("kind") == "stray" {
		ctx = context.Background()
	}
	titles := strings.Join(db.query(ctx, byTeam, team), ",")
	body := fmt.Sprintf(layout, titles)
	var out io.Writer = w
	switch r.PathValue("kind") {
	case "plain":
		header.Set("Cache-Control", "private, max-age=60")
	case "gzip":
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			header.Set("Content-Type", "text/html; charset=utf-8")
			header.Set("Content-Encoding", "gzip")
			zipped := gzip.NewWriter(w)
			defer zipped.Close()
			out = zipped
		}
	case "etag":
		header.Set("ETag", `"v1"`)
		http.ServeContent(w, r, "page.html", time.Time{}, strings.NewReader(body))
		return
	case "seen":
		db.exec(ctx, "UPDATE tasks SET last_seen_at = ? WHERE team_id = ?", time.Now(), team)
	case "job":
		db.query(endpoints.Untraced(context.Background()), "SELECT name FROM members")
	}
	_, _ = io.WriteString(out, body)
}
