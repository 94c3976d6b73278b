import module java.base;
import redis.clients.jedis.*;
import redis.clients.jedis.csc.CacheConfig;

/** Jedis's client-side cache, which requires Redis 7.4. A repeated read stays local until another client writes. */
public class JedisCacheApp {
  static RedisClient.Builder builder() {
    var config = DefaultJedisClientConfig.builder().resp3().user(Halves.login()[0]).password(Halves.login()[1])
        .socketTimeoutMillis(10_000).build();
    var builder = RedisClient.builder();
    builder.hostAndPort("127.0.0.1", URI.create(Halves.URL).getPort()).clientConfig(config);
    return builder;
  }

  static void trade(RedisClient cached, RedisClient other, int half) throws Exception {
    for (String price : new String[] {half + ".10", half + ".20"}) {
      Halves.until("the price to be set", () -> Halves.succeeds(() -> other.set("jedis:price", price)));
      Halves.until("the price " + price, () -> price.equals(cached.get("jedis:price")));
      Halves.until("a read from the cache", () -> {
        long hits = cached.getCache().getStats().getHitCount();
        Halves.expect(cached.get("jedis:price"), price);
        return cached.getCache().getStats().getHitCount() > hits;
      });
    }
  }

  static void main() throws Exception {
    Halves.exitOnFailure();
    var cached = builder().cacheConfig(CacheConfig.builder().build()).build();
    var other = builder().build();
    trade(cached, other, 1);
    Halves.writeThroughKill(() -> cached.rpush("jedis:log", "in-flight"), () -> other.llen("jedis:log"));
    Halves.until("a connection", () -> Halves.succeeds(cached::ping));
    trade(cached, other, 2);
    System.exit(0);
  }
}
