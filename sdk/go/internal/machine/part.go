package machine

import "time"

type phase int

const (
	unread phase = iota // the predecessor's state is still in the cluster
	ready
	working
	stopping
	resting
)

// saveOutcome is the outcome of leaving a state in the cluster for the next holder.
type saveOutcome int

const (
	notSaved saveOutcome = iota
	saved
	saveRefused
)

// A part is a partition under one epoch, from its grant until it is passed on.
type part struct {
	Result
	partition int
	epoch     uint64
	phase     phase
	until     time.Duration // the end of its term's right
	over      Outcome       // why the worker must yield it: Handoff or Lost
	save      saveOutcome
	isOverdue bool // it was lost while its work was still stopping for a hand-off
}

func (p *part) isUnread() bool  { return p.phase == unread }
func (p *part) isRunning() bool { return p.phase == working || p.phase == stopping }
func (p *part) needsSave() bool { return p.save == notSaved && (p.State != nil || p.mustErase()) }
func (p *part) isUnsaved() bool { return p.isUnread() || p.needsSave() }
func (p *part) isRefused() bool { return p.save == saveRefused }

// nextRequest is for a part that is unread, or must be yielded.
func (p *part) nextRequest() Request {
	if p.isUnread() {
		return Request{Op: "renew", Partition: &p.partition}
	}
	// The session may still hold a partition that has vanished from an answer. No
	// hand-off waits then, so the yield alone would drop the state.
	if p.mustErase() || p.over == Lost && p.needsSave() {
		return p.saveRequest(false)
	}
	return Request{Op: "yield", Partition: &p.partition, Epoch: p.epoch, State: p.State}
}

// saveRequest leaves the state for the next holder, or erases the saved state.
func (p *part) saveRequest(finished bool) Request {
	save := Request{Op: "save", Partition: &p.partition, Epoch: p.epoch}
	if p.State != nil {
		save.State, save.Stopped, save.Finished = p.State, true, finished
	}
	return save
}

// parts keeps the order of the grants, so that the machine is deterministic.
type parts struct {
	all      []*part
	byNumber map[int]*part
}

// need returns the partition's part, which may be from an earlier grant.
func (s *parts) need(grant Grant) *part {
	p := s.byNumber[grant.Partition]
	if p == nil {
		p = &part{partition: grant.Partition, epoch: grant.Epoch, phase: ready}
		if grant.StateBytes > 0 {
			p.phase = unread
		}
		s.all, s.byNumber[p.partition] = append(s.all, p), p
	}
	return p
}

func (s *parts) find(matches func(*part) bool) *part {
	for _, p := range s.all {
		if matches(p) {
			return p
		}
	}
	return nil
}

func (s *parts) has(matches func(*part) bool) bool { return s.find(matches) != nil }

func (s *parts) remove(matches func(*part) bool) {
	kept := s.all[:0]
	for _, p := range s.all {
		if matches(p) {
			delete(s.byNumber, p.partition)
		} else {
			kept = append(kept, p)
		}
	}
	s.all = kept
}
