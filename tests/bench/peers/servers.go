// The works of `./dev bench servers`. baton_load and etcd_load both run this
// code, each with its own client library behind it.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var (
	scopes   = flag.Int("scopes", 100, "elections")
	rounds   = flag.Int("rounds", 100, "repetitions")
	hosts    = flag.Int("hosts", 1, "clients that the holders are spread over, and likewise the successors; lock: contenders")
	audience = flag.Int("audience", 100, "stream: watchers")
	every    = flag.Duration("every", 0, "time between two holders' closes")
	front    = flag.String("front", "", "pid of the server that the clients connect to")
	behind   = flag.String("behind", "", "pids of the other servers, with commas")
)

// In etcd, a watch from a past revision gets events only when the server has
// synced it, which happens every 100 ms. A successor that has waited for long
// isn't delayed by that, so each round of successions begins with a rest.
const rest = 150 * time.Millisecond

var background = context.Background()

// A service is Baton or etcd.
type service interface {
	newHost(name string) host
	// awaitSuccessors returns when each scope has a holder and a successor.
	awaitSuccessors(scopes []string)
}

// A host is one of the app's servers: a client with its own connections.
type host interface {
	// lead waits for its turn, calls work, and then gives up the scope.
	lead(scope string, work func())
	// lock calls work under a lock, as the library's manual shows it.
	lock(name string, work func())
	// watch returns when the service has the watch. From then on, it reports
	// each change of a scope's leader.
	watch(ctx context.Context, changed func(change))
	close()
}

type change struct {
	scope    string
	revision uint64
}

// Names of scopes begin with this, so that runs can share a cluster.
var scopePrefix = fmt.Sprintf("run%d-", os.Getpid())

// A shift has a worker for each scope. Its clients are new, as after a deploy,
// so a holder can't close over a connection that an earlier shift has left.
type shift struct {
	hosts         []host
	stops         []chan struct{}
	began         []time.Time
	leading, gone sync.WaitGroup
}

func (s *shift) end() {
	s.gone.Wait()
	for _, h := range s.hosts {
		h.close()
	}
}

// A rota lets shifts replace each other.
type rota struct {
	service
	scopes  []string
	shifts  int
	holders *shift
}

func newRota(s service) *rota {
	r := &rota{service: s}
	for i := 0; i < *scopes; i++ {
		r.scopes = append(r.scopes, fmt.Sprint(scopePrefix, i))
	}
	r.holders = r.newShift()
	r.holders.leading.Wait()
	return r
}

func (r *rota) newShift() *shift {
	r.shifts++
	s := &shift{began: make([]time.Time, len(r.scopes))}
	for i := 0; i < *hosts; i++ {
		s.hosts = append(s.hosts, r.newHost(fmt.Sprintf("host-%d-%d", r.shifts, i)))
	}
	s.leading.Add(len(r.scopes))
	s.gone.Add(len(r.scopes))
	for i := range r.scopes {
		stop := make(chan struct{})
		s.stops = append(s.stops, stop)
		go func(i int) {
			defer s.gone.Done()
			s.hosts[i%len(s.hosts)].lead(r.scopes[i], func() {
				s.began[i] = time.Now()
				s.leading.Done()
				<-stop
			})
		}(i)
	}
	return s
}

// A turn is what one replacement of all holders has measured.
type turn struct {
	stopped, began    []time.Time // by scope
	frontCPU, restCPU time.Duration
}

// replace stops the holders. The processor times count until all successors
// lead, and settle has returned.
func (r *rota) replace(settle func()) turn {
	next := r.newShift()
	r.awaitSuccessors(r.scopes)
	awaitCalm()
	time.Sleep(rest)
	t := turn{began: next.began, frontCPU: -cpu(*front), restCPU: -cpu(*behind)}
	start := time.Now()
	for i, stop := range r.holders.stops {
		at := start
		if *every > 0 {
			time.Sleep(time.Until(start.Add(time.Duration(i) * *every)))
			at = time.Now()
		}
		t.stopped = append(t.stopped, at)
		close(stop)
	}
	next.leading.Wait()
	settle()
	t.frontCPU += cpu(*front)
	t.restCPU += cpu(*behind)
	for i, began := range t.began {
		if began.Before(t.stopped[i]) {
			log.Fatal("two workers have led ", r.scopes[i])
		}
	}
	r.holders.end()
	r.holders = next
	return t
}

func (r *rota) end() {
	for _, stop := range r.holders.stops {
		close(stop)
	}
	r.holders.end()
}

// cpu returns the processor time of these processes. It reads the scheduler's
// nanoseconds, because a turn lasts only a few clock ticks.
func cpu(pids string) (total time.Duration) {
	for _, pid := range strings.Split(pids, ",") {
		threads, _ := filepath.Glob("/proc/" + pid + "/task/*/schedstat")
		for _, path := range threads {
			var ns int64
			text, _ := os.ReadFile(path) // the thread may have ended
			_, _ = fmt.Sscan(string(text), &ns)
			total += time.Duration(ns)
		}
	}
	return total
}

