// A shop on go-redis: a cache, a pipeline, a transaction, a script, a stream, a blocking pop, pub/sub and a scan.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	. "shop/halves"
)

var ctx = context.Background()
var reserve = redis.NewScript("redis.call('SADD', KEYS[2], ARGV[1]) return redis.call('DECR', KEYS[1])")

func connect() *redis.Client {
	return redis.NewClient(Must(redis.ParseURL(os.Getenv("REDIS_URL"))))
}

func pay(client *redis.Client, meanwhile func()) error {
	return client.Watch(ctx, func(tx *redis.Tx) error {
		balance := Must(tx.Get(ctx, "go:alice").Int())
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
	Must(client.Set(ctx, page, "html", 10*time.Minute).Result())
	Expect(Must(other.Get(ctx, page).Result()), "html")
	visits := Must(client.Pipelined(ctx, func(pipe redis.Pipeliner) error {
		for range 100 {
			pipe.Incr(ctx, "go:visits")
		}
		return nil
	}))
	Expect(visits[99].(*redis.IntCmd).Val(), 100*half)

	Expect(pay(client, func() { Must(other.Incr(ctx, "go:alice").Result()) }), redis.TxFailedErr)
	Expect(pay(client, func() {}), nil)
	Expect(Must(reserve.Run(ctx, client, []string{"go:stock", "go:buyers"}, half).Int()), 5-half)

	id := Must(client.XAdd(ctx, &redis.XAddArgs{Stream: "go:orders", Values: []any{"half", half}}).Result())
	read := &redis.XReadGroupArgs{Group: "packers", Consumer: "one", Streams: []string{"go:orders", ">"}, Block: time.Minute}
	Expect(Must(other.XReadGroup(ctx, read).Result())[0].Messages[0].ID, id)
	Expect(Must(other.XAck(ctx, "go:orders", "packers", id).Result()), 1)

	popped := make(chan []string)
	go func() { popped <- Must(other.BRPop(ctx, time.Minute, "go:urgent", "go:mail").Result()) }()
	Must(client.LPush(ctx, "go:mail", half).Result())
	Expect(<-popped, []any{"go:mail", half})
}

// announce publishes until the subscriber receives the text, because a subscriber misses messages while it reconnects.
func announce(client *redis.Client, messages <-chan *redis.Message, text string) {
	for range 300 {
		Must(client.Publish(ctx, "go:news", text).Result())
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

func main() {
	client, other := connect(), connect()
	Must(client.MSet(ctx, "go:alice", 100, "go:bob", 0, "go:stock", 5).Result())
	Must(client.XGroupCreateMkStream(ctx, "go:orders", "packers", "$").Result())
	trade(client, other, 1)
	messages := connect().Subscribe(ctx, "go:news").Channel()
	announce(client, messages, "first")

	WriteThroughKill(
		func() error { return client.RPush(ctx, "go:log", "in-flight").Err() },
		func() (int64, error) { return client.LLen(ctx, "go:log").Result() },
	)

	trade(client, other, 2)
	announce(client, messages, "second")
	Expect(Must(other.MGet(ctx, "go:alice", "go:bob", "go:stock").Result()), []int{82, 20, 3})
	pages := map[string]bool{}
	for keys := other.Scan(ctx, 0, "go:page:*", 100).Iterator(); keys.Next(ctx); {
		pages[keys.Val()] = true
	}
	Expect(pages, map[string]bool{"go:page:1": true, "go:page:2": true})
}
