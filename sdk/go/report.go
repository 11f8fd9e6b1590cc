package baton

import (
	"log"
	"sync"
	"time"
)

const (
	reportEvery, warnEvery = 10 * time.Second, time.Minute
	// Beyond this number, the client forgets which warnings it has given.
	warningsMax = 1024
)

// report passes on an error that the client handles by itself.
func (c *Client) report(err error) {
	if c.options.OnError != nil {
		c.options.OnError(err)
	} else if due(&c.quiet, reportEvery) {
		log.Print(err)
	}
}

// warn tells the app about a problem with a job or lock. Only a recent warning
// of the same kind about the same name can suppress it.
func (c *Client) warn(kind, name string, err error) {
	if !c.warnings.isDue(warning{kind, name}) {
		return
	}
	if c.options.OnError != nil {
		c.options.OnError(err)
	} else {
		log.Print(err)
	}
}

type warning struct{ kind, name string }

type recentWarnings struct {
	mu         sync.Mutex
	quietUntil map[warning]time.Duration // by now()
}

func (r *recentWarnings) isDue(w warning) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now() < r.quietUntil[w] {
		return false
	}
	if r.quietUntil == nil || len(r.quietUntil) >= warningsMax {
		r.quietUntil = map[warning]time.Duration{}
	}
	r.quietUntil[w] = now() + warnEvery
	return true
}
