//go:build !linux

package baton

import (
	"sync"
	"time"
)

var (
	clock    sync.Mutex
	lastRead = time.Now()
	passed   time.Duration
)

// now also counts while the machine sleeps. Only the wall clock shows that
// here, so setting it forward by over a second shortens a right, too.
func now() time.Duration {
	clock.Lock()
	defer clock.Unlock()
	t := time.Now()
	step := t.Sub(lastRead)
	if wall := t.Round(0).Sub(lastRead.Round(0)); wall > step+time.Second {
		step = wall
	}
	lastRead, passed = t, passed+step
	return passed
}
