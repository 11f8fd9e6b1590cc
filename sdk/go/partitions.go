package baton

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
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
func (c *Client) LeadPartitions(ctx context.Context, group string, n int, o PartitionOptions, work func(context.Context, *Term) error) error {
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
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for err == nil && ctx.Err() == nil {
		s.opening["id"] = newID()
		w := worker{
			session: s, work: work, keep: o.Keep, ctx: ctx, stop: stop,
			parts: map[int]*part{}, yielded: map[int]uint64{},
		}
		err = w.run()
	}
	return err
}

// A part is one partition under one epoch, from its grant to its yield.
type part struct {
	number int
	epoch  uint64
	state  Payload
	term   *Term // while the work runs
	unread bool  // the predecessor's state is still in the cluster
	done   bool  // the work has returned, and not because its right ran out
	over   bool  // asked for or gone, so a yield is due
}

// A worker lasts for one session. It sends one request at a time, because each
// renews the session and lists all partitions: so the last answer is the truth.
type worker struct {
	*session
	work    func(context.Context, *Term) error
	keep    bool
	ctx     context.Context // ends when the worker begins to leave
	stop    context.CancelFunc
	running sync.WaitGroup

	handle, seen  string
	calm          bool // the last answer had no news, so the next renewal may wait
	weightless    bool
	listed, until time.Duration // by now(): the last list's request, and the end of its right
	giveUp        time.Duration
	parts         map[int]*part
	yielded       map[int]uint64 // the last such epoch of each partition

	mu      sync.Mutex         // also for the fields of a part whose work runs
	wake    context.CancelFunc // ends the waiting renewal
	failure error
}

func (w *worker) run() error {
	for w.step() {
	}
	w.mu.Lock()
	for _, p := range w.parts {
		p.end(ErrLost)
	}
	w.mu.Unlock()
	w.running.Wait()
	if w.handle != "" {
		_ = w.close(fields{"session": w.handle, "detach": w.keep && w.ctx.Err() != nil})
	}
	return w.failure
}

// step makes one request. It returns false when the session is of no more use.
func (w *worker) step() bool {
	parent, wait := w.ctx, w.wait
	if parent.Err() != nil {
		parent, wait = context.Background(), shorter(wait, time.Second)
	}
	woken, wake := context.WithCancel(parent)
	defer wake()
	w.mu.Lock()
	w.wake = wake
	body, p := w.next()
	w.mu.Unlock()
	if body == nil {
		return false
	}
	ctx, limit := context.Background(), w.patience
	if w.calm && body["op"] == "renew" && p == nil {
		body["seen"], body["wait_ms"] = w.seen, wait.Milliseconds()
		ctx, limit = woken, limit+wait
	}
	var answer role
	var out any = &answer
	sent, yields := now(), body["op"] == "yield"
	if yields && sent-w.listed < w.wait/2 {
		out = nil // thousands of partitions in each answer would make the next yields late
	}
	w.calm = false
	if err := w.post(ctx, sessionsPath, body, limit, out); err != nil {
		return ctx.Err() != nil || w.survives(woken, err, body, p)
	}
	w.weightless = w.weightless || body["op"] == "update"
	if yields {
		delete(w.parts, p.number)
		w.yielded[p.number], w.giveUp = p.epoch, 0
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
		busy = busy || p.term != nil
		owes = owes || (p.unread || len(p.state) > 0) && (p.over || !w.keep)
		if p.unread && (unread == nil || p.over) {
			unread = p
		} else if p.over && p.term == nil && !p.unread {
			due = p
		}
	}
	leaving := w.ctx.Err() != nil
	if leaving && !busy {
		if w.giveUp == 0 {
			w.giveUp = now() + leaveWait
		}
		if !owes || now() > w.giveUp {
			return nil, nil
		}
	}
	switch {
	case w.handle == "":
		return w.opening, nil
	case leaving && !w.keep && !w.weightless:
		return fields{"op": "update", "session": w.handle, "weight": 0}, nil
	case due != nil:
		body := fields{"op": "yield", "session": w.handle, "partition": due.number, "epoch": due.epoch}
		if len(due.state) > 0 {
			body.carrying("state", due.state)
		}
		return body, due
	case unread != nil:
		return fields{"op": "renew", "session": w.handle, "partition": unread.number}, unread
	}
	return fields{"op": "renew", "session": w.handle}, nil
}

// survives prepares the next attempt, unless the session or the worker must end.
func (w *worker) survives(woken context.Context, err error, body fields, p *part) bool {
	switch code := codeOf(err); {
	case code == 410:
		return false
	case code == 409 && w.handle == "": // another worker has our name
		w.client.report(err)
		w.pause(woken)
	case body["state_base64"] != nil && !passes(err) && code != 401:
		w.client.report(err)
		p.state = nil
	case now() < w.until:
		// The right outlasts any error, and another relay may renew it.
		w.moveOn(woken, err)
	default:
		if err = w.retry(context.Background(), err); err != nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.fail(err)
			return false
		}
	}
	return true
}

// take follows the answer to a request that named the part asked.
func (w *worker) take(answer *role, sent time.Duration, asked *part) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	until := w.rightUntil(sent, answer)
	w.calm = answer.Seen == w.seen
	w.handle, w.seen, w.listed, w.until = answer.Session, answer.Seen, sent, until
	fresh := until-now() > w.wait && w.ctx.Err() == nil
	listed := make(map[*part]bool, len(w.parts))
	for _, item := range answer.Partitions {
		if w.yielded[item.Partition] == item.Epoch {
			// A relay had lost the cluster. An earlier attempt to yield may
			// still take effect, so only a new session can work safely.
			return false
		}
		p := w.parts[item.Partition]
		if p == nil {
			p = &part{number: item.Partition, epoch: item.Epoch, unread: item.StateBytes > 0}
			w.parts[p.number] = p
		}
		if p.epoch != item.Epoch {
			continue
		}
		listed[p] = true
		if p == asked {
			p.state, p.unread = item.state(), false
		}
		switch {
		case item.YieldMs > 0:
			p.end(ErrHandoff)
		case p.term != nil:
			p.term.extend(until)
		case fresh && !p.unread && !p.done && !p.over:
			w.begin(p, until)
		}
	}
	for _, p := range w.parts {
		if !listed[p] {
			p.end(ErrLost)
			p.state, p.unread = nil, false
		}
	}
	return true
}

func (w *worker) begin(p *part, until time.Duration) {
	term := &Term{Epoch: p.epoch, Partition: p.number, until: until, state: p.state}
	ctx := term.begin(w.ctx)
	p.term = term
	w.running.Add(1)
	go func() {
		defer w.running.Done()
		err := w.work(ctx, term)
		reason := term.Check()
		term.end(ErrClosed)
		if err != nil && reason != nil && !errors.Is(err, reason) && !errors.Is(err, ctx.Err()) {
			w.client.report(err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		p.term, p.state, p.done = nil, term.State(), reason != ErrExpired
		if err != nil && reason == nil {
			w.fail(err)
		}
		w.wake()
	}()
}

func (w *worker) fail(err error) {
	if w.failure == nil {
		w.failure = err
	}
	w.stop()
}

func (p *part) end(reason error) {
	p.over = true
	if p.term != nil {
		p.term.end(reason)
	}
}
