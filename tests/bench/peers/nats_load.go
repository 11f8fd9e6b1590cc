// nats_load puts keys into a bucket of NATS with three replicas, like `baton
// bench open` opens sessions. It prints its result as a line of JSON.
//
//	nats_load -endpoints H:P,... -ca FILE -cert FILE -clients N -pipeline N -total N
//
// Each server's name must be its index in the endpoints.
package main

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const bucket = "sessions"

func connect(endpoint string, patience time.Duration) nats.JetStreamContext {
	connection, err := nats.Connect("tls://"+endpoint, nats.Secure(secured()))
	must(err)
	streams, err := connection.JetStream(nats.MaxWait(patience))
	must(err)
	return streams
}

// leads makes the bucket, and returns the index of the server that leads it.
func leads(streams nats.JetStreamContext) (int, error) {
	_, err := streams.CreateKeyValue(&nats.KeyValueConfig{Bucket: bucket, Replicas: 3, Storage: nats.FileStorage})
	if err != nil {
		return 0, err
	}
	stream, err := streams.StreamInfo("KV_" + bucket)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(stream.Cluster.Leader)
}

func open(keys nats.KeyValue, i int64) error {
	_, err := keys.PutString(fmt.Sprintf("session.%d.%012d", os.Getpid(), i), value)
	return err
}

func main() {
	flag.Parse()
	servers := strings.Split(*endpoints, ",")
	// A new cluster doesn't answer until it has elected a leader.
	first := connect(servers[0], time.Second)
	leader, err := leads(first)
	for start := time.Now(); err != nil && time.Since(start) < time.Minute; {
		time.Sleep(50 * time.Millisecond)
		leader, err = leads(first)
	}
	must(err)
	var connections []nats.KeyValue
	for i := 0; i < *clients; i++ {
		keys, err := connect(servers[leader], 30*time.Second).KeyValue(bucket)
		must(err)
		connections = append(connections, keys)
	}
	run(connections, open)
}
