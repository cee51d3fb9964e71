package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"time"
)

// syncServer is a running server of live queries: Tidewire or Zero.
type syncServer struct {
	protocol
	addr     string
	pid      int
	profiler string // the address of net/http/pprof, if the server has it
	stop     func()
	// terminate sends SIGTERM and waits for the end. Only Tidewire has it.
	terminate func() error
	// startAgain starts a successor at the address of an ended server. Only Tidewire has it.
	startAgain func() (*syncServer, error)
}

// protocol is what a client must know about a server.
type protocol interface {
	// connect returns where a client connects, and what it sends then. The last frame subscribes.
	connect(addr string, s subscription) (url string, subprotocols, say []string)
	// heartbeat returns the frame that keeps a connection open.
	heartbeat() string
	// completes reports whether a frame brings a whole result.
	completes(frame []byte) bool
	// result replays all frames that a client has received, and returns its rows.
	result(s subscription, frames [][]byte) ([]record, error)
	// newScreen returns the state of a user's connection with several subscriptions.
	newScreen(app application, user int) screenProtocol
}

// await waits for status 200, or else stops the server.
func (s *syncServer) await(ctx context.Context, path string) error {
	exited := false
	err := until(ctx, s.addr+path, 5*time.Minute, func() bool {
		time.Sleep(20 * time.Millisecond)
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.pid))
		exited = bytes.Contains(stat, []byte(") Z "))
		return exited || answersOK(s.addr+path)
	})
	if exited {
		err = fmt.Errorf("%s: the server has exited", s.addr)
	}
	if err != nil {
		s.stop()
	}
	return err
}

// freeAddr returns a loopback address that nothing listens on.
func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}
