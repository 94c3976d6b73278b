// A shop on go-redis: a cache, a pipeline, a transaction, a script, a stream, a blocking pop, pub/sub and a scan.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

var ctx = context.Background()
var reserve = redis.NewScript("redis.call('SADD', KEYS[2], ARGV[1]) return redis.call('DECR', KEYS[1])")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(found, wanted any) {
	if fmt.Sprint(found) != fmt.Sprint(wanted) {
		panic(fmt.Sprintf("found %v, wanted %v", found, wanted))
	}
}

func connect() *redis.Client {
	return redis.NewClient(must(redis.ParseURL(os.Getenv("REDIS_URL"))))
}

func pay(client *redis.Client, meanwhile func()) error {
	return client.Watch(ctx, func(tx *redis.Tx) error {
		balance := must(tx.Get(ctx, "go:alice").Int())
		meanwhile()
		_, err := tx.TxPipelined(ctx, func(pipe redis.Pipeliner) error {
			pipe.Set(ctx, "go:alice", balance-10, 0)
			pipe.IncrBy(ctx, "go:bob", 10)
			return nil
		})
		return err
	}, "go:alice", "go:bob")
}

func trade(client, other *redis.Client, half int) {
	page := fmt.Sprint("go:page:", half)
	must(client.Set(ctx, page, "html", 10*time.Minute).Result())
	expect(must(other.Get(ctx, page).Result()), "html")
	visits := must(client.Pipelined(ctx, func(pipe redis.Pipeliner) error {
		for range 100 {
			pipe.Incr(ctx, "go:visits")
		}
		return nil
	}))
	expect(visits[99].(*redis.IntCmd).Val(), 100*half)

	expect(pay(client, func() { must(other.Incr(ctx, "go:alice").Result()) }), redis.TxFailedErr)
	expect(pay(client, func() {}), nil)
	expect(must(reserve.Run(ctx, client, []string{"go:stock", "go:buyers"}, half).Int()), 5-half)

	id := must(client.XAdd(ctx, &redis.XAddArgs{Stream: "go:orders", Values: []any{"half", half}}).Result())
	read := &redis.XReadGroupArgs{Group: "packers", Consumer: "one", Streams: []string{"go:orders", ">"}, Block: time.Minute}
	expect(must(other.XReadGroup(ctx, read).Result())[0].Messages[0].ID, id)
	expect(must(other.XAck(ctx, "go:orders", "packers", id).Result()), 1)

	popped := make(chan []string)
	go func() { popped <- must(other.BRPop(ctx, time.Minute, "go:urgent", "go:mail").Result()) }()
	must(client.LPush(ctx, "go:mail", half).Result())
	expect(<-popped, []any{"go:mail", half})
}

// What is published while the subscriber connects again does not reach it, so this publishes until it is heard.
func announce(client *redis.Client, messages <-chan *redis.Message, text string) {
	for range 300 {
		must(client.Publish(ctx, "go:news", text).Result())
		select {
		case message := <-messages:
			if message.Payload == text {
				return
			}
		case <-time.After(100 * time.Millisecond):
		}
	}
	panic("waited in vain for the message " + text)
}

// Says that the first half is done, makes a write while the leader is killed, and checks its effect.
func writeThroughKill(client *redis.Client) {
	input := bufio.NewReader(os.Stdin)
	fmt.Println("half done")
	must(input.ReadString('\n'))
	err := client.RPush(ctx, "go:log", "in-flight").Err()
	if err == nil {
		fmt.Println("write ok")
	} else {
		fmt.Println("write failed:", err)
	}
	must(input.ReadString('\n'))
	if err != nil {
		expect(must(client.RPush(ctx, "go:log", "in-flight").Result()), 1)
	}
	expect(must(client.LLen(ctx, "go:log").Result()), 1)
}

func main() {
	client, other := connect(), connect()
	must(client.MSet(ctx, "go:alice", 100, "go:bob", 0, "go:stock", 5).Result())
	must(client.XGroupCreateMkStream(ctx, "go:orders", "packers", "$").Result())
	trade(client, other, 1)
	messages := connect().Subscribe(ctx, "go:news").Channel()
	announce(client, messages, "first")

	writeThroughKill(client)

	trade(client, other, 2)
	announce(client, messages, "second")
	expect(must(other.MGet(ctx, "go:alice", "go:bob", "go:stock").Result()), []int{82, 20, 3})
	pages := map[string]bool{}
	for keys := other.Scan(ctx, 0, "go:page:*", 100).Iterator(); keys.Next(ctx); {
		pages[keys.Val()] = true
	}
	expect(pages, map[string]bool{"go:page:1": true, "go:page:2": true})
}
