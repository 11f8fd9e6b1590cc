package baton

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// A lockName identifies a baton or a pool. As a context's key, it finds the
// innermost term of that lock.
type lockName struct {
	account               any // stands for the cluster and the namespace
	group, pool, roleName string
	inRoom, hasSlots      bool
}

func (c *Client) lockName(group string, o LeadOptions) lockName {
	return lockName{c.account, group, o.Pool, o.Role, o.inRoom, o.Slots > 0}
}

// checkReentry returns an error if a call could only wait for its own callers.
func (c *Client) checkReentry(ctx context.Context, group string, o LeadOptions) error {
	name, held := c.lockName(group, o), 0
	for term, ok := ctx.Value(name).(*Term); ok; term, ok = term.ctx.Value(name).(*Term) {
		if term.isWorking.Load() {
			held++
		}
	}
	if held == 0 || held < o.Slots {
		return nil
	}
	return &Error{Status: "INVALID", Message: fmt.Sprintf("this context already holds the lock %q, so a nested call would wait for itself", group)}
}

// warnOfReentry is for Lead and Once, which wait anyway. safe names their safe form.
func (c *Client) warnOfReentry(ctx context.Context, group string, o LeadOptions, safe string) {
	if err := c.checkReentry(ctx, group, o); err != nil && o.Wait >= 0 {
		c.warn("nested", group, fmt.Errorf("%w; %s fails instead", err, safe))
	}
}

type lockSlot struct {
	lockName
	slot int
}

// holders has the terms under which this process works, for all its clients.
var holders = struct {
	sync.Mutex
	terms map[lockSlot]*Term
}{terms: map[lockSlot]*Term{}}

// noteHolder adds a term to holders. It is safe to call remove repeatedly.
func noteHolder(t *Term) (remove func()) {
	key := lockSlot{t.session.lockName, t.Slot}
	holders.Lock()
	defer holders.Unlock()
	holders.terms[key] = t
	return func() {
		holders.Lock()
		defer holders.Unlock()
		if holders.terms[key] == t {
			delete(holders.terms, key)
		}
	}
}

// holdersOf returns the term of each slot, or nil unless this process holds them all.
func holdersOf(name lockName, slots int) (terms []*Term) {
	holders.Lock()
	defer holders.Unlock()
	for slot := 0; slot == 0 || slot < slots; slot++ {
		term := holders.terms[lockSlot{name, slot}]
		if term == nil {
			return nil
		}
		terms = append(terms, term)
	}
	return terms
}

// watchWait warns if the same work in this process still holds the lock after the
// client's timeout. A nested call without the holder's context looks like any other
// caller, so it can't be refused.
func (c *Client) watchWait(group string, o LeadOptions) (stop func()) {
	terms := holdersOf(c.lockName(group, o), o.Slots)
	if terms == nil {
		return func() {}
	}
	timer := time.AfterFunc(c.options.Timeout, func() {
		for _, term := range terms {
			if !term.isWorking.Load() || term.ended() != nil {
				return
			}
		}
		c.warn("waiting", group, fmt.Errorf("baton: a call is still waiting for the lock %q, which this process holds; check for a missing Release or a nested lock", group))
	})
	return func() { timer.Stop() }
}
