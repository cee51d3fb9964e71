package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// oldMessages is how many of a channel's messages are too old to be on a screen that shows it.
	oldMessages   = messagesPerChannel - 50
	backfillBatch = 1000
)

// backfill measures the delivery of posts while another session updates old messages.
func backfill(ctx context.Context, _ []target) error {
	clients, rows := cmp.Or(*clientCount, 600), cmp.Or(*rowCount, 200_000)
	online := workspaceOf(clients-1) + 1
	offline := (rows-1)/(oldMessages*workspaceChannels) + 1
	size := chatSize{workspaces: max(leastWorkspaces, online+offline)}

	const update = `UPDATE message SET body = body || '.' WHERE `
	var batches []statement
	for from := 0; from < rows; from += backfillBatch {
		batches = append(batches, sqlOf(update+`id >= $1 AND id < $2`, from, min(from+backfillBatch, rows)))
	}
	variants := []struct {
		name         string
		transactions []statement
	}{
		{"no backfill", nil},
		{"offline tenants", []statement{
			sqlOf(update+`id IN (SELECT id FROM message WHERE channel_id >= $1 ORDER BY id LIMIT $2)`, online*workspaceChannels, rows),
		}},
		{"all tenants", []statement{sqlOf(update+`id < $1`, rows)}},
		{"all tenants, in batches", batches},
	}
	title := fmt.Sprintf("A backfill of %d rows", rows)
	return eachChat(ctx, title, size, clients, strings.Split(*queryNames, ","), setup{distant: true}, func(c *chatTrial) error {
		posters, err := c.db.(*postgresStore).session(ctx)
		if err != nil {
			return err
		}
		defer posters.stop()
		c.driver.db = posters
		for _, v := range variants {
			if err := c.measureUntilIdle(ctx, v.name, func() (int, error) { return 1, c.postBeside(ctx, v.transactions) }); err != nil {
				return err
			}
			if err := c.screens.verify(ctx, chatRowsOf(ctx, c.db)); err != nil {
				return fmt.Errorf("%s: %w", v.name, err)
			}
		}
		return nil
	})
}

// postBeside commits some transactions one after the other. Users post meanwhile, for at least ten
// seconds, and for a second after the last commit.
func (c *chatTrial) postBeside(ctx context.Context, transactions []statement) error {
	var commitErr, postErr error
	committed := make(chan struct{})
	go func() {
		defer close(committed)
		for i := 0; i < len(transactions) && commitErr == nil; i++ {
			commitErr = c.db.commit(ctx, transactions[i])
		}
	}()
	least := int(lengthOr(10 * time.Second).Seconds())
	for second, isLast := 1, false; !isLast && postErr == nil; second++ {
		select {
		case <-committed:
			isLast = second >= least
		default:
		}
		_, postErr = pacedAt(singleRate, time.Second, func() error { return c.perform(ctx, "post") })
	}
	<-committed
	return errors.Join(commitErr, postErr)
}
