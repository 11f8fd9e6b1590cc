package baton

import (
	"container/heap"
	"sync"
	"time"
)

// Timers stand still while the computer sleeps, so the alarms read the clock this often.
const lookEvery = 250 * time.Millisecond

// An alarm calls ring in a new goroutine at a reading of now().
type alarm struct {
	ring     func()
	at       time.Duration
	index    int // in the queue
	isQueued bool
}

// alarms serves all alarms of a client with one timer, which runs only while an
// alarm is set.
type alarms struct {
	mu      sync.Mutex // also guards each alarm
	queue   alarmQueue
	timer   *time.Timer
	timerAt time.Duration // by now(); 0 unless the timer runs
}

// set moves an alarm. Setting it to never turns it off.
func (s *alarms) set(a *alarm, at time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.isQueued {
		heap.Remove(&s.queue, a.index)
	}
	if a.at = at; at != never {
		heap.Push(&s.queue, a)
		if s.timerAt == 0 || at < s.timerAt {
			s.startTimer()
		}
	}
}

func (s *alarms) startTimer() {
	at := now()
	s.timerAt = shorter(s.queue[0].at, at+lookEvery)
	if s.timer == nil {
		s.timer = time.AfterFunc(s.timerAt-at, s.ringDue)
	} else {
		s.timer.Reset(s.timerAt - at)
	}
}

func (s *alarms) ringDue() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at := now(); len(s.queue) > 0 && s.queue[0].at <= at; {
		go heap.Pop(&s.queue).(*alarm).ring()
	}
	if s.timerAt = 0; len(s.queue) > 0 {
		s.startTimer()
	}
}

// alarmQueue is a heap with the earliest alarm first.
type alarmQueue []*alarm

func (q alarmQueue) Len() int           { return len(q) }
func (q alarmQueue) Less(i, j int) bool { return q[i].at < q[j].at }

func (q alarmQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

func (q *alarmQueue) Push(item any) {
	a := item.(*alarm)
	a.index, a.isQueued = len(*q), true
	*q = append(*q, a)
}

func (q *alarmQueue) Pop() any {
	last := len(*q) - 1
	a := (*q)[last]
	(*q)[last], a.isQueued = nil, false
	*q = (*q)[:last]
	return a
}
