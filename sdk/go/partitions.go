package baton

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// A worker that leaves waits this long for each request to yield. Other
// hand-offs can delay one by the policy's yield_ms, and the last worker gets none.
const leaveWait = 5 * time.Second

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
	// stop, instead of handing them over. Their states are lost.
	Keep bool
}

// LeadPartitions shares n partitions with the group's other workers. It calls
// work in a goroutine for each one that this worker gets. That context ends
// before another worker can have the partition, which moves when work returns.
//
// When ctx ends, LeadPartitions stops all work, hands the partitions over with
// their states, and returns nil. If work fails while its term lasts, it does
// the same and returns that error. If work returns nil, its partition rests.
func (c *Client) LeadPartitions(ctx context.Context, group string, n int, o PartitionOptions, work Work) error {
	if o.Keep && o.Name == "" {
		return errors.New("baton: Keep needs a Name")
	}
	if o.Name == "" {
		host, _ := os.Hostname()
		o.Name = fmt.Sprintf("%d@%s.%.6s", os.Getpid(), host, newID())
	}
	s, err := c.newSession(group, o.TTL, fields{"tab": o.Name, "weight": o.Weight})
	if err != nil {
		return err
	}
	s.opening["partitions"] = n
	// Work may fail in any goroutine, and the first failure stops the worker.
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var first sync.Once
	fail := func(failure error) { first.Do(func() { err = failure; stop() }) }
	for ctx.Err() == nil {
		s.opening["id"] = newID()
		w := worker{session: s, ctx: ctx, work: work, fail: fail, keep: o.Keep}
		w.run()
	}
	return err
}

// A part is one partition under one epoch, from its grant to its yield. Its
// first term has no right, so work begins as it does after an expiry.
type part struct {
	*Term
	busy   atomic.Bool // the work runs
	unread bool        // the predecessor's state is still in the cluster
	over   bool        // asked for or gone, so a yield is due
}

// A worker lasts for one session. It sends one request at a time, because each
// renews the session and lists all partitions: so the last answer is the truth.
type worker struct {
	*session
	ctx     context.Context // ends when the worker begins to leave
	work    Work
	fail    func(error)
	keep    bool
	running sync.WaitGroup
	wake    atomic.Pointer[context.CancelFunc] // ends the waiting renewal

	handle, seen  string
	calm          bool // the last answer had no news, so the next renewal may wait
	weightless    bool
	listed, until time.Duration // by now(): the last list's request, and the end of its right
	giveUp        time.Duration
	parts         map[int]*part
	yielded       map[int]uint64 // the last such epoch of each partition
}

func (w *worker) run() {
	w.parts, w.yielded = map[int]*part{}, map[int]uint64{}
	for w.step() {
	}
	for _, p := range w.parts {
		p.end(ErrLost)
	}
	w.running.Wait()
	if w.handle != "" {
		_ = w.close(fields{"session": w.handle, "detach": w.keep && w.ctx.Err() != nil})
	}
}

// step makes one request. It returns false when the session is of no more use.
func (w *worker) step() bool {
	parent, wait := w.ctx, w.wait
	if parent.Err() != nil {
		parent, wait = context.Background(), shorter(wait, time.Second)
	}
	woken, wake := context.WithCancel(parent)
	defer wake()
	w.wake.Store(&wake) // before next looks at the parts, so that no work returns unnoticed
	body, p := w.next()
	if body == nil {
		return false
	}
	ctx, a := context.Background(), w.attempt(0, w.until)
	if w.calm && body["op"] == "renew" && p == nil {
		body["seen"], body["wait_ms"] = w.seen, wait.Milliseconds()
		ctx, a.wait = woken, wait
	}
	var answer role
	var out any = &answer
	sent, yields := now(), body["op"] == "yield"
	if yields && sent-w.listed < w.wait/2 {
		out = nil // thousands of partitions in each answer would make the next yields late
	}
	w.calm = false
	if err := w.post(ctx, sessionsPath, body, a, out); err != nil {
		return ctx.Err() != nil || w.survives(woken, err, body, p)
	}
	w.weightless = w.weightless || body["op"] == "update"
	if yields {
		delete(w.parts, p.Partition)
		w.yielded[p.Partition], w.giveUp = p.Epoch, 0
	}
	if out != nil && !w.take(&answer, sent, p) {
		return false
	}
	if answer.Crowded && w.calm {
		w.pause(woken)
	}
	return true
}

