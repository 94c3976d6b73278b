import module java.base;

/** Code that the Java applications share: the runner's protocol, and waiting with a deadline. */
final class Halves {
  static final String URL = System.getenv("REDIS_URL");

  /** The user and the password in the URL. */
  static String[] login() {
    return URI.create(URL).getUserInfo().split(":");
  }

  /** Makes an uncaught exception end the process, which the libraries' threads would otherwise keep alive. */
  static void exitOnFailure() {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
  }

  /**
   * Reports that the first half is done, makes a write while the leader is killed, and checks its effect.
   *
   * @param write sends a request that contains `in-flight`.
   * @param count how often the write has taken effect.
   */
  static void writeThroughKill(Runnable write, Callable<Long> count) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    IO.println("half done");
    input.readLine();
    String outcome = "ok";
    try {
      write.run();
    } catch (RuntimeException error) {
      outcome = "failed: " + Objects.requireNonNullElse(error.getCause(), error).getMessage();
    }
    IO.println("write " + outcome);
    input.readLine();
    until("a connection", () -> succeeds(count));
    if (!outcome.equals("ok")) {
      expect(count.call(), 0L);
      write.run();
    }
    expect(count.call(), 1L);
  }

  static boolean succeeds(Callable<?> call) throws Exception {
    try {
      call.call();
      return true;
    } catch (RuntimeException error) {
      IO.println("not yet: " + error.getMessage());
      return false;
    }
  }

  static void until(String what, Callable<Boolean> isTrue) throws Exception {
    long deadline = System.currentTimeMillis() + 30_000;
    while (!isTrue.call()) {
      if (System.currentTimeMillis() > deadline) throw new AssertionError("waited in vain for " + what);
      Thread.sleep(100);
    }
  }

  static void expect(Object found, Object wanted) {
    if (!Objects.equals(found, wanted)) throw new AssertionError("found " + found + ", wanted " + wanted);
  }
}
