// go-redis and rueidis find the master through Sentinel. rueidis leaves a dead master only on `+switch-master`.
package main

import (
	"context"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	. "shop/halves"
)

var ctx = context.Background()

func main() {
	login := Must(redis.ParseURL(os.Getenv("REDIS_URL")))
	var sentinels []string
	for _, port := range strings.Split(os.Getenv("SENTINEL_PORTS"), ",") {
		sentinels = append(sentinels, "127.0.0.1:"+port)
	}
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: login.Username, SentinelAddrs: sentinels,
		Username: login.Username, Password: login.Password,
		SentinelUsername: login.Username, SentinelPassword: login.Password,
	})
	reader := Must(rueidis.NewClient(rueidis.ClientOption{
		InitAddress: sentinels, Username: login.Username, Password: login.Password,
		Sentinel: rueidis.SentinelOption{MasterSet: login.Username, Username: login.Username, Password: login.Password},
	}))
	count := func(half int) {
		Expect(Must(client.Incr(ctx, "go-sentinel:visits").Result()), half)
		Until("rueidis to read the count", func() bool {
			found, _ := reader.Do(ctx, reader.B().Get().Key("go-sentinel:visits").Build()).AsInt64()
			return found == int64(half)
		})
	}
	count(1)
	WriteThroughKill(
		func() error { return client.RPush(ctx, "go-sentinel:log", "in-flight").Err() },
		func() (int64, error) { return client.LLen(ctx, "go-sentinel:log").Result() },
	)
	count(2)
}
