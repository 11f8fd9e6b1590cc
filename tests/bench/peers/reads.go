// The reads of `./dev bench servers`, for each client library in Go.
// library_load.mjs and library_load.py do the same in their languages.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A plan comes from sides.py, in the file that follows the work's name.
type plan struct {
	Leaders []knownLeader
	Callers int
	WarmS   float64 `json:"warm_s"`
	Seconds float64
	Locks   int
}

type knownLeader struct {
	User, Device string
	Epoch        uint64
	// Verify asks about Claimed, which is a wrong epoch for some users.
	Claimed uint64
}

// A read asks about one user, and returns whether the answer was right.
type read func(knownLeader) (bool, error)

func readPlan() (p plan) {
	text, err := os.ReadFile(flag.Arg(1))
	must(err)
	must(json.Unmarshal(text, &p))
	return p
}

func ownCPU() time.Duration {
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// callFor returns the number of calls. Each caller makes at least one.
func (p plan) callFor(seconds float64, call read) float64 {
	end := time.Now().Add(time.Duration(seconds * float64(time.Second)))
	var calls atomic.Int64
	var all sync.WaitGroup
	for i := 0; i < p.Callers; i++ {
		all.Add(1)
		go func() {
			defer all.Done()
			for more := true; more; more = time.Now().Before(end) {
				known := p.Leaders[int(calls.Add(1))%len(p.Leaders)]
				right, err := call(known)
				must(err)
				if !right {
					log.Fatal("a wrong answer about ", known.User)
				}
			}
		}()
	}
	all.Wait()
	return float64(calls.Load())
}

func (p plan) measureReads(call read) {
	p.callFor(p.WarmS, call)
	start, before := time.Now(), ownCPU()
	calls := p.callFor(p.Seconds, call)
	report(map[string]float64{
		"total":         calls,
		"per_second":    calls / time.Since(start).Seconds(),
		"caller_cpu_us": (ownCPU() - before).Seconds() * 1e6 / calls,
	})
}
