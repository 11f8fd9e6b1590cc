// etcd_load puts load on an etcd cluster, like `baton bench` on Baton's. It
// prints its result as a line of JSON. Each work also needs -ca and -cert.
//
//	etcd_load -endpoints H:P,... -clients N -pipeline N -total N open|leader
//	etcd_load -endpoints H:P,... -clients N -leases N -seconds N renew
//	etcd_load -endpoints H:P,... -clients N -total N fill
//	etcd_load -endpoints H:P,... -clients 2 -scopes N -rounds N succession
//	etcd_load -endpoints H:P,... -clients 2 -total N relay|leases
//	etcd_load -endpoints H:P,... -clients N -watches N -rounds N watchers
//	etcd_load -endpoints H:P,... -clients 1 gap|leads
//	etcd_load -endpoints H:P -clients 1 -total N serves
//	etcd_load -endpoints H:P -clients 1 -scopes N -rounds N -way WAY succeed|stream|lock
//	etcd_load -endpoints H:P -clients 1 get PLAN
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

var (
	leases  = flag.Int("leases", 10000, "renew: leases of each connection")
	seconds = flag.Int("seconds", 10, "renew: duration")
	watches = flag.Int("watches", 100, "watchers: watches of each connection")
)

// Keys in a transaction that fills the store (Etcd.batch in contestants.py).
const batch = 25

// For `serves`, connect retries every 10 ms, so that the client's backoff adds
// nothing to the server's start.
func connect() *clientv3.Client {
	patience := 10 * time.Second
	options := []grpc.DialOption{grpc.WithBlock()}
	if flag.Arg(0) == "serves" {
		patience = 5 * time.Minute
		soon := backoff.Config{BaseDelay: 10 * time.Millisecond, Multiplier: 1, MaxDelay: 10 * time.Millisecond}
		options = append(options, grpc.WithConnectParams(
			grpc.ConnectParams{Backoff: soon, MinConnectTimeout: patience}))
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   strings.Split(*endpoints, ","),
		DialTimeout: patience,
		DialOptions: options,
		TLS:         secured(),
	})
	must(err)
	return client
}

// open puts a new key, as a session that opens would.
func open(client *clientv3.Client, i int64) error {
	_, err := client.Put(background, fmt.Sprintf("session/%d/%012d", os.Getpid(), i), value)
	return err
}

// leader reads a key linearizably.
func leader(client *clientv3.Client, i int64) error {
	_, err := client.Get(background, "leader")
	return err
}

var connections []*clientv3.Client

func keptKey(i int64) string {
	return fmt.Sprintf("kept/%012d", i)
}

// fill puts the keys on one lease for each connection, as relays would. It
// returns the lease of the first.
func fill(by []*clientv3.Client) clientv3.LeaseID {
	ids := map[*clientv3.Client]clientv3.LeaseID{}
	for _, client := range by {
		lease, err := client.Grant(background, 600)
		must(err)
		ids[client] = lease.ID
	}
	*pipeline = 1000 / batch / len(by)
	measure(by, func(client *clientv3.Client, at int64) error {
		var puts []clientv3.Op
		for i := at * batch; i < (at+1)*batch && i < *total; i++ {
			puts = append(puts, clientv3.OpPut(keptKey(i), value, clientv3.WithLease(ids[client])))
		}
		_, err := client.Txn(background).Then(puts...).Commit()
		return err
	}, 0, (*total+batch-1)/batch)
	return ids[by[0]]
}

