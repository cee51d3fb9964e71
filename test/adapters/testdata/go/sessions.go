package main

import (
	"fmt"
	"net/http"
	"time"

	"github.com/alexedwards/scs/v2"
	"github.com/gorilla/sessions"

	"github.com/tidewire/tidewire/endpoints"
)

// withSessions is that of the guide.
func withSessions(sessions *scs.SessionManager, next http.Handler) http.Handler {
	saving := sessions.LoadAndSave(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cookie, err := r.Cookie(sessions.Cookie.Name)
		if err != nil || !endpoints.IsRefresh(r) {
			saving.ServeHTTP(w, r)
			return
		}
		ctx, err := sessions.Load(r.Context(), cookie.Value)
		if err != nil {
			sessions.ErrorFunc(w, r, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// handleScs adds the routes whose session is in a store of alexedwards/scs.
func handleScs(mux *http.ServeMux) {
	manager := scs.New()
	manager.IdleTimeout = time.Hour
	mux.Handle("/login", withSessions(manager, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		manager.Put(r.Context(), "flash", "Welcome")
	})))
	mux.Handle("/page/flash", withSessions(manager, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		read(r)
		fmt.Fprintf(w, layout, manager.PopString(r.Context(), "flash"))
	})))
	mux.Handle("/own/visit", manager.LoadAndSave(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	mux.Handle("/own/rotate", manager.LoadAndSave(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_ = manager.RenewToken(r.Context())
	})))
}

// handleGorilla adds the routes whose session is in a cookie of gorilla/sessions.
func handleGorilla(mux *http.ServeMux) {
	store := sessions.NewCookieStore([]byte("the key of the fixture's cookies"))
	mux.HandleFunc("/cookie/login", func(w http.ResponseWriter, r *http.Request) {
		session, _ := store.Get(r, "in-cookie")
		session.AddFlash("Welcome")
		_ = session.Save(r, w)
	})
	mux.HandleFunc("/cookie/flash", func(w http.ResponseWriter, r *http.Request) {
		read(r)
		session, _ := store.Get(r, "in-cookie")
		messages := fmt.Sprint(session.Flashes())
		_ = session.Save(r, w)
		fmt.Fprintf(w, layout, messages)
	})
}
