// rueidis with its defaults. If it detects a cluster, it panics on a command whose keys are in several slots.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/rueidis"

	. "shop/halves"
)

var ctx = context.Background()
var transfer = rueidis.NewLuaScript("redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])")

func connect() rueidis.Client {
	return Must(rueidis.NewClient(rueidis.MustParseURL(os.Getenv("REDIS_URL"))))
}

func trade(client, other rueidis.Client, half int) {
	Expect(client.Mode(), rueidis.ClientModeStandalone)
	price := fmt.Sprint(half)
	// Retry, because the first write on a connection that broke while idle fails.
	Until("the prices to be set", func() bool {
		return other.Do(ctx, other.B().Mset().KeyValue().KeyValue("a", price).KeyValue("b", "fixed").Build()).Error() == nil
	})
	Expect(Must(client.Do(ctx, client.B().Mget().Key("a", "b").Build()).AsStrSlice()), []string{price, "fixed"})

	isCached := func(wanted string) func() bool {
		return func() bool {
			result := client.DoCache(ctx, client.B().Get().Key("a").Cache(), time.Hour)
			value, _ := result.ToString()
			return result.IsCacheHit() && value == wanted
		}
	}
	Until("the price in the cache", isCached(price))
	Until("the price to be changed", func() bool {
		return other.Do(ctx, other.B().Set().Key("a").Value("sale").Build()).Error() == nil
	})
	Until("the new price in the cache", isCached("sale"))

	Expect(Must(transfer.Exec(ctx, other, []string{"rueidis:alice", "rueidis:bob"}, nil).AsInt64()), half)
}

func main() {
	client, other := connect(), connect()
	trade(client, other, 1)
	WriteThroughKill(
		func() error {
			return client.Do(ctx, client.B().Rpush().Key("rueidis:log").Element("in-flight").Build()).Error()
		},
		func() (int64, error) { return client.Do(ctx, client.B().Llen().Key("rueidis:log").Build()).AsInt64() },
	)
	trade(client, other, 2)
}
