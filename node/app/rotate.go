package app

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

// Rotator returns a function that replaces the secrets with which questions are signed, also those
// about sessions that are already open. Its errors are those of [New], and it ignores the other
// options. Call Rotator once, before the first question.
func (z *Authorizer) Rotator() (rotate func(Options) error) {
	client := &z.others.caller.client
	signer := &rotatingSigner{next: client.Transport}
	client.Transport = signer
	return func(o Options) error {
		rotated, err := New(o)
		if err != nil {
			return err
		}
		signer.secrets.Store(&rotated.secrets)
		return nil
	}
}

// rotatingSigner signs requests again once the secrets have been replaced.
type rotatingSigner struct {
	next    http.RoundTripper
	secrets atomic.Pointer[[][]byte] // nil before the first rotation
}

func (s *rotatingSigner) RoundTrip(r *http.Request) (*http.Response, error) {
	secrets := s.secrets.Load()
	if secrets == nil {
		return s.next.RoundTrip(r)
	}
	reader, err := r.GetBody()
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(reader)
	if err != nil {
		return nil, err
	}
	var signatures []string
	for _, secret := range *secrets {
		signatures = append(signatures, "v1,"+sign(secret, r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Timestamp"), body))
	}
	r = r.Clone(r.Context())
	r.Header.Set("Webhook-Signature", strings.Join(signatures, " "))
	return s.next.RoundTrip(r)
}

// CloseIdleConnections is called by [http.Client.CloseIdleConnections].
func (s *rotatingSigner) CloseIdleConnections() {
	(&http.Client{Transport: s.next}).CloseIdleConnections()
}
