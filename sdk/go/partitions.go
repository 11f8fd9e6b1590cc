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

const (
	// A worker that can't save its states waits this long for each request to yield.
	// Other hand-offs can delay one by the policy's yield_ms, and the last worker gets none.
	leaveWait = 5 * time.Second
	// Work begins only after an answer, so retries that are this close share one.
	retryStep = 50 * time.Millisecond
	// The key that shows a failure outlasts the longest pause between two retries.
	failureShown = 3 * backoffMax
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
	process := o.Name
	if o.Name == "" {
		process = processName()
		o.Name = fmt.Sprintf("%d@%s.%.6s", os.Getpid(), hostname, newID())
	}
	s, err := c.newSession(group, o.TTL, o.StopTimeout, fields{"tab": o.Name, "weight": o.Weight, "repartition": o.Repartition})
	if err != nil {
		return err
	}
	s.hasPartitions, s.opening["partitions"], s.defaults["process"] = true, n, process
	// Work may fail in any goroutine, and the first failure stops the worker.
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var first sync.Once
	fail := func(failure error) { first.Do(func() { err = failure; stop() }) }
	for ctx.Err() == nil {
		s.opening["id"] = newID()
		w := worker{session: s, ctx: ctx, work: work, fail: fail, keep: o.Keep, retries: o.Retry}
		w.run()
	}
	return err
}

// A part is one partition under one epoch, from its grant to its yield. Its
// first term has no right, so work begins as it does after an expiry.
type part struct {
	*Term
	busy     atomic.Bool // the work runs
	unread   bool        // the predecessor's state is still in the cluster
	over     bool        // asked for or gone, so a yield is due
	vanished bool        // an answer has lacked it

	// A worker saves the states that nobody has asked for when it leaves, or
	// when their partitions vanish.
	saved       bool
	saveRefused bool

	// While busy, these belong to the work's goroutine.
	pauses  backoff
	retryAt time.Duration // by now(); 0 unless the work has failed
}

// mayBegin reports whether work that doesn't run is due.
func (p *part) mayBegin() bool {
	if p.unread || p.over {
		return false
	}
	if p.retryAt != 0 {
		return now() >= p.retryAt
	}
	return p.Check() == ErrExpired
}

// hasUnsavedState reports whether a close could lose this part's state.
func (p *part) hasUnsavedState() bool {
	return !p.saved && (p.unread || len(p.State()) > 0 || p.mustErase())
}

// A worker lasts for one session. It sends one request at a time, because each
// renews the session and lists all partitions: so the last answer is the truth.
type worker struct {
	*session
	ctx     context.Context // ends when the worker begins to leave
	work    Work
	fail    func(error)
	keep    bool
	retries bool
	running sync.WaitGroup
	showing sync.Mutex                         // so that thousands of failures need one connection
	wake    atomic.Pointer[context.CancelFunc] // ends the waiting renewal

	handle, seen  string
	calm          bool          // the last answer had no news, so the next renewal may wait
	justListed    bool          // a save doesn't renew, so renewals must come between the saves
	epochReturned bool          // an answer has listed a yielded epoch
	toldWeight    any           // nil after an update without an answer
	listed, until time.Duration // by now(): the last list's request, and the end of its right
	stalledSince  time.Duration // by now(), while it leaves: since when no state has gone out
	saveRefusal   error         // the last one
	parts         map[int]*part
	yielded       map[int]uint64 // the last such epoch of each partition
	begun         map[int]uint64 // likewise; the close passes on the states of all other grants
}

func (w *worker) ownWeight() any {
	if weight, has := w.opening["weight"]; has {
		return weight
	}
	return 1
}

