package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
)

// chatOverload finds the rate of the mix that a server sustains, and offers twice that for a
// minute.
func chatOverload(ctx context.Context, _ []target) error {
	clients := cmp.Or(*clientCount, 1600)
	var rows []string
	err := eachChat(ctx, "The sustainable rate", chatFor(clients), clients, strings.Split(*queryNames, ","), setup{}, func(c *chatTrial) error {
		rate, err := c.sustainableRate(ctx)
		if err != nil {
			return err
		}
		row, err := c.measureOverload(ctx, 2*rate)
		rows = append(rows, row)
		return err
	})
	printHeading("Twice that rate", "server | offered a second | made a second | live heap before MB | highest MB | afterwards MB | current after s")
	fmt.Println(strings.Join(rows, "\n"))
	return err
}

// sustainableRate raises the rate until the writer or the deliveries are a second late.
func (c *chatTrial) sustainableRate(ctx context.Context) (float64, error) {
	const step, length = 1.4, 6 * time.Second
	for rate := rateOr(400); ; rate *= step {
		s, err := c.measureActions(ctx, "mix", rate, length)
		made := float64(s.operations) / s.elapsed.Seconds()
		if err != nil || made < 0.85*rate || c.screens.deliveries.Quantile(0.99) > time.Second {
			return rate / step, err
		}
	}
}

// measureOverload returns a row of the table. The heap is sampled four times under load, where it
// also has what was allocated during the collection, and at rest before and afterwards.
func (c *chatTrial) measureOverload(ctx context.Context, rate float64) (string, error) {
	const samples = 4
	length := lengthOr(time.Minute)
	before := c.server.liveHeap()
	highest := make(chan int, 1)
	start := time.Now()
	go func() {
		heap := 0
		for i := range time.Duration(samples) {
			time.Sleep(time.Until(start.Add((i + 1) * length / samples)))
			heap = max(heap, c.server.liveHeap())
		}
		highest <- heap
	}()
	made := 0
	for ; time.Since(start) < length; made++ {
		time.Sleep(time.Until(start.Add(time.Duration(float64(made) / rate * float64(time.Second)))))
		if err := c.driver.act(ctx, "mix"); err != nil {
			return "", err
		}
	}
	ended := time.Now()
	if err := c.screens.awaitAll(ctx); err != nil {
		return "", err
	}
	recovery := time.Since(ended)
	row := fmt.Sprintf("| %s | %.0f | %.0f | %d | %d | %d | %s |",
		c.name, rate, float64(made)/ended.Sub(start).Seconds(), before/1e6, <-highest/1e6, c.server.liveHeap()/1e6, figure(recovery.Seconds()))
	return row, c.screens.awaitSilence(ctx)
}
