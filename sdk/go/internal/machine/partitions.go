package machine

import "time"

// A worker that can't save its states waits this long for each request to yield.
const leaveWait = 5 * time.Second

// PartitionsOptions configure Partitions.
type PartitionsOptions struct {
	TTL     time.Duration
	Timeout time.Duration // the client's
	Weight  int
	Keep    bool
}

// Partitions is one session of a worker. It sends one request at a time, because
// each answer lists all its partitions: so the last answer is the truth.
type Partitions struct {
	base
	Session string
	Until   time.Duration // the end of the longest right so far

	timing         Timing
	options        PartitionsOptions
	parts          parts
	yielded, begun map[int]uint64 // the last such epoch of each partition
	pending        *Request
	seen           string
	isCalm         bool          // the last answer had no news, so the next renewal may wait
	listedAt       time.Duration // when the last list of partitions arrived
	hasYielded     bool          // the cluster may have asked for another partition since that list
	weight         *int          // in the cluster; nil after an update without an answer
	stalledAt      time.Duration // once all work has stopped: since when no state has gone out
	isReplaced     bool          // the session is alive, but a new session has to replace it
	resumeAt       time.Duration // the end of the pause before the next request
	expiresAt      time.Duration // no term expires before this time
	outcome        Outcome
}

// NewPartitions returns a machine that waits for Start.
func NewPartitions(o PartitionsOptions) *Partitions {
	return &Partitions{
		base: base{state: StateOpening}, timing: NewTiming(o.TTL), options: o, weight: &o.Weight,
		parts: parts{byNumber: map[int]*part{}}, yielded: map[int]uint64{}, begun: map[int]uint64{},
		stalledAt: Never, resumeAt: Never, expiresAt: Never,
	}
}

// WakeAt returns when the machine needs a Tick.
func (m *Partitions) WakeAt() time.Duration { return min(m.resumeAt, m.expiresAt) }

// Step applies an event, and returns the actions that follow from it.
func (m *Partitions) Step(now time.Duration, event Event) []Action {
	m.now, m.actions = now, nil
	if now >= m.expiresAt {
		m.expireTerms()
	}
	if now >= m.resumeAt {
		m.resumeAt = Never
	}
	switch e := event.(type) {
	case Answered:
		m.onAnswer(e)
	case Failed:
		m.onFailure(e.Failure)
	case Returned:
		m.onReturn(e)
	case Stop:
		m.stop(Stopped)
	case Closed:
		m.finish()
	}
	if m.pending == nil && m.resumeAt == Never {
		m.advance()
	}
	return m.actions
}

// Events

// takePending returns the request that has just ended, and the part that it named.
func (m *Partitions) takePending() (request *Request, p *part) {
	if request, m.pending = m.pending, nil; request.Partition != nil {
		p = m.parts.byNumber[*request.Partition]
	}
	return request, p
}

func (m *Partitions) onAnswer(a Answered) {
	request, p := m.takePending()
	switch request.Op {
	case "yield":
		m.parts.remove(func(other *part) bool { return other == p })
		m.yielded[p.partition], m.hasYielded = p.epoch, true
		m.notePassedOn()
		return
	case "save":
		m.noteSave(p, saved)
		return
	case "open":
		m.Session, m.state = a.Role.Session, StateServing
		if m.outcome != "" {
			m.state = StateLeaving
		}
	case "update":
		m.weight = request.Weight
	}
	if took := m.now - a.Sent; m.timing.noteLatency(took) {
		m.emit(Late{took})
	}
	m.isCalm, m.seen = request.Op != "open" && a.Role.Seen == m.seen, a.Role.Seen
	if a.Crowded && m.isCalm {
		m.resumeAt = m.now + m.timing.pause
	}
	m.takeList(a.Role, m.timing.rightUntil(a.Sent, *a.Role), p)
}

