package machine

import "time"

const (
	// With this "seen", a close leaves a grant's state to the next holder.
	nothingSeen = "0.0.0"
	// A lock that is released within this time costs no renewal.
	brief = 20 * time.Millisecond
	// A holder wants its next answer while this much of the TTL is left.
	reservePercent = 87
)

// LockOptions configure a Lock.
type LockOptions struct {
	TTL        time.Duration
	Relays     int           // how many the client has
	WaitUntil  time.Duration // the end of the wait for another holder
	RetryUntil time.Duration // the end of the wait for a relay's answer
}

// Lock waits for a baton or a slot, holds it for one term, and passes it on.
type Lock struct {
	base
	timing    Timing
	options   LockOptions
	roles     []Role        // the open sessions: one for each slot until a grant, then only one
	until     time.Duration // the end of the right
	resumeAt  time.Duration // the end of the pause before the next request
	undecided int           // attempts in a row that showed neither a holder nor a usable grant
	hasMoved  bool          // another session may have led, so the term's state is outdated
	outcome   Outcome       // without an outcome, the machine queues again after a close
}

// NewLock returns a machine that waits for Start.
func NewLock(o LockOptions) *Lock {
	return &Lock{base: base{state: StateOpening}, timing: NewTiming(o.TTL), options: o, resumeAt: Never}
}

// Holds reports whether the session has the baton.
func (m *Lock) Holds() bool { return m.state == StateLeading || m.state == StateStopping }

func (m *Lock) contends() bool {
	return m.state == StateOpening || m.state == StateWaiting || m.state == StateGranted
}

// WakeAt returns when the machine needs a Tick.
func (m *Lock) WakeAt() time.Duration {
	if m.Holds() {
		return min(m.resumeAt, m.until)
	}
	return m.resumeAt
}

// Step applies an event, and returns the actions that follow from it. The next
// Step reuses that slice.
func (m *Lock) Step(now time.Duration, event Event) []Action {
	m.now, m.actions = now, m.actions[:0]
	if m.Holds() && now >= m.until {
		m.lose(Expired, "")
	}
	switch e := event.(type) {
	case Start:
		m.request(m.answerBy())
	case Tick:
		if now >= m.resumeAt {
			m.request(m.answerBy())
		}
	case Answered:
		m.onAnswer(e)
	case Failed:
		m.onFailure(e.Failure)
	case Stop:
		m.onStop()
	case Returned:
		m.decide(Released)
		m.close(m.handOver(e.Result), StateClosing)
	case Closed:
		m.onClosed()
	}
	return m.actions
}

// decide keeps the first outcome.
func (m *Lock) decide(outcome Outcome) {
	if m.outcome == "" {
		m.outcome = outcome
	}
}

func (m *Lock) onAnswer(a Answered) {
	if took := m.now - a.Sent; (m.Holds() || m.contends()) && m.timing.noteLatency(took) {
		m.emit(Late{took})
	}
	switch {
	case m.Holds():
		m.keep(a)
	case m.state == StateGranted:
		m.confirm(a)
	case m.contends():
		m.choose(a)
	case m.state == StateLost:
		m.hasMoved = m.hasMoved || a.Roles[0].Epoch != m.roles[0].Epoch
	}
}

func (m *Lock) onFailure(failure Outcome) {
	switch {
	case m.Holds() && failure == Gone:
		m.lose(Lost, "")
	case m.Holds():
		// A right outlasts any error, and another relay may renew it.
		m.request(m.now)
	case !m.contends():
	case failure == Held || failure == Refused:
		m.decide(failure)
		m.withdraw()
	case failure == Gone:
		m.roles = nil
		m.countUndecided()
		m.withdraw()
	default:
		m.tryAgain(false)
	}
}

