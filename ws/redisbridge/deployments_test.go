package redisbridge_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/rueidis"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/bridgetest"
	"github.com/tidewire/tidewire/ws/redisbridge"
)

var insecure = &tls.Config{InsecureSkipVerify: true}

// do sends a command to Redis and returns the answer.
func do(t *testing.T, client rueidis.Client, words ...string) string {
	t.Helper()
	answer, err := client.Do(t.Context(), client.B().Arbitrary(words...).Build()).ToAny()
	if err != nil {
		t.Fatalf("%s: %v", strings.Join(words, " "), err)
	}
	text, _ := answer.(string)
	return text
}

// exchange fails unless messages of each bridge reach the other.
func exchange(t *testing.T, a, b *bridgetest.Server) {
	t.Helper()
	must(t, a.PublishBroadcast(bridgetest.Event("from a")))
	a.Expect(t, "from a")
	b.Expect(t, "from a")
	must(t, b.PublishToChannel("room", bridgetest.Event("from b")))
	a.Expect(t, "from b")
	b.Expect(t, "from b")
}

// Shows H19.
func TestRedisMayAskForAUserAndTLS(t *testing.T) {
	t.Parallel()
	// httptest has a certificate and its key.
	web := httptest.NewTLSServer(nil)
	defer web.Close()
	cert := web.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	must(t, err)
	file := filepath.Join(t.TempDir(), "server.pem")
	must(t, os.WriteFile(file, append(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...,
	), 0o600))
	port := testenv.FreePort(t)
	redis := testenv.Redis(t, "--tls-port", port, "--tls-cert-file", file, "--tls-key-file", file, "--tls-ca-cert-file", file, "--tls-auth-clients", "no",
		"--requirepass", "secret", "--user", "app", "on", ">word", "resetchannels", "&app:broadcast", "&app:channel:*", "+@connection", "+@pubsub")

	roots := x509.NewCertPool()
	roots.AddCert(web.Certificate())
	a := serve(t, redisbridge.RedisConfig{
		Addr: "127.0.0.1:" + port, Username: "app", Password: "word", DB: 3, Prefix: "app", TLSConfig: &tls.Config{RootCAs: roots},
	})
	b := serve(t, redisbridge.RedisConfig{Addr: redis.Addr, Password: "secret", Prefix: "app"})
	exchange(t, a, b)
}

func TestRedisMayBeOld(t *testing.T) {
	t.Parallel()
	cfg := redisbridge.RedisConfig{Addr: testenv.Redis(t, "--rename-command", "HELLO", "").Addr} // as before version 6
	exchange(t, serve(t, cfg), serve(t, cfg))
}

// Shows H19.
func TestRedisMayBeACluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	nodes := testenv.RedisCluster(t, func(s *testenv.Service, words ...string) string { return do(t, connect(t, s), words...) })
	a := serve(t, redisbridge.RedisConfig{Addr: nodes[0].Addr})
	b := serve(t, redisbridge.RedisConfig{Addr: nodes[1].Addr + "," + nodes[0].Addr})
	exchange(t, a, b)
	nodes[1].Kill()
	testenv.Eventually(t, "the loss is noticed", func() bool { return b.Stats().Losses == 1 })
	testenv.Eventually(t, "the other node is used", func() bool { return b.Stats().Up })
	exchange(t, a, b)
}

// Shows H19.
func TestSentinelsNameTheMaster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	master := testenv.Redis(t, "--repl-diskless-sync-delay", "0")
	_, port, _ := strings.Cut(master.Addr, ":")
	replica := testenv.Redis(t, "--replicaof", "127.0.0.1", port)
	promoted := connect(t, replica)
	testenv.Eventually(t, "the replica follows", func() bool {
		return strings.Contains(do(t, promoted, "INFO", "replication"), "master_link_status:up")
	})
	sentinel := testenv.SentinelOf(t, master)
	cfg := redisbridge.RedisConfig{Addr: "127.0.0.1:1," + sentinel.Addr, SentinelMaster: "main"}
	a, b := serve(t, cfg), serve(t, cfg)
	exchange(t, a, b)

	watcher := connect(t, sentinel)
	testenv.Eventually(t, "the Sentinel knows the replica", func() bool {
		info, err := watcher.Do(t.Context(), watcher.B().Info().Section("sentinel").Build()).ToString()
		return err == nil && strings.Contains(info, "slaves=1")
	})
	master.Kill()
	testenv.Eventually(t, "the replica is the master", func() bool {
		info, err := promoted.Do(t.Context(), promoted.B().Info().Section("replication").Build()).ToString()
		return err == nil && strings.Contains(info, "role:master")
	})
	testenv.Eventually(t, "both bridges are there", func() bool { return a.Stats().Up && b.Stats().Up })
	exchange(t, a, b)
}
