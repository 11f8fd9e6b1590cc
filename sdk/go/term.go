package baton

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// ErrTermEnded matches ErrHandoff, ErrLost, ErrExpired and ErrClosed with
// errors.Is.
var ErrTermEnded = errors.New("baton: the term has ended")

// The reasons for which a term ends.
var (
	ErrHandoff = fmt.Errorf("%w: a successor waits", ErrTermEnded)
	ErrLost    = fmt.Errorf("%w: the baton was taken away", ErrTermEnded)
	ErrExpired = fmt.Errorf("%w: the right ran out before a renewal", ErrTermEnded)
	ErrClosed  = fmt.Errorf("%w: the work has returned", ErrTermEnded)
)

// Term is one uninterrupted period in which this process holds a lock, runs a
// job, leads an election or owns a partition. It is safe for concurrent use.
type Term struct {
	// Epoch is the fencing token, which increases with each term. Send it with
	// your writes, so that your database can reject a former leader.
	Epoch uint64
	// Slot counts from 0, and is 0 without LeadOptions.Slots.
	Slot int
	// Partition counts from 0, and is 0 outside of LeadPartitions.
	Partition int

	session *session
	handle  string
	runKey  string     // set before the work of a Run begins
	saving  sync.Mutex // gives concurrent saves the same order here and in the cluster
	// A last state is on its way, and would replace any later save. Guarded by saving.
	isStateFinal bool

	ctx    context.Context
	cancel context.CancelFunc
	until  atomic.Int64 // by now()
	state  atomic.Pointer[Payload]
	ending sync.Once
	reason error
	why    string // as a relay explains the reason

	hadState atomic.Bool // it began with a state or has saved one
	// The work ran to completion, so a later run must not inherit its state.
	finished atomic.Bool
	failed   atomic.Bool // the work failed or ran too long while the term lasted

	runLimit       atomic.Pointer[overrunError] // nil without MaxRun
	isWorking      atomic.Bool                  // from the start of the work to its return, or to the release
	mayHaveNoticed atomic.Bool                  // the work has seen the term's end, or has a channel for it
}

func (s *session) newTerm(ctx context.Context, b machine.Begin) *Term {
	t := &Term{Epoch: b.Epoch, Slot: b.Slot, Partition: b.Partition, session: s, handle: b.Session}
	t.ctx, t.cancel = context.WithCancel(ctx)
	t.state.Store((*Payload)(&b.State))
	t.hadState.Store(b.HadState || len(b.State) > 0)
	t.extend(b.Until)
	return t
}

// noteFailure ignores work that fails after its term has ended, because it may
// only pass that on.
func (t *Term) noteFailure() {
	if t.ended() == nil {
		t.failed.Store(true)
	}
}

// takeResult returns what the work leaves for the successor.
func (t *Term) takeResult() machine.Result {
	t.saving.Lock()
	defer t.saving.Unlock()
	r := machine.Result{HadState: t.hadState.Load(), Finished: t.finished.Load(), Failed: t.failed.Load()}
	if state := t.State(); len(state) > 0 {
		r.State = stateWithKey(state, t.runKey)
	}
	t.isStateFinal = r.HadState || r.State != nil
	return r
}

// Check returns nil during the term, and afterwards the reason why it ended.
func (t *Term) Check() error {
	reason := t.ended()
	if reason != nil {
		t.mayHaveNoticed.Store(true)
	}
	return reason
}

// ended is Check for the library itself.
func (t *Term) ended() error {
	if t.left() > 0 && t.ctx.Err() == nil {
		return nil
	}
	if overrun := t.overrun(); overrun != nil {
		return t.endFor(overrun, "max_run")
	}
	return t.end(ErrExpired)
}

// Why returns "" during the term. Afterwards, it returns the specific cause that
// "baton why" shows, such as "demoted" or "outranked".
func (t *Term) Why() string {
	switch reason := t.Check(); {
	case reason == nil:
		return ""
	case t.why != "":
		return t.why
	case errors.Is(reason, ErrHandoff):
		return "handoff"
	case errors.Is(reason, ErrLost):
		return "unknown"
	case errors.Is(reason, ErrExpired):
		return "silent"
	default:
		return "closed"
	}
}

// Right returns the remaining lease time, or 0 if the term has ended. No other
// worker can lead during that time.
func (t *Term) Right() time.Duration {
	if left := t.left(); t.Check() == nil {
		return left
	}
	return 0
}

// State returns the value that the next leader will receive. Initially, this is
// the value that the previous leader left or saved, or nil.
func (t *Term) State() Payload { return *t.state.Load() }

