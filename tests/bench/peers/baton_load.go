// baton_load does the works of servers.go with sdk/go. It prints its result as
// a line of JSON. BATON_BACKEND_TOKEN has the token, and SSL_CERT_FILE names the
// relay's authority, so that the library keeps its own HTTP client.
//
//	baton_load -endpoints URL -scopes N -rounds N succeed|stream|lock
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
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
	h.hold(scope, baton.LeadOptions{Device: h.name}, work)
}

func (h batonHost) lock(name string, work func()) { h.hold(name, baton.LeadOptions{}, work) }

func (h batonHost) hold(scope string, o baton.LeadOptions, work func()) {
	must(h.client.Lead(background, scope, o, func(_ context.Context, term *baton.Term) error {
		work()
		return term.Check()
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

func main() {
	flag.Parse()
	work, known := map[string]func(service){"succeed": succeed, "stream": stream, "lock": lock}[flag.Arg(0)]
	if !known {
		log.Fatal("which work? succeed, stream or lock")
	}
	work(batonService{newClient()})
}
