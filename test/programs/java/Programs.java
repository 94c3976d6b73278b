import module java.base;
import redis.clients.jedis.*;
import redis.clients.jedis.args.ListDirection;
import redis.clients.jedis.params.ZRangeParams;

/** The Jedis test programs. Jedis times out after 2 s and never retries. test/programs/programs.ts describes their rules. */
public class Programs {
  static int scaled(int count) {
    return Math.max(1, (int) (count * Double.parseDouble(System.getenv("SCALE"))));
  }

  static void print(Object... parts) {
    IO.println(Arrays.toString(parts));
  }

  /** Writes 100,000 hashes with a TTL in one pipeline, whose replies are read at its end. A second pipeline reads them back. */
  static void profileLoad(RedisClient redis) {
    int count = scaled(100_000);
    var stored = new ArrayList<Response<Long>>();
    try (var pipeline = redis.pipelined()) {
      for (int i = 0; i < count; i++) {
        stored.add(pipeline.hset("user:" + i, Map.of("name", "user " + i, "city", "city " + i % 977, "about", "a".repeat(i % 400))));
        stored.add(pipeline.expire("user:" + i, 86_400));
      }
    }
    print("stored", stored.stream().mapToLong(Response::get).sum());
    var profiles = new ArrayList<Response<Map<String, String>>>();
    try (var pipeline = redis.pipelined()) {
      for (int i = 0; i < count; i++) profiles.add(pipeline.hgetAll("user:" + i));
    }
    print("profiles", profiles.stream().map(Response::get).toList().hashCode());
  }

  /** A leaderboard of a million members: scores change, players look up their ranks, and the last tenth is dropped. */
  static void leaderboard(RedisClient redis) {
    int count = scaled(1_000_000);
    var random = new Random(1);
    for (int start = 0; start < count; start += 1000) {
      var scores = new HashMap<String, Double>();
      for (int i = start; i < start + 1000; i++) scores.put("player:" + i, (double) random.nextInt(1_000_000));
      redis.zadd("board", scores);
    }
    long ranks = 0;
    for (int game = 0; game < scaled(3000); game++) {
      String player = "player:" + random.nextInt(count);
      redis.zincrby("board", random.nextInt(1000), player);
      long rank = redis.zrevrank("board", player);
      ranks += rank + redis.zrange("board", new ZRangeParams((int) Math.max(0, rank - 5), (int) rank + 5).rev()).hashCode();
    }
    print("ranks", ranks, redis.zcount("board", 250_000, 750_000));
    print("dropped", redis.zremrangeByRank("board", 0, count / 10 - 1), redis.zcard("board"));
    print("top", redis.zrangeWithScores("board", new ZRangeParams(0, 9999).rev()).toString().hashCode());
  }

  /** A queue of a million jobs. Four workers take single jobs with BLMOVE, and then the rest is drained in batches. */
  static void longQueue(RedisClient redis) throws Exception {
    for (int start = 0; start < scaled(1_000_000); start += 1000) {
      var jobs = IntStream.range(start, start + 1000).mapToObj(i -> "{\"job\":" + i + ",\"task\":\"send-mail\",\"attempt\":1}");
      redis.rpush("jobs", jobs.toArray(String[]::new));
    }
    Callable<Long> worker = () -> {
      long sum = 0;
      for (int i = 0; i < scaled(1500); i++) {
        String job = redis.blmove("jobs", "running", ListDirection.LEFT, ListDirection.RIGHT, 1);
        sum += job.hashCode() * redis.lrem("running", 1, job);
      }
      return sum;
    };
    long done = 0;
    try (var workers = Executors.newFixedThreadPool(4)) {
      for (var result : workers.invokeAll(Collections.nCopies(4, worker))) done += result.get();
    }
    print("done", done, redis.llen("jobs"), redis.llen("running"), redis.lindex("jobs", redis.llen("jobs") / 2));
    long drained = 0;
    for (List<String> jobs; (jobs = redis.lpop("jobs", 1000)) != null; ) drained = 31 * drained + jobs.hashCode();
    print("drained", drained, redis.exists("jobs"));
  }

  static RedisClient connect() {
    var builder = RedisClient.builder().hostAndPort("127.0.0.1", Integer.parseInt(System.getenv("PORT")));
    String seconds = System.getenv("TIMEOUT");
    if (!seconds.isEmpty()) {
      builder.clientConfig(DefaultJedisClientConfig.builder().socketTimeoutMillis(1000 * Integer.parseInt(seconds)).build());
    }
    return builder.build();
  }

  void main(String[] args) throws Exception {
    try (var redis = connect()) {
      switch (args[0]) {
        case "profile-load" -> profileLoad(redis);
        case "leaderboard" -> leaderboard(redis);
        case "long-queue" -> longQueue(redis);
        default -> throw new IllegalArgumentException("no program " + args[0]);
      }
    }
  }
}
