// Increments a key through go-redis, with only a password. test/programs/logins.test.ts runs it.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/redis/go-redis/v9"
)

func connect(mode, address, password string) redis.UniversalClient {
	switch mode {
	case "url":
		options, err := redis.ParseURL("redis://:" + password + "@" + address)
		if err != nil {
			log.Fatal(err)
		}
		return redis.NewClient(options)
	case "cluster":
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{address}, Password: password})
	case "sentinel":
		return redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "single", SentinelAddrs: []string{address}, SentinelPassword: password, Password: password,
		})
	}
	return redis.NewClient(&redis.Options{Addr: address, Password: password})
}

func main() {
	count, err := connect(os.Args[1], "127.0.0.1:"+os.Args[2], os.Args[3]).Incr(context.Background(), "count").Result()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(count)
}
