//go:build !linux

package baton

import (
	"sync"
	"time"
)

var clock struct {
	sync.Mutex
	last   time.Time
	passed time.Duration
}

// now also counts while the machine sleeps. Only the wall clock shows that
// here, so setting it forward by over a second shortens a right, too.
func now() time.Duration {
	clock.Lock()
	defer clock.Unlock()
	t := time.Now()
	if !clock.last.IsZero() {
		step := t.Sub(clock.last)
		if wall := t.Round(0).Sub(clock.last.Round(0)); wall > step+time.Second {
			step = wall
		}
		clock.passed += step
	}
	clock.last = t
	return clock.passed
}