func (m *Lock) onStop() {
	if m.Holds() {
		m.endTerm(Stopped, "")
		return
	}
	m.decide(Cancelled)
	// Only the answer to an open tells which sessions to close.
	isOpenPending := m.state == StateOpening && m.resumeAt == Never
	if m.contends() && !isOpenPending {
		m.withdraw()
	}
}

func (m *Lock) onClosed() {
	switch {
	case m.state == StateChoosing:
		m.useGrant()
	case m.outcome != "":
		m.state = StateClosed
		m.emit(Done{Outcome: m.outcome})
	default:
		m.state = StateOpening
		m.emit(Open{NewID: true})
	}
}

// Before the term

// takeRoles returns the index of the best grant, or -1. It prefers a grant with
// a predecessor's state.
func (m *Lock) takeRoles(roles []Role) (won int, hasErrors bool) {
	before := m.roles
	m.roles, won = nil, -1
	for i, role := range roles {
		if role.Slot == 0 {
			role.Slot = i // only the answer to an open numbers the slots
		}
		if role.Session == "" && i < len(before) {
			role.Session = before[i].Session
		}
		if role.Leads && (won < 0 || roles[won].State == nil && role.State != nil) {
			won = i
		}
		hasErrors = hasErrors || role.Error != ""
		m.roles = append(m.roles, role)
	}
	return won, hasErrors
}

func (m *Lock) choose(a Answered) {
	switch won, hasErrors := m.takeRoles(a.Roles); {
	case m.outcome != "":
		m.withdraw()
	case won >= 0:
		grant := m.roles[won]
		others := append(m.roles[:won], m.roles[won+1:]...)
		m.roles, m.until = []Role{grant}, m.timing.rightUntil(a.Sent, grant)
		m.close(unusedCloses(others), StateChoosing)
	case hasErrors:
		// A repeated open renews the living sessions, and replaces the others.
		pauses := m.state == StateOpening
		m.state = StateOpening
		m.tryAgain(pauses)
	case m.now >= m.options.WaitUntil:
		m.decide(Held)
		m.withdraw()
	default:
		m.state, m.undecided = StateWaiting, 0
		m.proceed(a.Crowded, m.answerBy())
	}
}

// confirm takes the renewal of a grant whose right was too short.
func (m *Lock) confirm(a Answered) {
	grant, role := m.roles[0], a.Roles[0]
	if role.Epoch != grant.Epoch {
		m.roles[0] = role
		m.countUndecided()
		m.withdraw()
		return
	}
	role.Slot, role.State = grant.Slot, grant.State
	m.roles[0], m.until = role, m.timing.rightUntil(a.Sent, role)
	m.useGrant()
}

func (m *Lock) useGrant() {
	grant, isFresh := m.roles[0], m.timing.isFresh(m.now, m.until)
	switch {
	case m.outcome != "" || grant.YieldMs > 0 || !isFresh && m.timing.isTooSlow():
		// The grant is of no use here, so pass it on.
		m.countUndecided()
		m.withdraw()
	case isFresh:
		m.state, m.resumeAt = StateLeading, m.now+brief
		m.emit(Begin{Session: grant.Session, Slot: grant.Slot, Epoch: grant.Epoch, State: grant.State, Until: m.until})
	default:
		pauses := m.state == StateGranted
		m.state = StateGranted
		m.tryAgain(pauses)
	}
}

// countUndecided gives each relay an attempt, however short the wait is. One
// more attempt makes up for an idle connection that has died.
func (m *Lock) countUndecided() {
	if m.undecided++; m.undecided > m.options.Relays && m.now >= m.options.RetryUntil {
		m.decide(Unavailable)
	}
}

func (m *Lock) tryAgain(pauses bool) {
	if m.countUndecided(); m.outcome != "" {
		m.withdraw()
	} else {
		m.proceed(pauses, m.now)
	}
}

// withdraw closes the sessions before any work has begun.
func (m *Lock) withdraw() { m.close(unusedCloses(m.roles), StateClosing) }

// During the term

