// The flags and measurements that the load generators in Go share.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"log"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var (
	endpoints = flag.String("endpoints", "", "HOST:PORT,...")
	clients   = flag.Int("clients", 4, "connections")
	pipeline  = flag.Int("pipeline", 64, "requests in flight on each connection")
	total     = flag.Int64("total", 100000, "requests, or keys")
	ca        = flag.String("ca", "", "PEM file of the servers' authority")
	cert      = flag.String("cert", "", "PEM file with the client's certificate and key")
)

// The value of a session's key: 256 bytes.
var value = strings.Repeat("x", 256)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// secured returns the settings for mutual TLS.
func secured() *tls.Config {
	own, err := tls.LoadX509KeyPair(*cert, *cert)
	must(err)
	authority, err := os.ReadFile(*ca)
	must(err)
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: trusted}
}

// measure returns how long each of the requests took, and all together.
func measure[Client any](by []Client, request func(Client, int64) error, from, n int64) ([]time.Duration, time.Duration) {
	took := make([]time.Duration, n)
	next := int64(-1)
	var all sync.WaitGroup
	start := time.Now()
	for _, client := range by {
		for i := 0; i < *pipeline; i++ {
			all.Add(1)
			go func(client Client) {
				defer all.Done()
				for at := atomic.AddInt64(&next, 1); at < n; at = atomic.AddInt64(&next, 1) {
					begin := time.Now()
					// On a busy machine, a request may time out.
					for err := request(client, from+at); err != nil; err = request(client, from+at) {
						if time.Since(begin) > 30*time.Second {
							log.Fatal(err)
						}
					}
					took[at] = time.Since(begin)
				}
			}(client)
		}
	}
	all.Wait()
	return took, time.Since(start)
}

func report(result map[string]float64) {
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatal(err)
	}
}

func percentiles(took []time.Duration) map[string]float64 {
	sort.Slice(took, func(i, j int) bool { return took[i] < took[j] })
	n := len(took)
	return map[string]float64{
		"total":  float64(n),
		"p50_us": float64(took[n/2].Nanoseconds()) / 1e3,
		"p99_us": float64(took[n-1-n/100].Nanoseconds()) / 1e3,
	}
}

func run[Client any](connections []Client, request func(Client, int64) error) {
	warm := *total / 10
	measure(connections, request, 0, warm)
	took, all := measure(connections, request, warm, *total)
	result := percentiles(took)
	result["per_second"] = float64(*total) / all.Seconds()
	report(result)
}
