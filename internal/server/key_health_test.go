package server

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/golang-jwt/jwt/v5"

	"github.com/tidewire/tidewire/internal/server/config"
)

// keyServer serves the public half of one Ed25519 key, or fails while it has none.
type keyServer struct {
	url string
	key atomic.Pointer[ed25519.PrivateKey]
}

func newKeyServer(t *testing.T) *keyServer {
	k := &keyServer{}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		key := k.key.Load()
		if key == nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		public := base64.RawURLEncoding.EncodeToString(key.Public().(ed25519.PublicKey))
		fmt.Fprintf(w, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": %q}]}`, public)
	}))
	t.Cleanup(srv.Close)
	k.url = srv.URL
	return k
}

// rotate replaces the key with one that follows from a letter.
func (k *keyServer) rotate(letter string) {
	key := ed25519.NewKeyFromSeed([]byte(strings.Repeat(letter, ed25519.SeedSize)))
	k.key.Store(&key)
}

func (k *keyServer) sign(t *testing.T, claims jwt.MapClaims) string {
	t.Helper()
	claims["exp"] = time.Now().Add(time.Hour).Unix()
	token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(*k.key.Load())
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func decodeJWT(t *testing.T, settings string) config.Config {
	t.Helper()
	cfg, err := config.Decode([]byte("auth: {jwt: {audience: '*', "+settings+"}}"), func(string) string { return "" }, nil)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// runWithJWT returns a running server that can reload, and its URL. It fetches keys only on demand.
func runWithJWT(t *testing.T, settings string) (*Server, string) {
	t.Helper()
	s, err := New(t.Context(), decodeJWT(t, settings), nil, &Streams{}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.Loaded, s.Level = s.cfg, &slog.LevelVar{}
	stopped := make(chan error)
	go func() { stopped <- s.Node.Run(t.Context()) }()
	srv := httptest.NewServer(s.Node)
	t.Cleanup(func() {
		<-stopped
		srv.Close()
	})
	if err := AwaitReady(t.Context(), s.Ready); err != nil {
		t.Fatal(err)
	}
	return s, srv.URL
}

// connect returns a socket that has been welcomed.
func connect(t *testing.T, url, token string) *websocket.Conn {
	t.Helper()
	options := &websocket.DialOptions{Subprotocols: []string{"tidewire.1"}, HTTPHeader: http.Header{"Authorization": {"Bearer " + token}}}
	conn, _, err := websocket.Dial(t.Context(), url+"/v1/socket", options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.CloseNow() })
	if err := conn.Write(t.Context(), websocket.MessageText, []byte(`{"type":"hello","protocol":1}`)); err != nil {
		t.Fatal(err)
	}
	if _, frame, err := conn.Read(t.Context()); !strings.Contains(string(frame), "welcome") {
		t.Fatalf("got %s, %v; want a welcome", frame, err)
	}
	return conn
}

func wantRevoked(t *testing.T, conn *websocket.Conn) {
	t.Helper()
	timer := time.AfterFunc(20*time.Second, func() { _ = conn.CloseNow() })
	defer timer.Stop()
	var err error
	for err == nil {
		_, _, err = conn.Read(t.Context())
	}
	if websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
		t.Errorf("the connection ended with %v, want 1008", err)
	}
}

func TestFetchClosesTheConnectionsOfAWithdrawnKey(t *testing.T) {
	t.Parallel()
	keys := newKeyServer(t)
	keys.rotate("a")
	s, url := runWithJWT(t, "jwks_url: '"+keys.url+"'")
	conn := connect(t, url, keys.sign(t, jwt.MapClaims{"sub": "ann"}))
	keys.rotate("b")
	if err := s.Issuers[0].Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantRevoked(t, conn)
}

func TestKeyHealthFollowsReloads(t *testing.T) {
	t.Parallel()
	keys := newKeyServer(t)
	settings := "jwks_url: '" + keys.url + "/?key=hidden'"
	s, _ := runWithJWT(t, settings)
	for _, step := range []struct{ letter, severity string }{{"", "critical"}, {"a", ""}, {"", "warning"}, {"b", ""}} {
		keys.key.Store(nil)
		if step.letter != "" {
			keys.rotate(step.letter)
		}
		if err := s.reload(t.Context(), decodeJWT(t, settings), nil); err != nil {
			t.Fatal(err)
		}
		severity, gauge := "", "0"
		for _, finding := range newKeyHealth(s).Findings() {
			severity, gauge = string(finding.Severity), "1"
			if finding.Code != "KEYS_UNAVAILABLE" || finding.Subject != "auth.jwt" || !strings.Contains(finding.Message, "status 502") {
				t.Errorf("finding = %+v", finding)
			}
		}
		if severity != step.severity {
			t.Errorf("step %v: severity = %q", step, severity)
		}
		response := httptest.NewRecorder()
		s.Node.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		metrics, _ := io.ReadAll(response.Body)
		for _, want := range []string{"\ntidewire_auth_keys_unavailable " + gauge, "\ntidewire_auth_keys_age_seconds "} {
			if !strings.Contains(string(metrics), want) {
				t.Errorf("step %v: the metrics lack %q", step, want)
			}
		}
	}
}