// next returns the most urgent request and its part, or nil if the worker can close.
func (w *worker) next() (fields, *part) {
	var due, unread *part
	var busy, owes bool
	for _, p := range w.parts {
		works := p.busy.Load() // before the state, which is final once the work has returned
		busy = busy || works
		owes = owes || (p.unread || len(p.State()) > 0) && (p.over || !w.keep)
		if p.unread && (unread == nil || p.over) {
			unread = p
		} else if p.over && !works && !p.unread {
			due = p
		}
	}
	leaving := w.ctx.Err() != nil
	if leaving && !busy && w.giveUp == 0 {
		w.giveUp = now() + leaveWait
	}
	switch {
	case leaving && !busy && (!owes || now() > w.giveUp):
		return nil, nil
	case w.handle == "":
		return w.opening, nil
	case leaving && !w.keep && !w.weightless:
		return fields{"op": "update", "session": w.handle, "weight": 0}, nil
	case due != nil:
		body := fields{"op": "yield", "session": w.handle, "partition": due.Partition, "epoch": due.Epoch}
		if state := due.State(); len(state) > 0 {
			body["state_base64"] = state
		}
		return body, due
	case unread != nil:
		return fields{"op": "renew", "session": w.handle, "partition": unread.Partition}, unread
	}
	return fields{"op": "renew", "session": w.handle}, nil
}

// survives prepares the next attempt, unless the session or the worker must end.
func (w *worker) survives(woken context.Context, err error, body fields, p *part) bool {
	switch e := asError(err); {
	case e.hasCode(410):
		return false
	case e.hasCode(409) && w.handle == "": // another worker has our name
		w.client.report(err)
		w.pause(woken)
	case body["state_base64"] != nil && !e.passes() && e.Code != 401:
		w.client.report(err)
		_ = p.SetState(nil)
	case now() < w.until:
		// The right outlasts any error, and another relay may renew it.
		w.moveOn(woken, err)
	case w.retry(context.Background(), err) != nil:
		w.fail(shown(err))
		return false
	}
	return true
}

// take follows the answer to a request that named the part asked.
func (w *worker) take(answer *role, sent time.Duration, asked *part) bool {
	w.calm = answer.Seen == w.seen
	w.handle, w.seen, w.listed, w.until = answer.Session, answer.Seen, sent, w.rightUntil(sent, answer)
	fresh := w.until-now() > w.wait && w.ctx.Err() == nil
	listed := make(map[*part]bool, len(w.parts))
	for i := range answer.Partitions {
		item := &answer.Partitions[i]
		if w.yielded[item.Partition] == item.Epoch {
			// A relay had lost the cluster. An earlier attempt to yield may
			// still take effect, so only a new session can work safely.
			return false
		}
		p := w.parts[item.Partition]
		if p == nil {
			p = &part{Term: newTerm(w.ctx, item, nil), unread: item.StateBytes > 0}
			w.parts[p.Partition] = p
		}
		if p.Epoch != item.Epoch {
			continue
		}
		listed[p] = true
		if p == asked {
			_ = p.SetState(item.state())
			p.unread = false
		}
		switch {
		case item.YieldMs > 0:
			p.over = true
			p.end(ErrHandoff)
		case p.busy.Load():
			p.extend(w.until)
		case fresh && !p.unread && !p.over && p.Check() == ErrExpired:
			p.Term = newTerm(w.ctx, item, p.State())
			p.extend(w.until)
			p.busy.Store(true)
			w.running.Add(1)
			go w.serve(p)
		}
	}
	for _, p := range w.parts {
		if !listed[p] {
			p.over, p.unread = true, false
			p.end(ErrLost)
		}
	}
	return true
}

func (w *worker) serve(p *part) {
	defer w.running.Done()
	if reason, err := p.run(w.work); err != nil && reason == nil {
		w.fail(err)
	} else if err != nil && !errors.Is(err, reason) {
		w.client.report(err)
	}
	p.busy.Store(false)
	(*w.wake.Load())()
}
