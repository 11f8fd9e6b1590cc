package baton

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// PartitionOptions describe a worker. The zero value suits most.
type PartitionOptions struct {
	// TTL is the longest pause that the terms survive: 1 to 240 s. Default: 8 s.
	TTL time.Duration
	// Weight, up to 1,000, sets the worker's share. Default: 1.
	Weight int
	// Name is unique in the group. A worker that returns under it after a
	// crash gets the same partitions, unless the others have them by then.
	Name string
	// Keep lets the partitions wait for a restart under Name also after a
	// stop, instead of handing them over.
	Keep bool
	// Retry runs work that has failed again, after a pause of up to 30 s, instead
	// of stopping the worker. Options.OnError and "baton partitions" tell of it.
	Retry bool
	// Repartition waits until the workers with another number of partitions have
	// stopped, instead of failing.
	Repartition bool
	// StopTimeout is how long a move waits for the work to return: up to a day.
	// Default: 5 min.
	StopTimeout time.Duration
}

// LeadPartitions shares n partitions with the group's other workers. It calls
// work in a goroutine for each one that this worker gets. That context ends
// before another worker can have the partition, which moves when work returns.
//
// When ctx ends, LeadPartitions stops all work, hands the partitions over with
// their states, and returns nil. If work fails while its term lasts, it does
// the same and returns that error, except with Retry. If work returns nil, its
// partition rests.
func (c *Client) LeadPartitions(ctx context.Context, group string, n int, o PartitionOptions, work Work) error {
	if o.Keep && o.Name == "" {
		return errors.New("baton: Keep needs a Name")
	}
	err := checkTimes(o.TTL, o.StopTimeout)
	if err != nil {
		return err
	}
	if o.Weight == 0 {
		o.Weight = 1
	}
	process := o.Name
	if o.Name == "" {
		process = processName()
		o.Name = fmt.Sprintf("%d@%s.%.6s", os.Getpid(), hostname, newID())
	}
	s := c.newSession(group, o.TTL, o.StopTimeout, fields{"tab": o.Name, "weight": o.Weight, "repartition": o.Repartition})
	s.hasPartitions, s.opening["partitions"], s.defaults["process"] = true, n, process
	// Work may fail in any goroutine, and the first failure stops the worker.
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var first sync.Once
	fail := func(failure error) { first.Do(func() { err = failure; stop() }) }
	for ctx.Err() == nil {
		s.opening["id"] = newID()
		w := worker{session: s, ctx: ctx, work: work, fail: fail, retries: o.Retry}
		w.run(machine.PartitionsOptions{TTL: s.ttl, Timeout: c.options.Timeout, Weight: o.Weight, Keep: o.Keep})
	}
	return err
}
