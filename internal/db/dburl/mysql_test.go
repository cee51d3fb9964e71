package dburl_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

func TestParseMySQLAddress(t *testing.T) {
	t.Parallel()
	usual := dburl.MySQL{User: "app", Password: "p@ss", Database: "shop", Network: "tcp", Address: "db:3306", TLS: dburl.TLSPreferred}
	socket := dburl.MySQL{User: "app", Database: "shop", Network: "unix", Address: "/run/mysqld.sock", TLS: dburl.TLSDisabled}
	for text, want := range map[string]dburl.MySQL{
		"mysql://app:p%40ss@db/shop?connection_limit=5":               usual,
		"mysql2://app:p@ss@db:3306/shop?pool=5&encoding=utf8mb4":      usual,
		"mysql+pymysql://app:p%40ss@db/shop?charset=utf8mb4":          usual,
		"jdbc:mariadb://db/shop?user=app&password=p%40ss":             usual,
		"mysql://app@localhost/shop?socket=(/run/mysqld.sock)":        socket,
		"mysql+mysqldb://app@/shop?unix_socket=%2Frun%2Fmysqld.sock&": socket,
	} {
		if got, err := dburl.ParseMySQL(text); got != want || err != nil {
			t.Errorf("ParseMySQL(%s) = %+v, %v", text, got, err)
		}
	}
}

func TestParseMySQLNeverWeakensTLS(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]dburl.MySQL{
		"ssl-mode=DISABLED":                              {TLS: dburl.TLSDisabled},
		"useSSL=false":                                   {TLS: dburl.TLSDisabled},
		"ssl-mode=REQUIRED":                              {TLS: dburl.TLSRequired},
		"sslaccept=accept_invalid_certs":                 {TLS: dburl.TLSRequired},
		`ssl={"rejectUnauthorized":false}`:               {TLS: dburl.TLSRequired},
		`ssl={}`:                                         {TLS: dburl.TLSVerifyIdentity},
		"tls=true":                                       {TLS: dburl.TLSVerifyIdentity},
		"useSSL=true&verifyServerCertificate=true":       {TLS: dburl.TLSVerifyCA},
		"sslMode=DISABLED&sslaccept=strict":              {TLS: dburl.TLSVerifyIdentity},
		"sslaccept=strict&sslcert=ca.pem":                {TLS: dburl.TLSVerifyIdentity, CA: "ca.pem"},
		"ssl_ca=ca.pem":                                  {TLS: dburl.TLSVerifyCA, CA: "ca.pem"},
		"ssl_mode=verify_ca&sslca=a&sslcert=b&sslkey=c":  {TLS: dburl.TLSVerifyCA, CA: "a", Certificate: "b", Key: "c"},
		"ssl-cert=b&ssl-key=c&ssl_verify_identity=False": {TLS: dburl.TLSRequired, Certificate: "b", Key: "c"},
	} {
		got, err := dburl.ParseMySQL("mysql://db/shop?" + options)
		if got := (dburl.MySQL{TLS: got.TLS, CA: got.CA, Certificate: got.Certificate, Key: got.Key}); got != want || err != nil {
			t.Errorf("%s: got %+v, %v, want %+v", options, got, err, want)
		}
	}
}

func TestParseMySQLErrors(t *testing.T) {
	t.Parallel()
	for rest, want := range map[string]string{
		"@db":                        "names no database",
		"#x@db/shop":                 "percent-encoded",
		"/x@db/shop":                 "percent-encoded",
		"@db/shop?ssl-mode=VERIFIED": "unknown value",
		"@db/shop?sslidentity=a.p12": "sslidentity is not supported",
		`@db/shop?ssl={"ca":"a"}`:    "only have rejectUnauthorized",
		"@db/shop?ssl-key=a":         "needs both",
	} {
		_, err := dburl.ParseMySQL("mysql://app:secret" + rest)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q without the password", rest, err, want)
		}
	}
}

func FuzzParseMySQL(f *testing.F) {
	f.Add("mysql://app:secret@db:3306/shop?ssl={}&sslcert=a")
	f.Fuzz(func(t *testing.T, text string) {
		if m, err := dburl.ParseMySQL(text); err == nil && (m.Database == "" || m.TLS == 0 || !dburl.IsMySQL(text)) {
			t.Errorf("ParseMySQL(%q) = %+v", text, m)
		}
	})
}