// awaitCalm lets new candidates finish their handshakes and begin to wait. It
// returns when this process and its server use less than a tenth of a core.
func awaitCalm() {
	const look = 50 * time.Millisecond
	pids := fmt.Sprint(*front, ",", os.Getpid())
	for i := 0; i < 40; i++ {
		before := cpu(pids)
		time.Sleep(look)
		if cpu(pids)-before < look/10 {
			return
		}
	}
}

// A tally sums up the turns after the first, which warms up.
type tally struct {
	turns                   int
	took                    []time.Duration
	busy, frontCPU, restCPU time.Duration
}

// add takes the times at which each observer knew each scope's successor.
func (s *tally) add(t turn, observers ...[]time.Time) {
	if s.turns++; s.turns == 1 {
		return
	}
	last := t.stopped[0]
	for _, knew := range observers {
		for scope, at := range knew {
			s.took = append(s.took, at.Sub(t.stopped[scope]))
			if at.After(last) {
				last = at
			}
		}
	}
	s.busy += last.Sub(t.stopped[0])
	s.frontCPU += t.frontCPU
	s.restCPU += t.restCPU
}

func (s *tally) report() {
	result := percentiles(s.took)
	n := float64(len(s.took))
	result["per_second"] = n / s.busy.Seconds()
	result["front_cpu_us"] = s.frontCPU.Seconds() * 1e6 / n
	result["cpu_us"] = (s.frontCPU + s.restCPU).Seconds() * 1e6 / n
	report(result)
}

// succeed measures from the holders' stop until a successor's work begins.
func succeed(s service) {
	r := newRota(s)
	var all tally
	for all.turns <= *rounds {
		t := r.replace(func() {})
		all.add(t, t.began)
	}
	r.end()
	all.report()
}

// contend lets the hosts take one lock n times in all. It returns how long each
// call took, from asking for the lock until it was released.
func contend(contenders []host, n int) []time.Duration {
	took := make([]time.Duration, n)
	var begun, inside atomic.Int64
	work := func() {
		if inside.Add(1) > 1 {
			log.Fatal("two workers have held the lock")
		}
		runtime.Gosched()
		inside.Add(-1)
	}
	var all sync.WaitGroup
	for _, h := range contenders {
		all.Add(1)
		go func(h host) {
			defer all.Done()
			for at := begun.Add(1); at <= int64(n); at = begun.Add(1) {
				start := time.Now()
				h.lock(scopePrefix+"lock", work)
				took[at-1] = time.Since(start)
			}
		}(h)
	}
	all.Wait()
	return took
}

// lock measures how often one lock can be taken and released.
func lock(s service) {
	contenders := make([]host, *hosts)
	for i := range contenders {
		contenders[i] = s.newHost("contender")
		defer contenders[i].close()
	}
	contend(contenders, *rounds/10+2**hosts) // opens the connections
	all := tally{frontCPU: -cpu(*front), restCPU: -cpu(*behind)}
	start := time.Now()
	all.took = contend(contenders, *rounds)
	all.busy = time.Since(start)
	all.frontCPU += cpu(*front)
	all.restCPU += cpu(*behind)
	all.report()
}

type delivery struct {
	change
	at time.Time
}

// An inbox has one watcher's deliveries.
type inbox chan delivery

// take waits for the deliveries of one turn.
func (in inbox) take() []delivery {
	patience := time.NewTimer(time.Minute)
	defer patience.Stop()
	got := make([]delivery, *scopes)
	for i := range got {
		select {
		case got[i] = <-in:
		case <-patience.C:
			log.Fatalf("a watcher got %d of %d changes", i, len(got))
		}
	}
	return got
}

// arrivals returns the times of a turn's deliveries by scope. They must name
// each scope once, follow the revision `after`, and equal another watcher's.
func (r *rota) arrivals(got, others []delivery, after uint64) []time.Time {
	byScope := map[string]time.Time{}
	for i, d := range got {
		if d.change != others[i].change || d.revision <= after {
			log.Fatalf("a watcher got %v after revision %d, and another one %v", d.change, after, others[i].change)
		}
		byScope[d.scope] = d.at
		after = d.revision - 1 // changes may share a revision
	}
	var times []time.Time
	for _, scope := range r.scopes {
		at, found := byScope[scope]
		if !found {
			log.Fatal("a watcher has missed the change of ", scope)
		}
		times = append(times, at)
	}
	return times
}

// stream measures from a holder's stop until a watcher has the change.
func stream(s service) {
	r := newRota(s)
	ctx, cancel := context.WithCancel(background)
	inboxes := make([]inbox, *audience)
	for i := range inboxes {
		in := make(inbox, *scopes)
		inboxes[i] = in
		s.newHost("watcher").watch(ctx, func(c change) { in <- delivery{c, time.Now()} })
	}
	var all tally
	var revision uint64
	for all.turns <= *rounds {
		var got [][]delivery
		t := r.replace(func() {
			for _, in := range inboxes {
				got = append(got, in.take())
			}
		})
		var knew [][]time.Time
		for _, one := range got {
			knew = append(knew, r.arrivals(one, got[0], revision))
		}
		revision = got[0][*scopes-1].revision
		all.add(t, knew...)
	}
	time.Sleep(rest)
	for _, in := range inboxes {
		if len(in) > 0 {
			log.Fatal("a watcher got a change too many: ", (<-in).change)
		}
	}
	cancel()
	r.end()
	all.report()
}