func (m *Partitions) onFailure(failure Outcome) {
	switch request, p := m.takePending(); {
	case failure == Retry:
	case failure == Gone:
		m.drain()
	case request.Op == "save" && (p.mustErase() || p.over == Lost && failure == Conflict):
		// Older relays have nothing to erase, and a lost partition refuses the save.
		if p.isOverdue && !p.mustErase() {
			m.emit(Unsaved{1})
		}
		m.noteSave(p, saved)
	case request.Op == "save":
		if p.over == Lost {
			m.emit(Report{})
		}
		m.noteSave(p, saveRefused)
	case request.Op == "yield" && request.State != nil:
		// The next attempt goes without the refused state.
		p.State, p.HadState = nil, false
		m.emit(Report{})
	case request.Op == "open" && failure == Conflict:
		// Another worker has our name, or the others still have another count.
		m.resumeAt = m.now + m.timing.pause
		m.emit(Report{})
	default:
		m.stop(Refused)
		m.drain()
	}
}

func (m *Partitions) onReturn(r Returned) {
	p := m.parts.byNumber[r.Partition]
	p.Result, p.phase = r.Result, resting
	if r.Expired {
		p.phase = ready
	}
	m.interrupt()
}

// stop lets the renewals go on, because the work needs its right while it stops.
func (m *Partitions) stop(outcome Outcome) {
	if m.outcome != Refused {
		m.outcome = outcome
	}
	if m.state == StateServing {
		m.state = StateLeaving
	}
	m.endAllTerms(Stopped)
	m.interrupt()
}

// interrupt ends a pause or a waiting renewal, because there may be something to send.
func (m *Partitions) interrupt() {
	m.resumeAt = Never
	if m.pending != nil && m.pending.Wait > 0 {
		m.pending = nil
		m.emit(Cancel{})
	}
}

// Terms

// takeList begins, extends and ends terms. The request asked for the state of read.
func (m *Partitions) takeList(role *Role, until time.Duration, read *part) {
	m.listedAt, m.hasYielded, m.Until = m.now, false, max(m.Until, until)
	epochs := make(map[int]uint64, len(role.Partitions))
	for _, grant := range role.Partitions {
		if m.yielded[grant.Partition] == grant.Epoch {
			// A yielded epoch returns after a relay had lost the cluster. An earlier
			// attempt to yield may still take effect, so only a new session works safely.
			m.isReplaced = true
			m.drain()
			return
		}
		epochs[grant.Partition] = grant.Epoch
	}
	for _, p := range m.parts.all {
		if epochs[p.partition] != p.epoch {
			p.isOverdue = p.isOverdue || p.over == Handoff && p.phase == stopping
			p.over = Lost
			m.endTerm(p, Lost, role.EndReason)
		}
	}
	// A yield could complete a hand-off without the unread state.
	m.parts.remove(func(p *part) bool { return p.over == Lost && p.isUnread() })
	if len(role.Partitions) > 0 {
		m.emit(Extend{until})
	}
	for _, grant := range role.Partitions {
		p := m.parts.need(grant)
		if p.epoch != grant.Epoch {
			continue
		}
		if p == read {
			p.State, p.phase = grant.State, ready
		}
		p.until = max(p.until, until)
		if grant.YieldMs > 0 {
			p.over = Handoff
			m.endTerm(p, Handoff, role.EndReason)
		} else if p.phase == ready && p.over == "" {
			m.beginTerm(p, until)
		}
	}
	m.expireTerms()
}

func (m *Partitions) beginTerm(p *part, until time.Duration) {
	if m.state == StateServing && m.timing.isFresh(m.now, until) {
		p.phase, p.until, m.begun[p.partition] = working, until, p.epoch
		m.emit(Begin{Partition: p.partition, Epoch: p.epoch, State: p.State, HadState: p.HadState, Until: until})
	}
}

func (m *Partitions) endTerm(p *part, reason Outcome, why string) {
	if p.phase == working {
		p.phase = stopping
		m.emit(End{Partition: p.partition, Reason: reason, Why: why})
	}
}

func (m *Partitions) endAllTerms(reason Outcome) {
	for _, p := range m.parts.all {
		m.endTerm(p, reason, "")
	}
	m.expiresAt = Never
}

