package checks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// streams checks the files of the stores. It does not open them: a server may use them, or want to
// at this moment, perhaps as another user.
func (x *examination) streams(context.Context) {
	if x.cfg.Cluster.Engine != "" {
		return
	}
	for _, s := range []struct {
		key, at string
		needed  bool
	}{{"streams.channels", x.cfg.Streams.Channels, true}, {"streams.objects", x.cfg.Streams.Objects, x.cfg.KeepsObjectLogs()}} {
		path, file := strings.CutPrefix(s.at, "sqlite:")
		if !file {
			x.passed("%s: in memory", s.key)
			continue
		}
		switch err := sqlite.CheckStream(path); {
		case err == nil:
			x.passed("%s: %s", s.key, path)
		case errors.Is(err, fs.ErrPermission):
			code := "STORE_UNCHECKED"
			if s.needed {
				code = CodeIncomplete
			}
			x.mayNot(code, s.key, err)
		case errors.Is(err, sqlite.ErrDisk) && s.needed:
			x.fail("STORE_UNUSABLE", s.key,
				fmt.Sprintf("%s: %v", s.key, err),
				"make room on the disk, or name a file on another one")
		case s.needed:
			x.fail("STORE_UNUSABLE", s.key,
				fmt.Sprintf("%s: %v", s.key, err),
				"correct "+s.key+", or the permissions of the file and its folder")
		default:
			x.warn("STORE_UNUSABLE", s.key,
				fmt.Sprintf("%s: %v; requests about objects would be rejected", s.key, err),
				"correct "+s.key+" before you declare objects or durable streams")
		}
	}
}

// cluster checks what the nodes of a cluster share.
func (x *examination) cluster(ctx context.Context) {
	if x.cfg.Cluster.Engine == "" {
		return
	}
	s, err := server.OpenShared(x.cfg, quiet)
	if err != nil {
		x.fail("ENGINE_UNFIT", "cluster.engine",
			err.Error(),
			"correct cluster.engine")
		return
	}
	defer func() { _ = s.Close() }()
	for _, store := range s.Shared {
		found, err := store.Examine(ctx)
		if err != nil {
			x.fail("ENGINE_UNREACHABLE", "cluster.engine",
				fmt.Sprintf("cluster.engine: %v", err),
				fixAway(err, "cluster.engine"))
			return
		}
		for _, f := range found {
			x.found(ofStore(f))
		}
		if len(found) == 0 {
			x.passed("cluster: engine is usable: %s", store)
		}
	}
	x.engineConnections(ctx, x.cfg, quiet)
	address := s.Cluster.Address
	untrusted := x.cfg.Trusted(address)
	if untrusted != nil {
		x.warn("CLUSTER_ADDRESS", "cluster.address",
			fmt.Sprintf("cluster: the other nodes do not trust %s: %v", address, untrusted),
			"set cluster.address to a name of the certificate; for a CA of your own set SSL_CERT_FILE on the nodes")
	}
	if server.Local(address) {
		x.warn("CLUSTER_ADDRESS", "cluster.address",
			fmt.Sprintf("cluster: the other nodes reach this one at %s, which only works on this machine", address),
			"set cluster.address if there are other machines")
	} else if address != "" {
		x.passed("cluster: the other nodes reach this one at %s", address)
	}
	if x.cfg.HTTPFallback && (untrusted != nil || address == "" || server.Local(address)) {
		x.detail("while nodes cannot reach each other, clients without WebSocket need sticky sessions")
	}
}

// fixAway says what to do about a server that cannot be reached. key is the setting that names it.
func fixAway(err error, key string) string {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && refused.Code == "53300" {
		return "close unused connections, or raise max_connections and restart the server"
	}
	return "start the server, or correct " + key
}

// mayNot reports a file that the user of doctor may not open. The user of the server perhaps may.
func (x *examination) mayNot(code, key string, err error) {
	x.unknown(code, key,
		fmt.Sprintf("%s: cannot check: %v", key, err),
		"run doctor as the user of the server; if it is that user, correct the permissions of the file and its folder")
}

func (x *examination) openFiles(context.Context) {
	want := x.cfg.Limits.Connections + x.cfg.HTTPConnections
	have := x.probing.RaiseFileLimit(quiet, want)
	served := x.cfg
	served.ShareFiles(have)
	lowersSockets := x.probing.Given("limits.connections") && served.Limits.Connections < x.cfg.Limits.Connections
	lowersHTTP := x.probing.Given("http_connections") && served.HTTPConnections < x.cfg.HTTPConnections
	if !lowersSockets && !lowersHTTP { // A server adapts its defaults to the system.
		x.passed("open files: enough for %d connections", have)
		return
	}
	x.warn("OPEN_FILES_LOW", "limits.connections",
		fmt.Sprintf("limits.connections and http_connections are %d together, and the limit of open files allows %d", want, have),
		"raise the hard limit (ulimit -Hn, LimitNOFILE)")
}
