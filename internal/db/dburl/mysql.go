package dburl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"
)

var mysqlScheme = regexp.MustCompile(`^(?i:(jdbc:)?(mysql|mysql2|mysqlgis|mariadb|trilogy|pdo-mysql)(\+\w+)?)://`)

// IsMySQL reports whether text is the URL of a MySQL or MariaDB database.
func IsMySQL(text string) bool { return mysqlScheme.MatchString(text) }

// TLSMode is a value of the mysql client's --ssl-mode. A later one is stricter.
type TLSMode uint8

// The modes. The zero value means that a URL names none.
const (
	TLSDisabled TLSMode = iota + 1
	TLSPreferred
	TLSRequired
	TLSVerifyCA
	TLSVerifyIdentity
)

// MySQL is what a URL says about a MySQL database.
type MySQL struct {
	User, Password, Database string
	// Network is "tcp" or "unix".
	Network, Address string
	TLS              TLSMode
	// These are paths of PEM files, or empty.
	CA, Certificate, Key string
}

// ParseMySQL reads a URL with the options of Prisma, Rails, Django, SQLAlchemy, JDBC, mysql2 or
// go-sql-driver. It ignores those of their pools. Its errors never contain the password.
func ParseMySQL(text string) (MySQL, error) {
	scheme := mysqlScheme.FindString(text)
	u, err := url.Parse("mysql://" + text[len(scheme):])
	if scheme == "" || err != nil || u.Fragment != "" {
		return MySQL{}, errors.New("want mysql://user:password@host:port/database, with special characters percent-encoded")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return MySQL{}, errors.New("the options of the URL are malformed: percent-encode special characters")
	}
	options := map[string]string{}
	for name := range query {
		options[foldOption(name)] = query.Get(name)
	}
	password, _ := u.User.Password()
	m := MySQL{
		User:     cmp.Or(u.User.Username(), options["user"]),
		Password: cmp.Or(password, options["password"]),
		Database: strings.TrimPrefix(u.Path, "/"),
		Network:  "tcp",
		Address:  net.JoinHostPort(cmp.Or(u.Hostname(), "localhost"), cmp.Or(u.Port(), "3306")),
	}
	if m.Database == "" {
		return MySQL{}, errors.New("the URL names no database: want mysql://user:password@host:port/database")
	}
	if socket := cmp.Or(options["socket"], options["unixsocket"], options["socketpath"]); socket != "" {
		m.Network = "unix"
		m.Address = strings.Trim(socket, "()")
	}
	err = m.readTLS(options)
	return m, err
}

// foldOption makes ssl-mode, ssl_mode and sslMode one name. It also serves for their values.
func foldOption(text string) string {
	return strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(text))
}

var (
	tlsModes = map[string]TLSMode{
		"disabled": TLSDisabled, "disable": TLSDisabled, "false": TLSDisabled, "0": TLSDisabled,
		"preferred": TLSPreferred, "prefer": TLSPreferred,
		"required": TLSRequired, "require": TLSRequired, "skipverify": TLSRequired, "trust": TLSRequired,
		"verifyca":       TLSVerifyCA,
		"verifyidentity": TLSVerifyIdentity, "verifyfull": TLSVerifyIdentity, "true": TLSVerifyIdentity, "1": TLSVerifyIdentity,
	}
	// tlsOptions has the mode that each value of an option asks for.
	tlsOptions = map[string]map[string]TLSMode{
		"sslmode": tlsModes, "ssl": tlsModes, "tls": tlsModes,
		"sslaccept":               {"strict": TLSVerifyIdentity, "acceptinvalidcerts": TLSRequired},
		"usessl":                  tlsSwitch(TLSRequired, TLSDisabled),
		"requiressl":              tlsSwitch(TLSRequired, 0),
		"ssldisabled":             tlsSwitch(TLSDisabled, 0),
		"sslverify":               tlsSwitch(TLSVerifyIdentity, 0),
		"sslverifycert":           tlsSwitch(TLSVerifyCA, 0),
		"sslverifyidentity":       tlsSwitch(TLSVerifyIdentity, 0),
		"sslcheckhostname":        tlsSwitch(TLSVerifyIdentity, 0),
		"verifyservercertificate": tlsSwitch(TLSVerifyCA, 0),
	}
)

func tlsSwitch(on, off TLSMode) map[string]TLSMode {
	return map[string]TLSMode{"true": on, "1": on, "false": off, "0": off}
}

// readTLS takes the strictest mode that any option asks for. It rejects an option of TLS that it
// does not know, because ignoring that could weaken the connection.
func (m *MySQL) readTLS(options map[string]string) error {
	for name, value := range options {
		modes, setsMode := tlsOptions[name]
		switch {
		case name == "sslca":
			m.CA = value
		case name == "sslcert":
			m.Certificate = value
		case name == "sslkey":
			m.Key = value
		case name == "ssl" && strings.HasPrefix(value, "{"):
			mode, err := nodeTLSMode(value)
			if err != nil {
				return err
			}
			m.TLS = max(m.TLS, mode)
		case setsMode:
			mode, known := modes[foldOption(value)]
			if !known {
				return fmt.Errorf("the option %s has the unknown value %q: use ssl-mode=DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY", name, value)
			}
			m.TLS = max(m.TLS, mode)
		case strings.HasPrefix(name, "ssl"):
			return fmt.Errorf("the option %s is not supported: use ssl-mode, and PEM files in ssl-ca, ssl-cert and ssl-key", name)
		}
	}
	if m.Key == "" && m.CA == "" { // Prisma's sslcert is the certificate of the authority.
		m.CA = m.Certificate
		m.Certificate = ""
	}
	if (m.Key == "") != (m.Certificate == "") {
		return errors.New("a client certificate needs both ssl-cert and ssl-key")
	}
	switch {
	case m.TLS != 0:
	case m.CA != "":
		m.TLS = TLSVerifyCA
	case m.Key != "":
		m.TLS = TLSRequired
	case m.Network == "unix":
		m.TLS = TLSDisabled
	default:
		m.TLS = TLSPreferred
	}
	return nil
}

// nodeTLSMode reads the JSON object that mysql2 takes in the option ssl.
func nodeTLSMode(object string) (TLSMode, error) {
	options := struct{ RejectUnauthorized bool }{RejectUnauthorized: true}
	decoder := json.NewDecoder(strings.NewReader(object))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&options); err != nil {
		return 0, errors.New("the option ssl may only have rejectUnauthorized: use ssl-mode and ssl-ca")
	}
	if options.RejectUnauthorized {
		return TLSVerifyIdentity, nil
	}
	return TLSRequired, nil
}
