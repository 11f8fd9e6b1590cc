// redis_load does the reads of reads.go with go-redis. It prints its result as a
// line of JSON.
//
//	redis_load -endpoints H:P -ca FILE -cert FILE get PLAN
//	redis_load version
package main

import (
	"context"
	"flag"
	"fmt"

	"github.com/redis/go-redis/v9"
)

func main() {
	flag.Parse()
	if flag.Arg(0) == "version" {
		fmt.Println(redis.Version())
		return
	}
	ctx, p := context.Background(), readPlan()
	client := redis.NewClient(&redis.Options{Addr: *endpoints, TLSConfig: secured()})
	for _, known := range p.Leaders {
		must(client.Set(ctx, known.User, known.Device, 0).Err())
	}
	p.measureReads(func(known knownLeader) (bool, error) {
		device, err := client.Get(ctx, known.User).Result()
		return device == known.Device, err
	})
}
