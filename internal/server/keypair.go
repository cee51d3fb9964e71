package server

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/server/config"
)

// keyPair is the server's TLS certificate. Each handshake looks at the times of its files and
// reads them again if they have changed. So a renewed certificate needs no restart.
type keyPair struct {
	log  *slog.Logger
	last atomic.Pointer[keyPairState]
}

// keyPairState is a pair, its files, and the state in which they were.
type keyPairState struct {
	files config.TLS
	state string
	pair  *tls.Certificate
}

// open reads the pair from files. With an error the last pair still serves, if there is one.
func (c *keyPair) open(files config.TLS) error {
	next, err := readKeyPair(files)
	if err == nil {
		c.last.Store(next)
	}
	return err
}

func readKeyPair(files config.TLS) (*keyPairState, error) {
	state := stateOf(files)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		return nil, config.Errorf("tls: %v", err)
	}
	return &keyPairState{files, state, &pair}, nil
}

// get is a tls.Config.GetCertificate. While the files do not fit each other, because only one is
// written yet, the last pair serves.
func (c *keyPair) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	last := c.last.Load()
	state := stateOf(last.files)
	if state == last.state {
		return last.pair, nil
	}
	next := &keyPairState{last.files, state, last.pair}
	pair, err := tls.LoadX509KeyPair(last.files.Cert, last.files.Key)
	if err == nil {
		next.pair = &pair
	}
	if !c.last.CompareAndSwap(last, next) { // another handshake has read them
		return c.last.Load().pair, nil
	}
	if err != nil {
		c.log.Warn("tls: invalid certificate or key; keeping the previous pair", "error", err)
	} else {
		c.log.Info("tls: certificate reloaded", "file", last.files.Cert)
	}
	return next.pair, nil
}

// stateOf changes when one of the files does. It is taken before they are read.
func stateOf(files config.TLS) string {
	var state string
	for _, name := range []string{files.Cert, files.Key} {
		if info, err := os.Stat(name); err == nil {
			state += fmt.Sprint(info.ModTime().UnixNano(), info.Size(), " ")
		}
	}
	return state
}
