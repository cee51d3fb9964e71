package cli

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// shown returns the certificate that a server presents, in PEM.
func shown(t *testing.T, url string) string {
	t.Helper()
	// #nosec G402
	conn, err := tls.Dial("tcp", strings.TrimPrefix(url, "https://"), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	der := conn.ConnectionState().PeerCertificates[0].Raw
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestRenewedCertificateIsTaken(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	cert, key := certificate(t)
	s := serve(t, fmt.Sprintf("tls: {cert: %s, key: %s}", cert, key), nil)
	first := read(cert)
	if shown(t, s.url) != first {
		t.Fatal("the server shows another certificate than the first")
	}
	later := time.Now()
	renew := func(path, content string) {
		later = later.Add(time.Minute) // the clock of files is coarse
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, later, later); err != nil {
			t.Fatal(err)
		}
	}
	newCert, newKey := certificate(t)
	renew(cert, read(newCert))
	if shown(t, s.url) != first {
		t.Error("a certificate without its key is shown")
	}
	renew(key, read(newKey))
	if shown(t, s.url) != read(newCert) {
		t.Error("the renewed certificate is not shown")
	}
	if n := strings.Count(s.stderr.String(), `msg="tls: `); n != 2 {
		t.Errorf("%d lines of the log are about changed files, want one refused and one taken: %s", n, s.stderr)
	}
}
