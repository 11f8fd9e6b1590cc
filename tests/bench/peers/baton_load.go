// baton_load does the works of servers.go and reads.go with sdk/go. It prints its
// result as a line of JSON. BATON_BACKEND_TOKEN has the token, and SSL_CERT_FILE
// names the relay's authority, so that the library keeps its own HTTP client.
//
//	baton_load -endpoints URL -scopes N -rounds N succeed|stream|lock
//	baton_load -endpoints URL leader|verify|bare|hold PLAN
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	baton "baton.example/baton.git/sdk/go"
)

func newClient() *baton.Client {
	client, err := baton.New(baton.Options{Relays: []string{*endpoints}})
	must(err)
	return client
}

type batonService struct{ client *baton.Client }

func (batonService) newHost(name string) host { return batonHost{newClient(), name} }

func (s batonService) awaitSuccessors(scopes []string) {
	for waiting := 0; waiting < len(scopes); time.Sleep(5 * time.Millisecond) {
		leaders, err := s.client.Leaders(background, scopes, baton.Linearizable)
		must(err)
		waiting = 0
		for _, leader := range leaders {
			if leader.Backup != nil {
				waiting++
			}
		}
	}
}

type batonHost struct {
	client *baton.Client
	name   string
}

func (h batonHost) lead(scope string, work func()) {
	options := baton.LeadOptions{Device: h.name}
	must(h.client.Lead(background, scope, options, func(_ context.Context, term *baton.Term) error {
		work()
		return term.Check()
	}))
}

func (h batonHost) lock(name string, work func()) {
	must(h.client.Lock(background, name, baton.LeadOptions{}, func(context.Context, *baton.Term) error {
		work()
		return nil
	}))
}

func (h batonHost) watch(ctx context.Context, changed func(change)) {
	ready := make(chan struct{})
	synced := false
	handle := func(e baton.Event) error {
		switch {
		case !synced && e.Type == "synced":
			synced = true
			close(ready)
		case synced && e.Type == "reset":
			return fmt.Errorf("a watch was reset: %s", e.Reason)
		case synced && e.Scope == "group":
			changed(change{e.User, e.Revision})
		}
		return nil
	}
	go func() {
		err := h.client.Watch(ctx, baton.WatchOptions{Types: []string{"leader"}}, handle)
		if ctx.Err() == nil {
			log.Fatal(err)
		}
	}()
	<-ready
}

func (h batonHost) close() { h.client.Close() }

// hold says "held" when each lock is taken or has failed. It counts the locks
// when the input ends.
func (s batonService) hold(n int) {
	locks := make([]*baton.Lock, n)
	var all sync.WaitGroup
	for i := range locks {
		all.Add(1)
		go func(i int) {
			defer all.Done()
			locks[i], _ = s.client.Acquire(background, fmt.Sprint(scopePrefix, i), baton.LeadOptions{})
		}(i)
	}
	all.Wait()
	fmt.Println("held")
	_, err := io.ReadAll(os.Stdin)
	must(err)
	kept := 0.0
	for _, lock := range locks {
		if lock != nil && lock.Check() == nil {
			kept++
		}
	}
	report(map[string]float64{"kept": kept})
}

func (known knownLeader) is(leader baton.Leader) bool {
	return leader.Epoch == known.Epoch && leader.Holder != nil && leader.Holder.Device == known.Device
}

func (s batonService) leader(known knownLeader) (bool, error) {
	leader, err := s.client.Leader(background, baton.Scope{User: known.User}, baton.Linearizable)
	return known.is(leader), err
}

func (s batonService) verify(known knownLeader) (bool, error) {
	valid, err := s.client.Verify(background, baton.Scope{User: known.User}, known.Claimed)
	return valid == (known.Claimed == known.Epoch), err
}

var authorization = "Bearer " + os.Getenv("BATON_BACKEND_TOKEN")

// bare asks who leads with net/http alone.
func bare(known knownLeader) (bool, error) {
	body, err := json.Marshal(map[string]string{"user": known.User})
	must(err)
	request, err := http.NewRequest("POST", *endpoints+"/v1/leader", bytes.NewReader(body))
	must(err)
	request.Header.Set("Authorization", authorization)
	request.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(request)
	must(err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	must(err)
	var leader baton.Leader
	err = json.Unmarshal(text, &leader)
	return known.is(leader), err
}

func main() {
	flag.Parse()
	s := batonService{newClient()}
	work, known := map[string]func(){
		"succeed": func() { succeed(s) },
		"stream":  func() { stream(s) },
		"lock":    func() { lock(s) },
		"leader":  func() { readPlan().measureReads(s.leader) },
		"verify":  func() { readPlan().measureReads(s.verify) },
		"bare":    func() { readPlan().measureReads(bare) },
		"hold":    func() { s.hold(readPlan().Locks) },
	}[flag.Arg(0)]
	if !known {
		log.Fatal("which work? succeed, stream, lock, leader, verify, bare or hold")
	}
	work()
}
