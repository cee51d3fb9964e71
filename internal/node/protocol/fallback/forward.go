package fallback

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/tidewire/tidewire/wire"
)

// forwardedHeader marks a request that must not be forwarded again. It needs no signature, since
// it grants nothing: the id is the credential on every node.
const forwardedHeader = "Tidewire-Forwarded"

// idOf returns the id of a connection of this node. A node's name may have any characters.
func (s *Server) idOf(secret string) string {
	if s.Cluster == nil {
		return secret
	}
	return secret + "." + base64.RawURLEncoding.EncodeToString([]byte(s.Cluster.Name()))
}

// parseID splits an id. The name is empty if the id has none that can be read.
func parseID(id string) (node, secret string) {
	secret, encoded, _ := strings.Cut(id, ".")
	name, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return "", secret
	}
	return string(name), secret
}

// addressOf looks another node up in the list of members. The id never supplies an address.
func (s *Server) addressOf(node string) (address string, isMember bool) {
	if s.Cluster == nil || node == s.Cluster.Name() {
		return "", false
	}
	for _, member := range s.Cluster.Nodes() {
		if member.Name == node {
			return member.Address, true
		}
	}
	return "", false
}

// forward passes a request to the node that has its connection, and the response back.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, node string, bodyBytes int64) error {
	address, isMember := s.addressOf(node)
	if !isMember || r.Header.Get(forwardedHeader) != "" {
		return wire.Errorf(wire.CodeConnectionUnknown, "no open connection has this id")
	}
	if address == "" {
		return s.unreachable(node, errors.New("it has no cluster.address"))
	}
	// The other node rejects a body that is longer than the bound.
	body, err := io.ReadAll(io.LimitReader(r.Body, bodyBytes+1))
	if err != nil {
		return wire.Errorf(wire.CodeBodyInvalid, "the body could not be read: %v", err)
	}
	// This limit only ends the wait for a node that is frozen.
	ctx, cancel := context.WithTimeout(r.Context(), s.responseTime()+s.config.PongTimeout)
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address+r.URL.Path, bytes.NewReader(body))
	if err != nil {
		return s.unreachable(node, err)
	}
	request.Header.Set(idHeader, r.Header.Get(idHeader))
	request.Header.Set(forwardedHeader, "connection")

	out := newResponse(w, r, s.responseTime(), s.acceptor.WriteTimeout)
	answer, err := s.Cluster.Transport().RoundTrip(request)
	if failure, ok := errors.AsType[*net.OpError](err); ok && failure.Op == "dial" && ctx.Err() == nil {
		return s.unreachable(node, err)
	}
	if err != nil { // The client repeats the request, which is safe.
		return &wire.Error{Code: wire.CodeTimeout, Message: "the connection's node did not respond", Retry: wire.RetryLater, Err: err}
	}
	defer func() { _ = answer.Body.Close() }()
	copyResponse(out, answer)
	return nil
}

func copyResponse(out *response, answer *http.Response) {
	for _, name := range []string{"Content-Type", "Content-Length"} {
		if value := answer.Header.Get(name); value != "" {
			out.w.Header().Set(name, value)
		}
	}
	out.w.WriteHeader(answer.StatusCode)
	buffer := make([]byte, 4<<10) // It is held while a stream is idle.
	for out.err == nil {
		n, err := answer.Body.Read(buffer)
		out.send(buffer[:n])
		if err != nil { // If the response was cut, the client asks for the rest.
			return
		}
	}
}

// unreachable tells the client to connect again, and the operator what to do if it recurs.
func (s *Server) unreachable(node string, cause error) error {
	s.warnings.Warn("cannot forward a request of the HTTP fallback; if the other node is running, check its cluster.address or use sticky sessions",
		node+": "+cause.Error())
	return wire.Errorf(wire.CodeConnectionUnknown, "the connection's node cannot be reached")
}