func (w *worker) run() {
	w.parts, w.yielded, w.begun = map[int]*part{}, map[int]uint64{}, map[int]uint64{}
	w.toldWeight = w.ownWeight()
	for w.step() {
	}
	for _, p := range w.parts {
		p.end(ErrLost)
	}
	w.running.Wait()
	if w.epochReturned {
		w.leaveStates()
	}
	if w.handle != "" {
		_ = w.close(fields{"session": w.handle, "detach": w.keep && w.ctx.Err() != nil, "begun": w.begun})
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
		w.reportUnsaved()
		return false
	}
	if body["op"] == "save" {
		w.saveStopped(body, p)
		return true
	}
	ctx, a := context.Background(), w.attempt(0, w.until)
	if w.calm && body["op"] == "renew" && p == nil {
		wait = shorter(wait, w.untilRetry())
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
	var err error
	if w.handle == "" {
		err = w.open(a, out)
	} else {
		err = w.post(ctx, sessionsPath, body, a, out)
	}
	if err != nil {
		return ctx.Err() != nil || w.survives(woken, err, body, p)
	}
	if body["op"] == "update" {
		w.toldWeight = body["weight"]
	}
	if yields {
		delete(w.parts, p.Partition)
		w.yielded[p.Partition], w.stalledSince = p.Epoch, 0
	}
	if out != nil && !w.take(&answer, sent, p) {
		return false
	}
	if answer.Crowded && w.calm {
		sleep(woken, w.pauseTime())
	}
	return true
}

// next returns the most urgent request and its part, or nil if the worker can close.
func (w *worker) next() (fields, *part) {
	var due, unread, unsaved *part
	var busy, awaitsYield bool
	for _, p := range w.parts {
		switch {
		case p.busy.Load(): // before the state, which is final once the work has returned
			busy = true
		case p.unread:
			if unread == nil || p.over {
				unread = p
			}
		case p.over:
			if due == nil || p.hasUnsavedState() {
				due = p
			}
		case p.saveRefused:
			awaitsYield = !w.keep
		case p.hasUnsavedState():
			unsaved = p
		}
	}
	leaving := w.ctx.Err() != nil
	if leaving && !busy && w.stalledSince == 0 {
		w.stalledSince = now()
	}
	var grace time.Duration // for the next state to go out
	if unread != nil || unsaved != nil || due != nil && due.hasUnsavedState() {
		grace = longer(leaveWait, w.client.options.Timeout)
	} else if awaitsYield {
		grace = leaveWait
	}
	weight := w.ownWeight()
	if leaving && !w.keep || w.isTooSlow() {
		weight = 0
	}
	maySave := w.justListed || now()-w.listed < w.wait
	switch {
	case leaving && !busy && now() >= w.stalledSince+grace:
		return nil, nil
	case w.handle == "":
		return w.opening, nil
	case weight != w.toldWeight:
		w.toldWeight = nil
		return fields{"op": "update", "session": w.handle, "weight": weight}, nil
	case due != nil && due.mustErase():
		return due.saveRequest(nil), due
	case due != nil && due.vanished && due.hasUnsavedState() && !due.saveRefused:
		// The session may still hold the partition. No hand-off waits then, so
		// the yield alone would drop the state.
		if maySave {
			return due.saveRequest(due.State()).with(fields{"stopped": true}), due
		}
	case due != nil:
		body := fields{"op": "yield", "session": w.handle, "partition": due.Partition, "epoch": due.Epoch}
		if state := due.State(); len(state) > 0 {
			body["state_base64"] = state
		}
		return body, due
	case leaving && !busy && unsaved != nil && maySave:
		body := unsaved.saveRequest(unsaved.State())
		if !unsaved.mustErase() {
			body.with(fields{"stopped": true, "finished": unsaved.finished.Load()})
		}
		return body, unsaved
	case unread != nil:
		return fields{"op": "renew", "session": w.handle, "partition": unread.Partition}, unread
	}
	return fields{"op": "renew", "session": w.handle}, nil
}

// untilRetry returns the time until failed work is due again.
func (w *worker) untilRetry() time.Duration {
	first := never
	for _, p := range w.parts {
		if !p.busy.Load() && p.retryAt != 0 && !p.over && w.ctx.Err() == nil {
			first = shorter(first, p.retryAt)
		}
	}
	return longer(first-now(), retryStep)
}

// saveStopped makes one attempt to leave a state for the partition's next holder.
// After a refusal, as by a relay of 0.4.0, only a yield can pass the state on.
func (w *worker) saveStopped(body fields, p *part) {
	ctx, a := context.Background(), w.attempt(0, w.until)
	a.expects = "{"
	w.calm, w.justListed = false, false
	switch err := w.post(ctx, sessionsPath, body, a, &struct{}{}); {
	case err != nil && w.retry(ctx, err) == nil:
	case body["finished"] != nil && asError(err).hasCode(400):
		p.finished.Store(false) // relays before 0.6.0 refuse the field
	case err == nil || p.mustErase():
		p.saved, w.stalledSince = true, 0
		p.hadState.Store(false)
	case p.vanished && asError(err).hasCode(409): // STALE_EPOCH: it's really lost
		p.saved, w.stalledSince = true, 0
	default:
		p.saveRefused, w.saveRefusal = true, shown(err)
		if p.vanished { // the yield removes the part before reportUnsaved sees it
			w.client.report(err)
		}
	}
}

// leaveStates leaves the states for the session that replaces this one.
func (w *worker) leaveStates() {
	limit, reachable := shorter(w.ttl, w.client.options.Timeout), true
	for _, p := range w.parts {
		p.saved = p.saved || p.unread // the close passes an unread state on
		if !reachable || !p.hasUnsavedState() {
			continue
		}
		body := p.saveRequest(p.State()).with(fields{"stopped": !p.mustErase()})
		if err := w.fork().call(context.Background(), sessionsPath, body, 0, limit, &struct{}{}); err != nil {
			w.saveRefusal, reachable = shown(err), !asError(err).passes()
		} else {
			p.saved = true
		}
	}
	w.reportUnsaved()
}

func (w *worker) reportUnsaved() {
	n, why := 0, w.saveRefusal
	for _, p := range w.parts {
		if p.hasUnsavedState() {
			n++
		}
	}
	if why == nil {
		why = ErrUnavailable
	}
	if n > 0 {
		w.client.report(fmt.Errorf("baton: the states of %d partitions of %q weren't handed over: %w", n, w.group, why))
	}
}

// survives prepares the next attempt, unless the session or the worker must end.
func (w *worker) survives(woken context.Context, err error, body fields, p *part) bool {
	switch e := asError(err); {
	case e.hasCode(410):
		return false
	case e.hasCode(409) && w.handle == "": // another worker has our name, or another number of partitions
		w.client.report(err)
		sleep(woken, w.pauseTime())
	case body["state_base64"] != nil && !e.passes() && e.Code != 401:
		w.client.report(err)
		_ = p.SetState(nil)
		p.hadState.Store(false) // the saved progress stays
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
	w.calm, w.justListed = answer.Seen == w.seen, true
	w.handle, w.seen, w.listed, w.until = answer.Session, answer.Seen, sent, w.rightUntil(sent, answer)
	fresh := w.until-now() > w.wait && w.ctx.Err() == nil
	listed := make(map[*part]bool, len(w.parts))
	for i := range answer.Partitions {
		item := &answer.Partitions[i]
		if w.yielded[item.Partition] == item.Epoch {
			// A relay had lost the cluster. An earlier attempt to yield may
			// still take effect, so only a new session can work safely.
			w.epochReturned = true
			return false
		}
		p := w.parts[item.Partition]
		if p == nil {
			p = &part{Term: w.newTerm(w.ctx, w.handle, item, nil), unread: item.StateBytes > 0}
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
		case fresh && p.mayBegin():
			p.retryAt, w.begun[p.Partition] = 0, p.Epoch
			hadState := p.hadState.Load()
			p.Term = w.newTerm(w.ctx, w.handle, item, p.State())
			p.hadState.CompareAndSwap(false, hadState)
			p.extend(w.until)
			p.busy.Store(true)
			w.running.Add(1)
			go w.serve(p)
		}
	}
	for _, p := range w.parts {
		if !listed[p] {
			p.over, p.vanished = true, true
			p.end(ErrLost)
			if p.unread { // a yield could complete a hand-off without that state
				delete(w.parts, p.Partition)
			}
		}
	}
	return true
}

func (w *worker) serve(p *part) {
	defer w.running.Done()
	began := now()
	switch reason, err := p.run(w.work); {
	case err == nil || errors.Is(err, reason):
	case reason != nil:
		w.client.report(err)
	case w.retries:
		p.retryAt = now() + p.pauses.failed(now()-began)
		w.showFailure(p, err)
	default:
		w.fail(err)
	}
	p.busy.Store(false)
	(*w.wake.Load())()
}

// showFailure tells the app and its operators. One attempt at the key is enough,
// because the next failure writes it again.
func (w *worker) showFailure(p *part, failure error) {
	w.client.report(fmt.Errorf("baton: partition %d of %q will be retried: %w", p.Partition, w.group, failure))
	body := p.scope().fields().with(fields{
		"op": "set", "key": fmt.Sprint("failing/partition-", p.Partition), "epoch": p.Epoch,
		"value": fields{"error": errorText(failure), "failures": p.pauses.failures}, "ttl_ms": failureShown.Milliseconds(),
	})
	ctx, cancel := context.WithTimeout(w.ctx, patience) // a move waits for this
	defer cancel()
	w.showing.Lock()
	defer w.showing.Unlock()
	_ = w.fork().post(ctx, statePath, body, attempt{least: patience, deadline: never}, nil)
}
