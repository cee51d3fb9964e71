package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"path/filepath"

	"github.com/tidewire/tidewire/internal/cli/load"
)

var other = flag.String("before", "", "a checkout of an older version, which the scenario before compares with this one")

const beforeAddr = "127.0.0.1:18094"

// before compares two versions that run side by side and take turns of some tenths of a second.
// What else the machine does meets both, so their ratio is known much better than either figure.
func before(ctx context.Context, _ []target) error {
	if *other == "" {
		return errors.New("-before names no checkout")
	}
	now := embedded()
	if err := now.build(ctx); err != nil {
		return err
	}
	old, err := filepath.Abs(filepath.Join(*bin, "before"))
	if err != nil {
		return err
	}
	build := exec.CommandContext(ctx, "go", "build", "-o", old, "./server")
	build.Dir = filepath.Join(*other, "bench")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	then := now
	then.command = func(ctx context.Context) *exec.Cmd { return exec.CommandContext(ctx, old, beforeAddr) }
	then.health, then.url = beforeAddr+"/healthz", "ws://"+beforeAddr+"/v1/socket"
	rounds := 6
	if *quick {
		rounds = 1
	}
	fmt.Printf("## This version and the one before, in %d turns each\n\n| subscribers | CPU now / before | 95 %% | CPU µs a delivery, now and before |\n|---|---|---|---|\n", rounds*turns)
	for _, c := range []struct {
		conns    int
		messages uint64
	}{{1000, 300}, {20, 3000}} {
		var all [][2]float64
		for range rounds { // with new connections: idle ones are closed after a minute
			some, err := takeTurns(ctx, []target{now, then}, c.conns, c.messages)
			if err != nil {
				return err
			}
			all = append(all, some...)
		}
		var sum, squares float64
		var cost [2]float64
		for _, each := range all {
			ratio := math.Log(each[0] / each[1])
			sum, squares = sum+ratio, squares+ratio*ratio
			cost[0], cost[1] = cost[0]+each[0], cost[1]+each[1]
		}
		n := float64(len(all))
		mean := sum / n
		wide := 1.96 * math.Sqrt((squares/n-mean*mean)/n)
		fmt.Printf("| %d | %.3f | %.3f to %.3f | %.3f, %.3f |\n", c.conns, math.Exp(mean), math.Exp(mean-wide), math.Exp(mean+wide), cost[0]/n, cost[1]/n)
	}
	fmt.Println()
	return nil
}

// turns is how often both versions have their turn with the same connections.
const turns = 100

// takeTurns returns what a delivery cost each version in each turn.
func takeTurns(ctx context.Context, versions []target, conns int, messages uint64) (costs [][2]float64, err error) {
	var run [2]func() (cost float64, err error)
	for i, t := range versions {
		s, err := t.start(ctx)
		if err != nil {
			return nil, err
		}
		defer s.stop()
		f, err := s.fleet(ctx, conns, oneChannel)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		p, err := s.publisher(ctx, s)
		if err != nil {
			return nil, err
		}
		defer p.close()
		run[i] = func() (float64, error) {
			before := cpuOf(s.cmd.Process.Pid)
			r, err := f.Drive(ctx, load.Run{Publish: p.to("bench"), Publishers: p.workers, Marker: marker, Size: payloadSize, FanOut: conns, Window: 64, Messages: messages})
			return float64(cpuOf(s.cmd.Process.Pid)-before) / 1000 / float64(r.Delivered), err
		}
	}
	const warm = 5
	for turn := range turns + warm {
		var each [2]float64
		first := rand.IntN(2)
		for _, i := range []int{first, 1 - first} {
			if each[i], err = run[i](); err != nil {
				return nil, err
			}
		}
		if turn >= warm {
			costs = append(costs, each)
		}
	}
	return costs, nil
}
