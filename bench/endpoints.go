package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"time"
)

// The tracker of the scenario endpoints has a project for each tenant.
const (
	watchedTenants   = 1000
	unwatchedTenants = 100 // They have no screens.
	allTenants       = watchedTenants + unwatchedTenants
	screensPerTenant = 2
	pollInterval     = 5 * time.Second
)

// endpointTrial is a trial whose screens read their boards from endpoints/backend.js.
type endpointTrial struct {
	*trial
	backend string // its address
	boards  []subscription
	writer  *boardWriter
}

// liveEndpoints compares live endpoints with polling, and then measures what a ticket costs.
func liveEndpoints(ctx context.Context, _ []target) error {
	if err := buildEndpoints(ctx); err != nil {
		return err
	}
	db, err := startPostgresStoreWith(ctx, postgresBoardSchema(allTenants))
	if err != nil {
		return err
	}
	defer db.stop()
	const title = "Live endpoints: %d screens of %d tenants, %g writes a second"
	printHeading(fmt.Sprintf(title, watchedTenants*screensPerTenant, watchedTenants, *writeRate),
		refetchColumns)
	err = withBackend(ctx, db, nil, func(e *endpointTrial) error {
		return e.measureSignals(ctx, "live, unindexed")
	})
	if err != nil {
		return err
	}
	return withBackend(ctx, db, personIndexes, func(e *endpointTrial) error {
		if err := e.measurePolling(ctx); err != nil {
			return err
		}
		if err := e.measureSignals(ctx, "live"); err != nil {
			return err
		}
		fmt.Println()
		return e.measureTickets(ctx)
	})
}

// personIndexes let the server find a person's issues. Without them it follows the whole table.
var personIndexes = []statement{
	sqlOf("CREATE INDEX ON issue (assignee_id)"),
	sqlOf("CREATE INDEX ON issue (creator_id)"),
}

// withBackend calls run with a server and a backend, on a fresh copy of the database.
func withBackend(
	ctx context.Context, db *postgresStore, prepare []statement, run func(*endpointTrial) error,
) error {
	s := setup{config: configOf("endpoints"), prepare: prepare}
	return eachTrial(ctx, db, s, func(t *trial) error {
		settings := record{"database": db.url, "tidewire": t.server.addr}
		backend, err := startScript(ctx, "backend.js", "/ready", settings)
		if err != nil {
			return err
		}
		defer backend.stop()
		return run(newEndpointTrial(t, backend.addr))
	})
}

func newEndpointTrial(t *trial, backend string) *endpointTrial {
	e := &endpointTrial{trial: t, backend: backend}
	viewers := make([][]int, allTenants)
	for user := range allTenants * screensPerTenant {
		project := user % allTenants
		viewers[project] = append(viewers[project], user)
		if project < watchedTenants {
			e.boards = append(e.boards, subscription{user: user, project: project})
		}
	}
	e.writer = newBoardWriterOf(allTenants, viewers)
	return e
}

func (e *endpointTrial) urlOf(board subscription) string {
	return fmt.Sprintf("http://%s/board?project=%d&user=%d", e.backend, board.project, board.user)
}

// buildEndpoints installs what the scripts import, and builds the package tidewire.
func buildEndpoints(ctx context.Context) error {
	install := exec.CommandContext(ctx, "make", "-C", "..",
		"js/node_modules/.installed", "bench/endpoints/node_modules/.installed")
	if err := runQuietly(install); err != nil {
		return err
	}
	return runQuietly(exec.CommandContext(ctx, "npm", "--prefix", "../js", "run", "build"))
}

// startScript runs a script of the folder endpoints, and waits until it serves a path.
func startScript(ctx context.Context, name, path string, settings record) (*syncServer, error) {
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
func (e *endpointTrial) awaitTickets(ctx context.Context, count int) error {
	metric := func(name string) float64 { return e.server.metric("tidewire_endpoint_" + name) }
	return until(ctx, fmt.Sprint(count, " waiting tickets"), patience, func() bool {
		signals := metric("signals_total")
		time.Sleep(2 * time.Second)
		return metric("signals_total") == signals && metric("subscriptions") == float64(count)
	})
}
