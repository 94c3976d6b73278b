import java.util.Objects;
import java.util.concurrent.Callable;

/** What the applications of this folder share: the runner's protocol, and waiting with a deadline. */
final class Halves {
  static final String URL = System.getenv("REDIS_URL");

  /** The libraries' threads would keep the process alive after a failed check. */
  static void exitOnFailure() {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
  }

  /** Says that the first half is done, and returns when the leader has been killed. */
  static void awaitKill() throws Exception {
    System.out.println("half done");
    System.in.read();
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