// serves waits until the member answers with the last key of `fill`, from its
// own data.
func serves() {
	for {
		found, err := connections[0].Get(background, keptKey(*total-1), clientv3.WithSerializable())
		must(err)
		if found.Count == 1 {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// watch returns when the server has the watch.
func watch(client *clientv3.Client, prefix string) clientv3.WatchChan {
	answers := client.Watch(background, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	if first := <-answers; !first.Created {
		log.Fatal("no watch: ", first.Err())
	}
	return answers
}

// events waits for the next answer of a watch, and returns how many it has.
func events(answers clientv3.WatchChan) int64 {
	answer, open := <-answers
	if !open || answer.Err() != nil {
		log.Fatal("a watch has ended: ", answer.Err())
	}
	return int64(len(answer.Events))
}

// awaitDeletions reports the time from start until the watch has the last one.
func awaitDeletions(answers clientv3.WatchChan, start time.Time) {
	for told := int64(0); told < *total; {
		told += events(answers)
	}
	took := time.Since(start).Seconds()
	report(map[string]float64{"total": float64(*total), "seconds": took, "per_second": float64(*total) / took})
}

// relay revokes a lease with all keys, and measures until a watcher on another
// connection has the last deletion.
func relay() {
	lease := fill(connections[:1])
	answers := watch(connections[1], "kept/")
	time.Sleep(time.Second) // the servers finish the work of the puts
	start := time.Now()
	go func() {
		_, err := connections[0].Revoke(background, lease)
		must(err)
	}()
	awaitDeletions(answers, start)
}

// leasesEnd gives each key a lease of its own, as `renew` does, and lets all
// expire at once. TTLs are whole seconds, so up to a second lies between the
// first expiry and the last. The time counts from the last.
func leasesEnd() {
	*pipeline = 1000
	expiry := time.Now().Add(time.Duration(4+*total/1000) * time.Second)
	measure(connections[:1], func(client *clientv3.Client, at int64) error {
		ttl := int64(time.Until(expiry).Seconds())
		if ttl < 2 {
			log.Fatal("granting the leases took too long")
		}
		lease, err := client.Grant(background, ttl)
		if err == nil {
			_, err = client.Put(background, keptKey(at), value, clientv3.WithLease(lease.ID))
		}
		return err
	}, 0, *total)
	awaitDeletions(watch(connections[1], "kept/"), expiry)
}

// campaign enters all elections. The channel gets the time of each victory.
func campaign(elections []*concurrency.Election) chan time.Time {
	won := make(chan time.Time, len(elections))
	for _, election := range elections {
		go func(election *concurrency.Election) {
			must(election.Campaign(background, "tab"))
			won <- time.Now()
		}(election)
	}
	return won
}

func awaitKeys(prefix string, n int) {
	for {
		found, err := connections[0].Get(background, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		must(err)
		if found.Count == int64(n) {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// succession lets all leaders resign at once. A sample lasts until one
// successor's Campaign returns. Then the former leaders campaign again.
func succession() {
	prefix := fmt.Sprintf("election/%d/", os.Getpid())
	var sides [2][]*concurrency.Election
	for at := range sides {
		session, err := concurrency.NewSession(connections[at])
		must(err)
		defer session.Close()
		for i := 0; i < *scopes; i++ {
			sides[at] = append(sides[at], concurrency.NewElection(session, fmt.Sprintf("%s%d", prefix, i)))
		}
	}
	won := campaign(sides[0])
	for range sides[0] {
		<-won
	}
	warm := *rounds/10 + 1
	var took []time.Duration
	for round := 0; round < warm+*rounds; round++ {
		won = campaign(sides[1-round%2])
		awaitKeys(prefix, 2**scopes)
		time.Sleep(rest)
		var resigned sync.WaitGroup
		start := time.Now()
		for _, election := range sides[round%2] {
			resigned.Add(1)
			go func(election *concurrency.Election) {
				must(election.Resign(background))
				resigned.Done()
			}(election)
		}
		for range sides[0] {
			took = append(took, (<-won).Sub(start))
		}
		resigned.Wait()
	}
	report(percentiles(took[warm**scopes:]))
}

// watchers changes one key, again and again. A sample lasts from the request
// until one watch has the event. The next change waits for all.
func watchers() {
	key := fmt.Sprintf("watched/%d", os.Getpid())
	n := len(connections) * *watches
	heard := make(chan time.Time, n)
	for i := 0; i < n; i++ {
		go func(answers clientv3.WatchChan) {
			for {
				if events(answers) > 0 {
					heard <- time.Now()
				}
			}
		}(watch(connections[i%len(connections)], key))
	}
	writer := connect()
	warm := *rounds/10 + 1
	took := make([]time.Duration, 0, (warm+*rounds)*n)
	for round := 0; round < warm+*rounds; round++ {
		start := time.Now()
		_, err := writer.Put(background, key, fmt.Sprint(round))
		must(err)
		for i := 0; i < n; i++ {
			took = append(took, (<-heard).Sub(start))
		}
	}
	report(percentiles(took[warm*n:]))
}

// keptAlive gets a lease of 10 s, and returns the answers to its renewals.
func keptAlive(client *clientv3.Client) <-chan *clientv3.LeaseKeepAliveResponse {
	lease, err := client.Grant(background, 10)
	must(err)
	answers, err := client.KeepAlive(background, lease.ID)
	must(err)
	return answers
}

// renew keeps leases alive. It says when all are granted, so that the caller
// can measure the servers from then on.
func renew() {
	var granted sync.WaitGroup
	var renewed, lost int64
	limit := make(chan struct{}, 200)
	for _, client := range connections {
		for i := 0; i < *leases; i++ {
			granted.Add(1)
			limit <- struct{}{}
			go func(client *clientv3.Client) {
				answers := keptAlive(client)
				<-limit
				granted.Done()
				for {
					for range answers {
						atomic.AddInt64(&renewed, 1)
					}
					// A busy etcd can let a lease expire. Its owner gets another.
					if atomic.AddInt64(&lost, 1) > int64(len(connections)**leases/100) {
						log.Fatal("more than one lease in a hundred has ended")
					}
					answers = keptAlive(client)
				}
			}(client)
		}
	}
	granted.Wait()
	fmt.Println("granted")
	before := atomic.LoadInt64(&renewed)
	time.Sleep(time.Duration(*seconds) * time.Second)
	report(map[string]float64{"renewed": float64(atomic.LoadInt64(&renewed) - before)})
}

// gap writes one key after the other, and reports the longest time without a
// committed write. It ends with the first write that it began after SIGTERM. A
// request to a server without a leader would wait for long, so each gets a
// short time.
func gap() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	_, err := connections[0].Put(background, "gap", value)
	must(err)
	fmt.Println("ready")
	last := time.Now()
	longest := time.Duration(0)
	for done := false; !done; {
		stopping := len(stop) > 0
		soon, cancel := context.WithTimeout(background, 200*time.Millisecond)
		_, err := connections[0].Put(soon, "gap", value)
		cancel()
		if err != nil {
			continue
		}
		now := time.Now()
		if now.Sub(last) > longest {
			longest = now.Sub(last)
		}
		last, done = now, stopping
	}
	report(map[string]float64{"gap_ms": float64(longest.Milliseconds())})
}

// leads waits until all endpoints agree on a leader, and prints which of them it
// is, from 0.
func leads() {
	client := connections[0]
	for ; ; time.Sleep(10 * time.Millisecond) {
		named := map[uint64]int{}
		leader, leaderAt := uint64(0), 0
		for at, endpoint := range client.Endpoints() {
			status, err := client.Status(background, endpoint)
			if err != nil {
				continue
			}
			named[status.Leader]++
			if status.Leader == status.Header.MemberId {
				leader, leaderAt = status.Leader, at
			}
		}
		if leader != 0 && named[leader] == len(client.Endpoints()) {
			report(map[string]float64{"leads": float64(leaderAt)})
			return
		}
	}
}

func main() {
	flag.Parse()
	works := map[string]func(){
		"open":       func() { run(connections, open) },
		"leader":     func() { run(connections, leader) },
		"fill":       func() { fill(connections) },
		"renew":      renew,
		"succession": succession,
		"relay":      relay,
		"leases":     leasesEnd,
		"watchers":   watchers,
		"serves":     serves,
		"gap":        gap,
		"leads":      leads,
		"succeed":    func() { succeed(etcdService{}) },
		"stream":     func() { stream(etcdService{}) },
		"lock":       func() { lock(etcdService{}) },
		"get":        etcdReads,
	}
	work, known := works[flag.Arg(0)]
	if !known {
		log.Fatal("which work? open, leader, fill, renew, succession, relay, leases, watchers, serves, gap, leads, succeed, stream, lock or get")
	}
	for i := 0; i < *clients; i++ {
		connections = append(connections, connect())
	}
	work()
}
