// etcd's side of servers.go and reads.go, with clientv3/concurrency.
package main

import (
	"context"
	"flag"
	"log"
	"strings"
	"sync"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

var way = flag.String("way", "resign", "how a holder gives up. resign: by Resign; "+
	"close: it closes its own session; close-all: one call closes the session of all holders of a client")

type etcdService struct{}

func (etcdService) newHost(string) host { return &etcdHost{client: connect()} }

func (etcdService) awaitSuccessors(scopes []string) { awaitKeys(scopePrefix, 2*len(scopes)) }

type etcdHost struct {
	client         *clientv3.Client
	shared         *concurrency.Session
	opened, closed sync.Once
}

func (h *etcdHost) newSession() *concurrency.Session {
	session, err := concurrency.NewSession(h.client)
	must(err)
	return session
}

func (h *etcdHost) session() *concurrency.Session {
	if *way == "close" {
		return h.newSession()
	}
	h.opened.Do(func() { h.shared = h.newSession() })
	return h.shared
}

func (h *etcdHost) closeShared() {
	if h.shared != nil {
		h.closed.Do(func() { must(h.shared.Close()) })
	}
}

func (h *etcdHost) lead(scope string, work func()) {
	session := h.session()
	election := concurrency.NewElection(session, scope)
	must(election.Campaign(background, "worker"))
	work()
	switch *way {
	case "resign":
		must(election.Resign(background))
	case "close":
		must(session.Close())
	case "close-all":
		h.closeShared()
	default:
		log.Fatal("which way? resign, close or close-all")
	}
}

// All locks of a host share its session, so none waits for a new lease.
func (h *etcdHost) lock(name string, work func()) {
	mutex := concurrency.NewMutex(h.session(), name)
	must(mutex.Lock(background))
	work()
	must(mutex.Unlock(background))
}

// Only holders give up, so each deletion is a change of the leader. The server
// leaves out the keys of new candidates.
func (h *etcdHost) watch(ctx context.Context, changed func(change)) {
	answers := h.client.Watch(ctx, scopePrefix,
		clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithCreatedNotify())
	if first := <-answers; !first.Created {
		log.Fatal("no watch: ", first.Err())
	}
	go func() {
		for answer := range answers {
			for _, event := range answer.Events {
				scope, _, _ := strings.Cut(string(event.Kv.Key), "/")
				changed(change{scope, uint64(event.Kv.ModRevision)})
			}
		}
	}()
}

func (h *etcdHost) close() {
	h.closeShared()
	h.client.Close()
}

// etcdReads uses Get with its default, which is linearizable.
func etcdReads() {
	p, client := readPlan(), connections[0]
	measure(connections, func(_ *clientv3.Client, at int64) error {
		_, err := client.Put(background, p.Leaders[at].User, p.Leaders[at].Device)
		return err
	}, 0, int64(len(p.Leaders)))
	p.measureReads(func(known knownLeader) (bool, error) {
		found, err := client.Get(background, known.User)
		return err == nil && found.Count == 1 && string(found.Kvs[0].Value) == known.Device, err
	})
}