func (m *Lock) keep(a Answered) {
	role := a.Roles[0]
	if role.Epoch != m.roles[0].Epoch {
		m.hasMoved = true
		m.lose(Lost, role.EndReason)
		return
	}
	m.roles[0].Seen = role.Seen
	// An earlier right holds even if a later answer gives less.
	m.until = max(m.until, m.timing.rightUntil(a.Sent, role))
	m.emit(Extend{m.until})
	if role.YieldMs > 0 {
		m.endTerm(Handoff, role.EndReason)
	}
	m.proceed(a.Crowded, m.answerBy())
}

// endTerm lets the renewals go on, because the work needs its right while it stops.
func (m *Lock) endTerm(reason Outcome, why string) {
	if m.state == StateLeading {
		m.state = StateStopping
		m.emit(End{Reason: reason, Why: why})
	}
}

// lose ends the renewals, which would keep the baton from the other candidates.
func (m *Lock) lose(reason Outcome, why string) {
	m.endTerm(reason, why)
	m.state, m.outcome, m.resumeAt = StateLost, reason, Never
}

func (m *Lock) handOver(r Result) []Request {
	session, epoch := m.roles[0].Session, m.roles[0].Epoch
	closing := Request{Op: "close", Session: session}
	if r.Failed {
		closing.EndReason = "failed"
	} else if m.outcome == Expired {
		closing.EndReason = "lease_expired"
	}
	switch {
	case m.hasMoved:
		return unusedCloses([]Role{{Session: session}})
	case r.State != nil:
		closing.Epoch, closing.State, closing.Finished = epoch, r.State, r.Finished
	case r.mustErase():
		return []Request{{Op: "save", Session: session, Epoch: epoch}, closing}
	}
	return []Request{closing}
}

// Requests

func (m *Lock) proceed(pauses bool, answerBy time.Duration) {
	if !pauses {
		m.request(answerBy)
		return
	}
	m.resumeAt = m.now + m.timing.pause
	if !m.Holds() && m.now < m.options.WaitUntil {
		m.resumeAt = min(m.resumeAt, m.options.WaitUntil)
	}
}

func (m *Lock) request(answerBy time.Duration) {
	m.resumeAt = Never
	if m.state == StateOpening {
		m.emit(Open{})
		return
	}
	renew := Renew{AnswerBy: answerBy}
	for i := range m.roles {
		renew.Sessions = append(renew.Sessions, m.roles[i].Session)
	}
	// Without "seen", each answer with a grant also contains its state.
	if m.Holds() {
		renew.Seen = m.roles[0].Seen
	}
	m.emit(renew)
}

// answerBy returns until when the next renewal may wait for news.
func (m *Lock) answerBy() time.Duration {
	wanted := max(m.options.WaitUntil, m.now)
	if m.Holds() {
		wanted = max(m.until-m.timing.TTL*reservePercent/100, m.now+m.timing.Wait/10)
	}
	return min(wanted, m.now+m.timing.Wait)
}

func (m *Lock) close(requests []Request, state State) {
	m.state, m.resumeAt = state, Never
	if state == StateClosing {
		m.roles = nil
	}
	if len(requests) > 0 {
		m.emit(Close{Requests: requests, Hurry: m.outcome == Unavailable})
	} else {
		m.onClosed()
	}
}

// unusedCloses lets sessions without a term pass on the states of their grants,
// seen or not.
func unusedCloses(roles []Role) (closes []Request) {
	var unseen []Listed
	for _, role := range roles {
		if role.State != nil {
			closes = append(closes, Request{Op: "close", Session: role.Session, Epoch: role.Epoch, State: role.State})
		} else if role.Session != "" {
			unseen = append(unseen, Listed{role.Session, nothingSeen})
		}
	}
	if unseen != nil {
		closes = append(closes, Request{Op: "close", Sessions: unseen})
	}
	return closes
}
