// This is the application that the guide "Go pages" changes.
package main

import (
	"database/sql"
	"html/template"
	"log"
	"net/http"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"
)

func main() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(os.Getenv("ADDR"), routes(db)))
}

var page = template.Must(template.New("").Parse(`<!doctype html>
<html><head><title>Tasks</title></head><body>
<ul>{{range .}}<li>{{.}}</li>{{end}}</ul>
<form method="post"><input name="title" aria-label="New task"></form>
</body></html>`))

func routes(db *sql.DB) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /teams/{team}", func(w http.ResponseWriter, r *http.Request) {
		rows, err := db.QueryContext(r.Context(), "SELECT title FROM tasks WHERE team = $1 ORDER BY id", r.PathValue("team"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		var titles []string
		for rows.Next() {
			var title string
			_ = rows.Scan(&title)
			titles = append(titles, title)
		}
		_ = page.Execute(w, titles)
	})
	mux.HandleFunc("POST /teams/{team}", func(w http.ResponseWriter, r *http.Request) {
		const insert = "INSERT INTO tasks (team, title) VALUES ($1, $2)"
		if _, err := db.ExecContext(r.Context(), insert, r.PathValue("team"), r.FormValue("title")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		http.Redirect(w, r, r.URL.Path, http.StatusSeeOther)
	})
	return mux
}
