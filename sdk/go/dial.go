package baton

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"sort"
	"sync"
	"time"
)

const (
	// A connection waits this long for a look-up, if an earlier one has addresses.
	freshLookup = 250 * time.Millisecond
	// The next address is tried beside one that is silent for this long (RFC 8305).
	headStart = 250 * time.Millisecond
)

// A dialer connects to the first address of a host that answers.
type dialer struct {
	mu    sync.Mutex // guards hosts, and each host's fields
	hosts map[string]*host
}

type host struct {
	known   []netip.Addr
	failed  map[netip.Addr]time.Duration // by now()
	running *lookup
}

// A lookup outlives the attempt that began it, because a silent name server
// delays it by seconds.
type lookup struct {
	began time.Duration
	done  chan struct{}
	err   error
}

// withDialer returns a client that connects by a dialer. An app's client that
// has its own way to connect stays as it is, and the dialer is nil.
func withDialer(given *http.Client) (*http.Client, *dialer) {
	d := &dialer{hosts: map[string]*host{}}
	if given == nil {
		return &http.Client{
			// Each waiting request keeps a connection. DialContext also turns HTTP/2
			// off, where all terms would depend on one connection.
			Transport: &http.Transport{
				DialContext: d.dial, TLSHandshakeTimeout: patienceMax,
				MaxIdleConnsPerHost: 1024, IdleConnTimeout: time.Minute,
			},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}, d
	}
	original, ok := given.Transport.(*http.Transport)
	if !ok || original.DialContext != nil || original.Dial != nil {
		return given, nil
	}
	client, transport := *given, original.Clone()
	transport.DialContext = d.dial
	transport.ForceAttemptHTTP2 = len(original.TLSNextProto) > 0 // Clone has settled that
	client.Transport = transport
	return &client, d
}

// refresh begins a look-up, unless one runs. It also tells if addresses are known.
func (d *dialer) refresh(name string) (running *lookup, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.hosts[name]
	if h == nil {
		h = &host{}
		d.hosts[name] = h
	}
	if h.running == nil {
		h.running = &lookup{began: now(), done: make(chan struct{})}
		go d.lookUp(name, h)
	}
	return h.running, len(h.known) > 0
}

func (d *dialer) lookUp(name string, h *host) {
	found, err := net.DefaultResolver.LookupIPAddr(context.Background(), name)
	d.mu.Lock()
	defer d.mu.Unlock()
	// The addresses of a deleted name may be a stranger's by now.
	if dns := new(net.DNSError); err == nil || errors.As(err, &dns) && dns.IsNotFound {
		before := h.failed
		h.known, h.failed = interleave(found), map[netip.Addr]time.Duration{}
		for _, address := range h.known {
			h.failed[address] = before[address]
		}
	}
	h.running.err = err
	close(h.running.done)
	h.running = nil
}

// interleave lets IPv6 and IPv4 alternate, because either may be broken.
func interleave(found []net.IPAddr) (all []netip.Addr) {
	place, count := map[netip.Addr]int{}, map[bool]int{}
	for _, one := range found {
		address, _ := netip.AddrFromSlice(one.IP)
		address = address.Unmap().WithZone(one.Zone)
		count[address.Is4()]++
		all, place[address] = append(all, address), count[address.Is4()]
	}
	sort.SliceStable(all, func(i, j int) bool { return place[all[i]] < place[all[j]] })
	return all
}

// avoid lets new connections try this address, with any port, last.
func (d *dialer) avoid(remote string) {
	address, _ := netip.ParseAddrPort(remote)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range d.hosts {
		if _, has := h.failed[address.Addr()]; has {
			h.failed[address.Addr()] = now()
		}
	}
}

func (d *dialer) addresses(ctx context.Context, name string) (all []netip.Addr, err error) {
	running, known := d.refresh(name)
	if known {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, running.began+freshLookup-now())
		defer cancel()
	}
	select {
	case <-running.done:
		err = running.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.hosts[name]
	if len(h.known) == 0 {
		if err == nil { // a later look-up has ended, too
			err = &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
		}
		return nil, err
	}
	all = append(all, h.known...)
	sort.SliceStable(all, func(i, j int) bool { return h.failed[all[i]] < h.failed[all[j]] })
	return all, nil
}

func (d *dialer) dial(ctx context.Context, network, target string) (net.Conn, error) {
	// Since Go 1.23, the end of a request doesn't end its dial.
	ctx, cancel := context.WithTimeout(ctx, patienceMax)
	defer cancel()
	name, port, err := net.SplitHostPort(target)
	if err != nil || name == "" || net.ParseIP(name) != nil {
		return new(net.Dialer).DialContext(ctx, network, target)
	}
	addresses, err := d.addresses(ctx, name)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return race(ctx, addresses, port)
}

// race returns the first connection that opens, or the last error.
func race(ctx context.Context, addresses []netip.Addr, port string) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	results, over := make(chan result), make(chan struct{})
	defer close(over)
	try := func(address netip.Addr) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(address.String(), port))
		select {
		case results <- result{conn, err}:
		case <-over:
			if err == nil {
				conn.Close()
			}
		}
	}
	for begun, ended := 0, 0; ; {
		var next <-chan time.Time
		if begun < len(addresses) {
			go try(addresses[begun])
			begun, next = begun+1, time.After(headStart)
		}
		select {
		case <-next:
		case one := <-results:
			if ended++; one.err == nil || ended == len(addresses) {
				return one.conn, one.err
			}
		}
	}
}
