import module java.base;
import io.lettuce.core.*;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.pubsub.RedisPubSubAdapter;

/** A shop on Lettuce: a cache, a pipeline, a transaction, a function, a stream, a blocking pop, pub/sub and a scan. */
public class LettuceApp {
  static final String LIBRARY = """
      #!lua name=shop
      redis.register_function('reserve', function(keys, args)
        redis.call('SADD', keys[2], args[1])
        return redis.call('DECR', keys[1])
      end)""";

  static boolean pay(RedisCommands<String, String> redis, Runnable meanwhile) {
    redis.watch("java:alice", "java:bob");
    meanwhile.run();
    redis.multi();
    redis.decrby("java:alice", 10);
    redis.incrby("java:bob", 10);
    return !redis.exec().wasDiscarded();
  }

  @SuppressWarnings("unchecked")
  static void trade(StatefulRedisConnection<String, String> first, StatefulRedisConnection<String, String> second, long half)
      throws Exception {
    var redis = first.sync();
    var other = second.sync();
    redis.set("java:page:" + half, "html", SetArgs.Builder.ex(600));
    Halves.expect(other.get("java:page:" + half), "html");
    for (int i = 0; i < 99; i++) first.async().incr("java:visits");
    Halves.expect(redis.incr("java:visits"), 100 * half);

    Halves.expect(pay(redis, () -> other.incr("java:alice")), false);
    Halves.expect(pay(redis, () -> {}), true);
    String[] keys = {"java:stock", "java:buyers"};
    Halves.expect(other.fcall("reserve", ScriptOutputType.INTEGER, keys, "" + half), 5 - half);

    String id = redis.xadd("java:orders", Map.of("half", "" + half));
    var read = other.xreadgroup(Consumer.from("packers", "one"), XReadArgs.StreamOffset.lastConsumed("java:orders"));
    Halves.expect(read.get(0).getId(), id);
    Halves.expect(other.xack("java:orders", "packers", id), 1L);

    var popped = second.async().brpop(30, "java:urgent", "java:mail");
    redis.lpush("java:mail", "" + half);
    Halves.expect(popped.get(), KeyValue.just("java:mail", "" + half));
  }

  static void main() throws Exception {
    Halves.exitOnFailure();
    var client = RedisClient.create(Halves.URL);
    var first = client.connect();
    var second = client.connect();
    var subscriber = client.connectPubSub();
    Set<String> heard = ConcurrentHashMap.newKeySet();
    subscriber.addListener(new RedisPubSubAdapter<>() {
      @Override
      public void message(String channel, String message) {
        heard.add(message);
      }
    });
    subscriber.sync().subscribe("java:news");
    var redis = first.sync();
    redis.functionLoad(LIBRARY);
    redis.mset(Map.of("java:alice", "100", "java:bob", "0", "java:stock", "5"));
    redis.xgroupCreate(XReadArgs.StreamOffset.latest("java:orders"), "packers", XGroupCreateArgs.Builder.mkstream());
    trade(first, second, 1);
    Halves.expect(redis.publish("java:news", "first"), 1L);
    Halves.until("the first message", () -> heard.contains("first"));

    Halves.writeThroughKill(() -> redis.rpush("java:log", "in-flight"), () -> redis.llen("java:log"));

    trade(first, second, 2);
    Halves.until("the second message", () -> redis.publish("java:news", "second") > 0 && heard.contains("second"));
    var totals = redis.mget("java:alice", "java:bob", "java:stock").stream().map(KeyValue::getValue).toList();
    Halves.expect(totals, List.of("82", "20", "3"));
    var pages = ScanIterator.scan(redis, ScanArgs.Builder.matches("java:page:*").limit(100));
    Halves.expect(pages.stream().collect(Collectors.toSet()), Set.of("java:page:1", "java:page:2"));
    System.exit(0);
  }
}
