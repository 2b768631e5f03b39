package clients;

import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.concurrent.Callable;

/** Assertions, and the named checks of a program. */
public final class Checks {
  public static final Duration DEADLINE = Duration.ofSeconds(Long.getLong("deadline"));

  public interface Action {
    void run() throws Exception;
  }

  private Checks() {}

  /** Ends the program when the action returns, or when any thread throws. */
  public static void program(Action action) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> die(error));
    action.run();
    System.exit(0);
  }

  static void die(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  public static void check(String name, Action action) {
    try {
      action.run();
      System.out.println("passed " + name);
    } catch (Exception | AssertionError error) {
      error.printStackTrace();
      System.out.println("failed " + name + ": " + error.toString().replace('\n', ' '));
    }
  }

  public static void equal(Object actual, Object expected) {
    if (!Objects.deepEquals(actual, expected)) throw new AssertionError("expected " + expected + ", got " + actual);
  }

  /** Requires an exception of this type, or one that it has caused. */
  public static void fails(Class<? extends Exception> type, Action action) {
    try {
      action.run();
    } catch (Exception error) {
      for (Throwable cause = error; cause != null; cause = cause.getCause()) {
        if (type.isInstance(cause)) return;
      }
      throw new AssertionError("expected " + type.getSimpleName() + ", got " + error, error);
    }
    throw new AssertionError("expected " + type.getSimpleName());
  }

  public static void poll(String what, Callable<Boolean> condition) throws Exception {
    var end = Instant.now().plus(DEADLINE);
    while (!condition.call()) {
      if (Instant.now().isAfter(end)) throw new AssertionError("not within " + DEADLINE + ": " + what);
      Thread.sleep(10);
    }
  }
}
