package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Shows S03, S04.
func TestClaimsOfTokensAndOfKeysAreExactForGuardsAndQueries(t *testing.T) {
	t.Parallel()
	const big = 9007199254740993
	db := cardsDB(t)
	db.Commit(card(big-1, "7", "the neighbour's", ""), card(big, "7", "own", ""), card(1_000_000, "7", "a million", ""))
	own := board(tidewire.Public)
	own.Visible = "id = $actor.uid"
	opts, token := tokens(t)
	verifiers := map[string]auth.Identity{}
	shown := map[string]string{`9007199254740993`: "own", `"9007199254740993"`: "own", `1000000`: "a million", `1e6`: "a million", `1.5`: "", `true`: "", `null`: ""}
	for text := range shown {
		claims, err := auth.ParseClaims([]byte(`{"uid":` + text + `}`))
		if err != nil {
			t.Fatal(err)
		}
		verifiers["key of "+text] = auth.Identity{Subject: "ann", Claims: claims}
	}
	keys := auth.NewAPIKeys(verifiers)
	tokensOnly := opts.Authenticate
	opts.Authenticate = func(r *http.Request) (*tidewire.Grant, error) {
		if g, err := tidewire.AuthenticateWith(keys)(r); g != nil || err != nil {
			return g, err
		}
		return tokensOnly(r)
	}
	s := startBoard(t, opts, db, own)
	err := s.Channel("user.{id}", tidewire.ChannelOptions{Write: true, Guard: func(_ context.Context, a tidewire.Access) error {
		if fmt.Sprint(a.Actor.Claims["uid"]) != a.Params["id"] {
			return tidewire.ErrDenied
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	for text, title := range shown {
		for by, credential := range map[string]string{"a key": "key of " + text, "a token": token("ann", time.Hour, map[string]any{"uid": json.RawMessage(text)})} {
			c := s.connectAs(credential)
			c.send(`{"type":"subscribe","sid":"1","query":"board","input":{"list":"7"}}`)
			got := ""
			if m := c.readLive(); m.Type == "subscribed" {
				for _, row := range c.readLive().Rows {
					var r struct{ Title string }
					if err := json.Unmarshal(row, &r); err != nil {
						t.Fatal(err)
					}
					got += r.Title
				}
			}
			if got != title {
				t.Errorf("uid %s of %s shows %q, want %q", text, by, got, title)
			}
			for _, id := range []string{"1000000", "9007199254740992", "9007199254740993"} {
				c.send(`{"type":"subscribe","sid":"` + id + `","channel":"user.` + id + `"}`)
				want := map[string]string{"1000000": "a million", "9007199254740993": "own"}[id] == title && title != ""
				if m := c.readLive(); (m.Type == "subscribed") != want {
					t.Errorf("uid %s of %s and the channel of %s: %s, want subscribed: %v", text, by, id, m.Type, want)
				}
			}
		}
	}
}

// Shows S02.
func TestATokenWithinItsLeewayIsGoodEverywhere(t *testing.T) {
	t.Parallel()
	secret := []byte("a-secret-of-at-least-32-bytes-0123")
	jwt, err := auth.NewJWT(auth.JWTOptions{Secret: secret, Leeway: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	token, err := auth.Sign(secret, auth.Identity{Subject: "ann", ExpiresAt: time.Now().Add(-5 * time.Second)})
	if err != nil {
		t.Fatal(err)
	}
	s := start(t, tidewire.Options{
		ReauthorizeInterval: 10 * time.Millisecond,
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			if t, _ := auth.Token(r); t == "ended" {
				return &tidewire.Grant{Actor: tidewire.Actor{ID: "bob"}, ExpiresAt: time.Now().Add(-5 * time.Second)}, nil
			}
			return tidewire.AuthenticateWith(jwt)(r)
		},
	}, func(n *tidewire.Node) error {
		return n.Object("**", tidewire.ObjectOptions{Guard: tidewire.Public, Write: true})
	})
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	goWS, _, err := s.dialWS(token)
	if err != nil {
		t.Fatal(err)
	}
	ann := s.connectAs(token)
	for range 2 { // the second was looked at after ann
		bob := s.dial(dialOptions{header: http.Header{"Authorization": {"Bearer ended"}}})
		if _, _, err := bob.conn.Read(ctx); websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Fatalf("an ended grant: %v", err)
		}
	}
	ann.send(`{"type":"subscribe","sid":"1","channel":"open.a"}`)
	ann.want("subscribed")
	if err := goWS.Write(ctx, websocket.MessageText, []byte(`{"type":"ping"}`)); err != nil {
		t.Error(err)
	}
	if m, err := readWS(t, goWS); err != nil {
		t.Errorf("the go-ws connection: %v, %v", m, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.http.URL+"/v1/objects/a/log", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("an object's log: %s", resp.Status)
	}
}
