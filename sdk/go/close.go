package baton

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A successor waits for the holder's close, and the holder's own connection is
// busy with a waiting renewal. A new one would cost more than the succession
// itself. So a client keeps one spare connection, and its closes share that.
const (
	// By this time, a new candidate has taken an idle connection for itself.
	spareAfter = 100 * time.Millisecond
	// Twice this may pass, and idle connections commonly last for a minute.
	spareEvery = 25 * time.Second
	// A close waits this long for the one before it, and then connects.
	closeQueueTime = 50 * time.Millisecond
	// A relay takes this many sessions in a request.
	closeBatchMax = 1024
)

// keepSpare asks about no users, which costs the cluster nothing. One candidate
// asks for all that use its relay.
func (s *candidate) keepSpare(ctx context.Context) {
	s.closes().spareDue.Store(int64(now() + spareAfter))
	for sleep(ctx, spareAfter); ctx.Err() == nil; sleep(ctx, spareEvery) {
		q, at := s.closes(), now()
		if due := q.spareDue.Load(); int64(at) >= due && q.spareDue.CompareAndSwap(due, int64(at+spareEvery)) {
			_ = s.client.newRoute(s.relay.Load()).post(ctx, "/v1/leader", fields{"users": []string{}}, patience, &struct{}{})
		}
	}
}

func (s *candidate) closes() *closeQueue { return &s.client.closes[s.relay.Load()] }

// A closeQueue gathers the closes for one relay while another is under way.
type closeQueue struct {
	mu       sync.Mutex
	last     *closeBatch
	spareDue atomic.Int64 // by now()
}

type closeBatch struct {
	sessions []string
	sender   *candidate // has the longest TTL, and so retries long enough for all
	sealed   bool
	done     chan struct{}
}

// closeWithOthers closes a session that leaves no state.
func (s *candidate) closeWithOthers(session string) {
	q := s.closes()
	q.mu.Lock()
	batch := q.last
	if batch == nil || batch.sealed || len(batch.sessions) == closeBatchMax {
		batch = &closeBatch{sender: s, done: make(chan struct{})}
		go q.send(batch, q.last)
		q.last = batch
	}
	batch.sessions = append(batch.sessions, session)
	if s.ttl > batch.sender.ttl {
		batch.sender = s
	}
	q.mu.Unlock()
	<-batch.done
}

func (q *closeQueue) send(batch, before *closeBatch) {
	defer close(batch.done)
	if before != nil {
		late := time.NewTimer(closeQueueTime)
		defer late.Stop()
		select {
		case <-before.done:
		case <-late.C:
		}
	}
	q.mu.Lock()
	batch.sealed = true
	q.mu.Unlock()
	_ = batch.sender.close(fields{"sessions": batch.sessions})
}
