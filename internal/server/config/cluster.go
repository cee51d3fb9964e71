package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/url"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

// url is the address of the engine.
func (c *Config) ClusterURL() string {
	if c.Cluster.Engine == clusterDatabase {
		return string(c.Database)
	}
	return string(c.Cluster.Engine)
}

// clusterDatabase stands for the database that live queries follow.
const clusterDatabase = "database"

func (c *Config) checkCluster() error {
	given := c.Cluster != Defaults().Cluster
	url := c.ClusterURL()
	_, isFile := dburl.File(string(c.Database))
	switch {
	case !given:
		return nil
	case c.Cluster.Engine == "":
		return Errorf("cluster.engine is missing: want %s, postgres://…, redis://… or nats://…", clusterDatabase)
	case isFile:
		return Errorf("cluster and a database in SQLite exclude each other: SQLite is a file of one machine, so the other nodes would not see it. Move the data to PostgreSQL, or remove cluster")
	case url == "":
		return Errorf("cluster.engine is %s, and database is missing", clusterDatabase)
	case !dburl.IsPostgres(url) && !isRedis(url) && !isNATS(url):
		return Errorf("cluster.engine is none of %s, postgres://…, redis://… and nats://…", clusterDatabase)
	case !isOrigin(c.Cluster.Address):
		return Errorf("cluster.address is not a node's URL: want http://host:port or https://host:port")
	}
	all := []Sharing{{URL: url, Prefix: c.Cluster.Prefix, Durable: c.Cluster.Durable}}
	if dburl.IsPostgres(url) {
		all = append(all, Sharing{URL: url, Prefix: c.Cluster.Prefix + DurableSchema, Durable: true})
	}
	for _, s := range all {
		if err := s.Check(); err != nil {
			return Errorf("cluster: %v", err)
		}
	}
	return c.checkShared()
}

// isOrigin reports whether text is empty, or a scheme, a host and a port.
func isOrigin(text string) bool {
	u, err := url.Parse(text)
	return text == "" || err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && text == u.Scheme+"://"+u.Host
}

// checkShared refuses files of this machine for what the nodes share.
func (c *Config) checkShared() error {
	for at, pair := range map[string][2]string{
		"streams.channels": {c.Streams.Channels, Defaults().Streams.Channels},
		"streams.objects":  {c.Streams.Objects, Defaults().Streams.Objects},
	} {
		if pair[0] != pair[1] && strings.HasPrefix(pair[0], "sqlite:") {
			return Errorf("cluster and %s exclude each other: SQLite is a file of one machine, and the nodes keep histories and logs in the cluster engine. Remove %s", at, at)
		}
	}
	return nil
}

// Trusted checks the certificate as the other nodes of a cluster do, which reach this one at an
// address.
func (c *Config) Trusted(address string) error {
	if c.TLS.Cert == "" || address == "" {
		return nil
	}
	pair, err := tls.LoadX509KeyPair(c.TLS.Cert, c.TLS.Key)
	if err != nil {
		return err
	}
	at, err := url.Parse(address)
	if err != nil {
		return err
	}
	between := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			between.AddCert(cert)
		}
	}
	_, err = pair.Leaf.Verify(x509.VerifyOptions{DNSName: at.Hostname(), Intermediates: between})
	return err
}

// DurableSchema follows the prefix of a cluster in the name of the schema that survives a crash.
const DurableSchema = "_durable"

// ClusterAddress is where other nodes reach this one: as the configuration says, or at the address
// from which it reaches the engine.
func (c *Config) ClusterAddress() string {
	if c.Cluster.Address != "" {
		return c.Cluster.Address
	}
	host, port, err := net.SplitHostPort(c.Addr)
	if err != nil || port == "0" {
		return ""
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		// This sends nothing: it only chooses the way.
		conn, err := net.Dial("udp", c.engineHost())
		if err != nil {
			return ""
		}
		defer func() { _ = conn.Close() }()
		host = conn.LocalAddr().(*net.UDPAddr).IP.String()
	}
	scheme := "http"
	if c.TLS.Cert != "" {
		scheme = "https"
	}
	return scheme + "://" + net.JoinHostPort(host, port)
}

// engineHost is the host and port of what the nodes share, or empty if that is a file.
func (c *Config) engineHost() string {
	if at := c.ClusterURL(); isRedis(at) || isNATS(at) {
		port := "6379"
		if isNATS(at) {
			at, _, _ = strings.Cut(at, ",")
			port = "4222"
		}
		if u, err := url.Parse(at); err == nil && u.Hostname() != "" {
			return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
		}
		return ""
	}
	return hostOf(c.ClusterURL())
}