// SetState sets the value to pass to the next leader. Bytes are passed unchanged,
// nil clears the state, and any other value is encoded as JSON. Baton receives
// the state only when the work returns, so a crash loses it.
func (t *Term) SetState(value any) error {
	state, err := newPayload(value)
	if err == nil {
		t.state.Store(&state)
	}
	return err
}

// Save is like SetState, but stores the state in the cluster so that it survives
// a crash. Saving nil erases it. You can still save during a hand-off. Once
// leadership has passed on, Save fails with the status STALE_EPOCH. It may also
// fail that way as soon as the work has returned.
func (t *Term) Save(ctx context.Context, value any) error {
	state, err := newPayload(value)
	if err != nil {
		return err
	}
	t.saving.Lock()
	if t.isStateFinal {
		t.saving.Unlock()
		return &Error{Status: "STALE_EPOCH", Message: "the work has returned, so its state is final", Code: 409}
	}
	t.hadState.CompareAndSwap(false, len(state) > 0)
	before, body := t.state.Swap(&state), t.saveRequest(state)
	t.saving.Unlock()
	err = t.call(ctx, body)
	if e := asError(err); e.hasCode(400) || e.hasCode(413) {
		t.state.CompareAndSwap(&state, before) // or the hand-over would be refused, too
	}
	return err
}

// Publish publishes up to 4 KiB of JSON for LeaderValue and Observe, until the
// term ends. A byte slice must already contain JSON, and nil removes the value.
func (t *Term) Publish(ctx context.Context, value any) error {
	text, err := newPayload(value)
	if err != nil {
		return err
	}
	return t.call(ctx, t.publishRequest(text))
}

func (t *Term) publishRequest(value Payload) fields {
	body := t.request("publish")
	body["value"] = json.RawMessage(value)
	return body
}

// Verify asks the cluster whether this term is still current.
func (t *Term) Verify(ctx context.Context) (bool, error) {
	return t.session.client.Verify(ctx, t.scope(), t.Epoch)
}

func (t *Term) scope() Scope {
	switch s := t.session; {
	case s.hasPartitions:
		return PartitionScope(s.group, t.Partition)
	case s.inRoom:
		return RoleScope(Scope{Room: s.group}, s.roleName)
	case s.roleName != "":
		return RoleScope(Scope{User: s.group}, s.roleName)
	case s.hasSlots:
		return SlotScope(s.group, s.pool, t.Slot)
	default:
		return Scope{User: s.group}
	}
}

// request has a sequence number, so that a late repeat can't undo a later request.
func (t *Term) request(op string) fields {
	return fields{"op": op, "session": t.handle, "epoch": t.Epoch, "sequence": t.session.sequence.Add(1)}
}

func (t *Term) saveRequest(state Payload) fields {
	body := t.request("save")
	if t.session.hasPartitions {
		body["partition"] = t.Partition
	}
	if len(state) > 0 {
		body["state_base64"] = stateWithKey(state, t.runKey)
	}
	return body
}

func (t *Term) call(ctx context.Context, body fields) error {
	return t.session.fork().call(ctx, sessionsPath, body, 0, t.session.client.options.Timeout, &struct{}{})
}

func (t *Term) rightUntil() time.Duration { return time.Duration(t.until.Load()) }

// left also counts MaxRun, because the lock passes on at that time.
func (t *Term) left() time.Duration {
	if limit := t.runLimit.Load(); limit != nil {
		return shorter(t.rightUntil(), limit.at) - now()
	}
	return t.rightUntil() - now()
}

// extend has one caller at a time. An earlier right holds even if a later answer gives less.
func (t *Term) extend(until time.Duration) {
	if int64(until) > t.until.Load() {
		t.until.Store(int64(until))
	}
}

// end returns the first reason, which may be the end of the caller's context.
func (t *Term) end(reason error) error { return t.endFor(reason, "") }

func (t *Term) endFor(reason error, why string) error {
	t.ending.Do(func() {
		if t.reason = t.ctx.Err(); t.reason == nil {
			t.reason, t.why = reason, why
			if why == "max_run" {
				t.failed.Store(true)
			}
		}
		t.cancel()
	})
	return t.reason
}

var endReasons = map[machine.Outcome]error{
	machine.Handoff: ErrHandoff, machine.Lost: ErrLost, machine.Expired: ErrExpired, machine.Stopped: context.Canceled,
}

func (t *Term) obey(end machine.End) { t.endFor(endReasons[end.Reason], end.Why) }
