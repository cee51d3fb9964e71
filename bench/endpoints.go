package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	endpointTenants  = 1000
	screensPerTenant = 2
	busyViewers      = 1000
	busyWriteRate    = 5
	pollInterval     = 5 * time.Second
)

var endpointParts = flag.String("endpoints", "polling,live,busy,tickets", "parts of the scenario endpoints")

// kanbanViewer is a member of a tenant who has its board open.
type kanbanViewer struct{ tenant, user int }

// viewersOf returns the same number of viewers for each of the first tenants.
func viewersOf(tenants, perTenant int) (viewers []kanbanViewer) {
	for n := range tenants * perTenant {
		tenant := n % tenants
		viewers = append(viewers, kanbanViewer{tenant, tenant*peoplePerTenant + n/tenants%peoplePerTenant})
	}
	return viewers
}

// endpointTrial is a trial whose screens read their boards from endpoints/backend.js.
type endpointTrial struct {
	*trial
	backend *syncServer
	writer  *kanbanWriter
}

// prepareEndpoints builds the backend's adapter, and starts its database.
func prepareEndpoints(ctx context.Context) (*postgresStore, error) {
	if err := buildEndpoints(ctx); err != nil {
		return nil, err
	}
	return startPostgresStoreWith(ctx, kanbanSchema(endpointTenants))
}

// liveEndpoints compares live endpoints with polling, and then measures what a ticket costs.
func liveEndpoints(ctx context.Context, _ []target) error {
	db, err := prepareEndpoints(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	spread := workload{"2,000 screens", viewersOf(endpointTenants, screensPerTenant), endpointTenants, *writeRate}
	busy := workload{"a busy page", viewersOf(1, busyViewers), 1, busyWriteRate}
	printHeading("Live endpoints beside polling", refetchColumns)
	for _, part := range []struct {
		name string
		run  func(*endpointTrial) error
	}{
		{"polling", func(e *endpointTrial) error { return e.measureScreens(ctx, spread, pollInterval) }},
		{"live", func(e *endpointTrial) error { return e.measureScreens(ctx, spread, 0) }},
		{"busy", func(e *endpointTrial) error { return e.measureScreens(ctx, busy, pollInterval) }},
		{"busy", func(e *endpointTrial) error { return e.measureScreens(ctx, busy, 0) }},
		{"tickets", func(e *endpointTrial) error { return e.measureTickets(ctx, spread.viewers) }},
	} {
		if !slices.Contains(strings.Split(*endpointParts, ","), part.name) {
			continue
		}
		if err := withBackend(ctx, db, part.run); err != nil {
			return err
		}
	}
	return nil
}

// withBackend calls run with each server and a backend, on a fresh copy of the database.
func withBackend(ctx context.Context, db *postgresStore, run func(*endpointTrial) error) error {
	return eachTrial(ctx, db, indexedKanban(), func(t *trial) error {
		if err := t.server.awaitFollowed(ctx, kanbanTables...); err != nil {
			return err
		}
		backend, err := t.startScript(ctx, "backend.js", "/ready", record{"database": db.url})
		if err != nil {
			return err
		}
		defer backend.stop()
		return run(&endpointTrial{t, backend, newKanbanWriter()})
	})
}

func (e *endpointTrial) urlOf(v kanbanViewer) string {
	return fmt.Sprintf("http://%s/board?workspace=w%d&user=%d", e.backend.addr, v.tenant, v.user)
}

// buildEndpoints installs what the scripts import, and bundles the package tidewire.
func buildEndpoints(ctx context.Context) error {
	install := exec.CommandContext(ctx, "make", "-C", "..",
		"js/node_modules/.installed", "bench/endpoints/node_modules/.installed")
	if err := runQuietly(install); err != nil {
		return err
	}
	return runQuietly(exec.CommandContext(ctx, "npm", "--prefix", "../js", "run", "build:bundle"))
}

// checkout returns the folder with the packages that belong to the trial's binary. For the binary
// of -baseline, that is the checkout of -before, whose npm package has been built.
func (t *trial) checkout() string {
	if t.name == "baseline" && *other != "" {
		return *other
	}
	return ".."
}

// startScript runs a script of the folder endpoints, and waits until it serves a path.
func (t *trial) startScript(ctx context.Context, name, path string, settings record) (*syncServer, error) {
	dist, err := filepath.Abs(filepath.Join(t.checkout(), "js", "dist"))
	if err != nil {
		return nil, err
	}
	settings["dist"] = dist
	settings["tidewire"] = t.server.addr
	addr, err := freeAddr()
	if err != nil {
		return nil, err
	}
	settings["port"] = netip.MustParseAddrPort(addr).Port()
	input, err := json.Marshal(settings)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "node", "endpoints/"+name)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s := &syncServer{addr: addr, pid: cmd.Process.Pid, stop: (&server{cmd: cmd}).stop}
	return s, s.await(ctx, path)
}

// awaitTickets waits until the server has had so many waiting tickets, and has sent no signal, for
// two seconds.
func (s *syncServer) awaitTickets(ctx context.Context, count int) error {
	metric := func(name string) float64 { return s.metric("tidewire_endpoint_" + name) }
	return until(ctx, fmt.Sprint(count, " waiting tickets"), patience, func() bool {
		signals := metric("signals_total")
		time.Sleep(2 * time.Second)
		return metric("signals_total") == signals && metric("subscriptions") == float64(count)
	})
}
