import module java.base;
import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisURI;
import io.lettuce.core.masterreplica.MasterReplica;
import org.redisson.Redisson;
import org.redisson.api.RList;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;
import redis.clients.jedis.*;

/** Three libraries find the master through Sentinel. Each increments a counter before and after the kill. */
public class SentinelApps {
  static final String NAME = Halves.login()[0];
  static final String PASSWORD = Halves.login()[1];
  static final List<Integer> PORTS = Arrays.stream(System.getenv("SENTINEL_PORTS").split(",")).map(Integer::valueOf).toList();

  static void run(Callable<Long> increment, Runnable write, Callable<Long> count) throws Exception {
    Halves.expect(increment.call(), 1L);
    Halves.writeThroughKill(write, count);
    Halves.expect(increment.call(), 2L);
    System.exit(0);
  }

  /** Jedis leaves a dead master only when a Sentinel publishes `+switch-master`. */
  public static class OnJedis {
    static void main() throws Exception {
      Halves.exitOnFailure();
      var login = DefaultJedisClientConfig.builder().user(NAME).password(PASSWORD).socketTimeoutMillis(10_000).build();
      var sentinels = PORTS.stream().map(port -> new HostAndPort("127.0.0.1", port)).collect(Collectors.toSet());
      var redis = RedisSentinelClient.builder().masterName(NAME).sentinels(sentinels).sentinelClientConfig(login)
          .clientConfig(login).build();
      run(() -> redis.incr("jedis-sentinel:visits"), () -> redis.rpush("jedis-sentinel:log", "in-flight"),
          () -> redis.llen("jedis-sentinel:log"));
    }
  }

  /** Lettuce in its master/replica mode, which learns of a failover through `PSUBSCRIBE *`. */
  public static class OnLettuce {
    static void main() throws Exception {
      Halves.exitOnFailure();
      var uri = RedisURI.builder().withSentinelMasterId(NAME).withAuthentication(NAME, PASSWORD).withTimeout(Duration.ofSeconds(10));
      for (int port : PORTS) uri.withSentinel(RedisURI.Builder.redis("127.0.0.1", port).withAuthentication(NAME, PASSWORD).build());
      var connection = MasterReplica.connect(io.lettuce.core.RedisClient.create(), io.lettuce.core.codec.StringCodec.UTF8, uri.build());
      connection.setReadFrom(ReadFrom.UPSTREAM);
      var redis = connection.sync();
      run(() -> redis.incr("lettuce-sentinel:visits"), () -> redis.rpush("lettuce-sentinel:log", "in-flight"),
          () -> redis.llen("lettuce-sentinel:log"));
    }
  }

  /** Redisson polls the Sentinels every second, reads from replicas, and waits for the replicas whenever it takes a lock. */
  public static class OnRedisson {
    static void main() throws Exception {
      Halves.exitOnFailure();
      var config = new Config().setCodec(StringCodec.INSTANCE).setUsername(NAME).setPassword(PASSWORD);
      var servers = config.useSentinelServers().setMasterName(NAME).setSentinelUsername(NAME).setSentinelPassword(PASSWORD);
      servers.setMasterConnectionMinimumIdleSize(2).setSlaveConnectionMinimumIdleSize(2).setTimeout(10_000);
      for (int port : PORTS) servers.addSentinelAddress("redis://127.0.0.1:" + port);
      var client = Redisson.create(config);
      Halves.expect(client.getLock("redisson-sentinel:lock").tryLock(), true);
      RList<String> log = client.getList("redisson-sentinel:log");
      run(() -> client.getAtomicLong("redisson-sentinel:visits").incrementAndGet(), () -> log.add("in-flight"),
          () -> (long) log.size());
    }
  }
}
