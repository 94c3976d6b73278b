import module java.base;
import org.redisson.Redisson;
import org.redisson.api.*;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

/** Redisson: a map whose entries expire through HPEXPIRE, a lock that is held through the kill, a topic and a blocking queue. */
public class RedissonApp {
  static RedissonClient connect() {
    var config = new Config().setCodec(StringCodec.INSTANCE).setUsername(Halves.login()[0]).setPassword(Halves.login()[1]);
    config.useSingleServer().setAddress("redis://127.0.0.1:" + URI.create(Halves.URL).getPort())
        .setConnectionMinimumIdleSize(3).setTimeout(10_000);
    return Redisson.create(config);
  }

  static void trade(RedissonClient client, RedissonClient other, int half) throws Exception {
    RMapCacheNative<String, String> sessions = client.getMapCacheNative("redisson:sessions");
    RMapCacheNative<String, String> seen = other.getMapCacheNative("redisson:sessions");
    sessions.put("long-" + half, "stays", Duration.ofMinutes(10));
    sessions.put("short-" + half, "goes", Duration.ofSeconds(2));
    Halves.expect(seen.get("short-" + half), "goes");
    Halves.until("the entry to expire", () -> !seen.containsKey("short-" + half));
    Halves.expect(seen.size(), half);
    long leftMs = seen.remainTimeToLive("long-1");
    Halves.expect(leftMs > 0 && leftMs < 600_000, true);

    Halves.expect(other.getLock("redisson:lock").tryLock(), false);
    var taken = other.<String>getBlockingQueue("redisson:mail").pollAsync(30, TimeUnit.SECONDS);
    client.getBlockingQueue("redisson:mail").add("mail " + half);
    Halves.expect(taken.get(), "mail " + half);
  }

  static void main() throws Exception {
    Halves.exitOnFailure();
    var client = connect();
    var other = connect();
    Set<String> heard = ConcurrentHashMap.newKeySet();
    other.getTopic("redisson:news").addListener(String.class, (channel, message) -> heard.add(message));
    var lock = client.getLock("redisson:lock");
    lock.lock(10, TimeUnit.MINUTES);
    trade(client, other, 1);

    RList<String> log = client.getList("redisson:log");
    Halves.writeThroughKill(() -> log.add("in-flight"), () -> (long) log.size());

    trade(client, other, 2);
    Halves.until("the message", () -> client.getTopic("redisson:news").publish("second") > 0 && heard.contains("second"));
    lock.unlock();
    Halves.expect(other.getLock("redisson:lock").tryLock(), true);
    System.exit(0);
  }
}