func (m *Partitions) expireTerms() {
	m.expiresAt = Never
	for _, p := range m.parts.all {
		if m.now >= p.until {
			m.endTerm(p, Expired, "")
		} else if p.phase == working {
			m.expiresAt = min(m.expiresAt, p.until)
		}
	}
}

func (m *Partitions) drain() {
	m.state = StateDraining
	m.endAllTerms(Lost)
}

// Requests

// advance sends the most urgent request.
func (m *Partitions) advance() {
	switch isIdle := !m.parts.has((*part).isRunning); {
	case m.state == StateOpening && m.outcome != "":
		m.finish()
	case m.state == StateOpening:
		m.send(Request{Op: "open"})
	case m.state == StateServing:
		m.send(m.nextRequest(false))
	case m.state == StateLeaving && (!isIdle || m.owesStates()):
		m.send(m.nextRequest(isIdle))
	case m.state == StateLeaving, m.state == StateDraining && isIdle:
		m.close()
	}
}

func (m *Partitions) nextRequest(hasStopped bool) Request {
	isLeaving, weight := m.state == StateLeaving, m.options.Weight
	if isLeaving && !m.options.Keep || m.timing.isTooSlow() {
		weight = 0
	}
	if m.weight == nil || *m.weight != weight {
		m.weight = nil
		return Request{Op: "update", Weight: &weight}
	}
	if p := m.parts.find(func(p *part) bool { return p.over != "" && !p.isRunning() }); p != nil {
		return p.nextRequest()
	}
	if p := m.parts.find((*part).isUnread); p != nil {
		return p.nextRequest()
	}
	switch unasked := m.parts.find((*part).needsSave); {
	case hasStopped && unasked != nil && !m.hasYielded:
		return unasked.saveRequest(unasked.Finished)
	case !m.isCalm:
		return Request{Op: "renew"}
	case isLeaving:
		return Request{Op: "renew", Seen: m.seen, Wait: m.timing.pause}
	}
	return Request{Op: "renew", Seen: m.seen, Wait: m.timing.Wait}
}

func (m *Partitions) send(request Request) {
	m.pending, m.isCalm = &request, false
	m.emit(Send{request})
}

func (m *Partitions) noteSave(p *part, save saveOutcome) {
	p.save, p.HadState = save, false
	m.notePassedOn()
}

// notePassedOn puts renewals into a long row of yields and saves, which bring no right.
func (m *Partitions) notePassedOn() {
	m.stalledAt = Never
	if m.now-m.listedAt > m.timing.Wait/2 {
		m.send(Request{Op: "renew"})
	}
}

// owesStates reports whether a worker that has stopped may still hand a state over.
func (m *Partitions) owesStates() bool {
	m.stalledAt = min(m.stalledAt, m.now)
	stalled := m.now - m.stalledAt
	if m.parts.has(func(p *part) bool { return p.isUnsaved() || p.isRefused() && p.over != "" }) {
		return stalled <= max(leaveWait, m.options.Timeout)
	}
	// A successor may still ask for a state that the cluster refused to keep.
	return m.parts.has((*part).isRefused) && !m.options.Keep && stalled <= leaveWait
}

func (m *Partitions) close() {
	var requests []Request
	unsaved := 0
	for _, p := range m.parts.all {
		if p.isUnsaved() {
			unsaved++
		}
		if m.isReplaced && p.needsSave() {
			requests = append(requests, p.saveRequest(false)) // the next session runs even finished work again
		}
	}
	if unsaved > 0 && m.state == StateLeaving {
		m.emit(Unsaved{unsaved})
	}
	if m.parts.has((*part).isRefused) {
		m.emit(Report{})
	}
	if m.Session == "" {
		m.finish()
		return
	}
	m.state = StateClosing
	last := Request{Op: "close", Detach: m.options.Keep && m.outcome != "", Begun: m.begun}
	m.emit(Close{Requests: append(requests, last)})
}

func (m *Partitions) finish() {
	if m.state = StateClosed; m.outcome == "" {
		m.outcome = Reopen
	}
	m.emit(Done{Outcome: m.outcome})
}
