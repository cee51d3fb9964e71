package mysql

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

// tlsConfig returns the configuration for a mode other than [dburl.TLSDisabled].
func tlsConfig(address dburl.MySQL) (*tls.Config, error) {
	config := &tls.Config{ServerName: "localhost", InsecureSkipVerify: address.TLS != dburl.TLSVerifyIdentity}
	if host, _, err := net.SplitHostPort(address.Address); err == nil {
		config.ServerName = host
	}
	if address.CA != "" {
		pem, err := os.ReadFile(address.CA)
		if err != nil {
			return nil, fmt.Errorf("the certificate authority: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the certificate authority: %s has no PEM certificate", address.CA)
		}
	}
	if address.Key != "" {
		pair, err := tls.LoadX509KeyPair(address.Certificate, address.Key)
		if err != nil {
			return nil, fmt.Errorf("the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if address.TLS == dburl.TLSVerifyCA {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			return verifyChain(state.PeerCertificates, config.RootCAs)
		}
	}
	return config, nil
}

// verifyChain checks that an authority has signed the server's certificate, for whatever name.
func verifyChain(chain []*x509.Certificate, authorities *x509.CertPool) error {
	options := x509.VerifyOptions{Roots: authorities, Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
