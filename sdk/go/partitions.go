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

// PartitionOptions configure a worker. The zero value suits most workers.
type PartitionOptions struct {
	// TTL is the longest pause that this process can survive without losing its
	// lease, from 1 to 240 s. Default: 8 s.
	TTL time.Duration
	// Weight is this worker's share of the partitions relative to other workers,
	// up to 1,000. Default: 1.
	Weight int
	// Name is a stable worker name, unique in the group. A worker that restarts
	// under the same name gets its partitions back, unless they have already
	// moved.
	Name string
	// Keep reserves the partitions for a restart after a graceful shutdown,
	// instead of handing them over. It requires Name.
	Keep bool
	// Retry calls failed work again, with a backoff of up to 30 s, instead of
	// stopping the worker. The error goes to Options.OnError, and appears in
	// "baton partitions".
	Retry bool
	// Repartition waits for workers with a different number of partitions to
	// stop, instead of failing.
	Repartition bool
	// StopTimeout is how long a partition that has to move waits for its work to
	// return. At most one day. Default: 5 min.
	StopTimeout time.Duration
}

// LeadPartitions shares n partitions among the group's workers, and calls work in
// a goroutine for each partition that this worker owns. When a partition has to
// move, LeadPartitions cancels that goroutine's context and waits for work to
// return.
//
// When ctx ends, LeadPartitions stops all work, hands the partitions over with
// their states, and returns nil. If work fails during its term, LeadPartitions
// shuts down in the same way and returns that error, unless Retry is set. If work
// returns nil early, the worker keeps that partition but leaves it idle.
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
