package main

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

func checksum(text string) int {
	return int(crc32.ChecksumIEEE([]byte(text)))
}

func cacheBlobs(client *redis.Client, workers, rounds, size int) {
	fmt.Println("checksums", inParallel(workers, func(worker int) (sum int) {
		value := blob(worker, size+rounds)
		for round := range rounds {
			key := fmt.Sprint("blob:", worker, ":", round%10)
			check(client.Set(ctx, key, value[round:round+size], time.Hour).Err())
			sum += checksum(must(client.Get(ctx, key).Result()))
		}
		return sum
	}))
}

// 16 workers SET and GET 10 MB each.
func largeBlobs(client *redis.Client) {
	cacheBlobs(client, 16, 2, scaled(10_000_000))
}

// 4 workers SET and GET 200 pages of 1 MB.
func pageCache(client *redis.Client) {
	cacheBlobs(client, 4, 50, scaled(1_000_000))
}

// ZUNIONSTORE adds today's scores to a total of 400,000 members.
// Meanwhile one client writes to today's scores, and another reads 5,000 other keys.
func scoreRollup(client *redis.Client) {
	count := scaled(400_000)
	for _, key := range []string{"total", "today"} {
		for start := 0; start < count; start += 1000 {
			members := make([]redis.Z, 1000)
			for i := range members {
				members[i] = redis.Z{Member: fmt.Sprint("player:", start+i), Score: float64((start + i) * len(key) * 7919 % 100_003)}
			}
			check(client.ZAdd(ctx, key, members...).Err())
		}
	}
	names := make([]string, 5000)
	inPipelines(client, len(names), func(pipe redis.Pipeliner, i int) {
		names[i] = fmt.Sprint("name:", i)
		pipe.Set(ctx, names[i], i, 0)
	})
	stopWriter := meanwhile(func() {
		check(client.ZIncrBy(ctx, "today", 0, "player:1").Err())
		time.Sleep(50 * time.Millisecond)
	})
	stopReader := meanwhile(func() {
		check(client.MGet(ctx, names...).Err())
		time.Sleep(200 * time.Millisecond)
	})
	fmt.Println("union", must(client.ZUnionStore(ctx, "total", &redis.ZStore{Keys: []string{"total", "today"}}).Result()))
	check(client.Rename(ctx, "today", "yesterday").Err())
	stopWriter()
	stopReader()
	fmt.Println("top", must(client.ZRevRangeWithScores(ctx, "total", 0, 2).Result()))
	fmt.Println("scores", checksum(fmt.Sprint(must(client.ZRangeWithScores(ctx, "total", 0, -1).Result()))))
	fmt.Println("yesterday", must(client.ZCard(ctx, "yesterday").Result()))
}

// 50 clients read JSON documents of 1 to 5 MB. On a redis-server without the JSON module, the documents are plain strings.
func jsonDocuments(client *redis.Client) {
	set := func(key, text string) error { return client.JSONSet(ctx, key, "$", text).Err() }
	get := func(reader *redis.Client, key string) (string, error) { return reader.JSONGet(ctx, key).Result() }
	if os.Getenv("HAS_JSON") == "0" {
		set = func(key, text string) error { return client.Set(ctx, key, text, 0).Err() }
		get = func(reader *redis.Client, key string) (string, error) { return reader.Get(ctx, key).Result() }
	}
	for document := range 5 {
		rows := make([]string, scaled(10_000*(document+1)))
		for i := range rows {
			rows[i] = fmt.Sprintf(`{"id":%d,"done":%t,"title":"%060d"}`, i, i%3 == 0, i*document)
		}
		check(set(fmt.Sprint("report:", document), `{"rows":[`+strings.Join(rows, ",")+`]}`))
	}
	fmt.Println("checksums", inParallel(50, func(worker int) (sum int) {
		reader := connect()
		for round := range 3 {
			sum += checksum(must(get(reader, fmt.Sprint("report:", (worker+round)%5))))
		}
		return sum
	}))
}

// Processes a stream of 300,000 events. One consumer dies with a third of them pending.
// Four others read the rest, and one of them then claims the pending events.
func eventStream(client *redis.Client) {
	count := scaled(300_000)
	inPipelines(client, count, func(pipe redis.Pipeliner, i int) {
		pipe.XAdd(ctx, &redis.XAddArgs{Stream: "events", Values: []any{"number", i, "page", fmt.Sprint("/articles/", i%977)}})
	})
	check(client.XGroupCreate(ctx, "events", "billing", "0").Err())
	read := func(consumer string, count int) []redis.XMessage {
		args := redis.XReadGroupArgs{Group: "billing", Consumer: consumer, Streams: []string{"events", ">"}, Count: int64(count), Block: -1}
		streams, err := client.XReadGroup(ctx, &args).Result()
		if errors.Is(err, redis.Nil) {
			return nil
		}
		return must(streams, err)[0].Messages
	}
	acknowledge := func(messages []redis.XMessage) (sum int) {
		ids := make([]string, len(messages))
		for i, message := range messages {
			ids[i] = message.ID
			sum += must(strconv.Atoi(message.Values["number"].(string)))
		}
		check(client.XAck(ctx, "events", "billing", ids...).Err())
		return sum
	}
	fmt.Println("abandoned", len(read("dead", count/3)))
	fmt.Println("read", inParallel(4, func(worker int) (sum int) {
		consumer := fmt.Sprint("worker-", worker)
		for messages := read(consumer, 500); len(messages) > 0; messages = read(consumer, 500) {
			sum += acknowledge(messages)
		}
		return sum
	}))
	claimed := 0
	for start := "0"; start != "0-0"; {
		args := redis.XAutoClaimArgs{Stream: "events", Group: "billing", Consumer: "worker-0", Start: start, Count: 1000}
		messages, next, err := client.XAutoClaim(ctx, &args).Result()
		claimed += acknowledge(must(messages, err))
		start = next
	}
	fmt.Println("claimed", claimed, "pending", must(client.XPending(ctx, "events", "billing").Result()).Count)
	fmt.Println("trimmed", must(client.XTrimMaxLen(ctx, "events", int64(count/10)).Result()))
	fmt.Println("oldest", must(client.XRangeN(ctx, "events", "-", "+", 1).Result())[0].Values)
}

// A million keys expire in the same millisecond while a client keeps working. The server must remove them by active expiry.
func massExpiry(client *redis.Client) {
	count := scaled(1_000_000)
	load := func(first, count int, at time.Time) {
		inPipelines(client, count, func(pipe redis.Pipeliner, i int) {
			pipe.Do(ctx, "SET", fmt.Sprint("offer:", first+i), i, "PXAT", at.UnixMilli())
		})
	}
	// Time a twentieth of the load first, so that the expiry can be set to just after the full load ends.
	started := time.Now()
	load(0, count/20, started.Add(time.Hour))
	moment := time.Now().Add(22 * time.Since(started))
	load(0, count, moment)
	check(client.Set(ctx, "visits", 0, 0).Err())
	visits := 0
	for ; must(client.DBSize(ctx).Result()) > 1; visits++ {
		check(client.Incr(ctx, "visits").Err())
		time.Sleep(20 * time.Millisecond)
	}
	fmt.Println("early", time.Now().Before(moment.Truncate(time.Millisecond)))
	fmt.Println("lost visits", visits-must(client.Get(ctx, "visits").Int()))
	fmt.Println("left", must(client.Keys(ctx, "*").Result()))
}
