package clients;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Sends 0, 1, 2 and so on until standard input ends. It prints each confirm and each delivery for the test. */
public final class Flow {
  private static final long INTERVAL_MS = 20;
  private static volatile boolean stopping;

  public interface Sender {
    /** Once this returns, the number must be delivered. */
    void send(int number) throws Exception;
  }

  private final String name;
  private final Set<Integer> received = ConcurrentHashMap.newKeySet();
  private volatile int sent;
  private Thread thread;

  public Flow(String name) {
    this.name = name;
  }

  static Thread spawn(Checks.Action action) {
    var started = new Thread(() -> {
      try {
        action.run();
      } catch (Exception error) {
        Checks.die(error);
      }
    });
    started.start();
    return started;
  }

  public void start(Sender sender) {
    thread = spawn(() -> {
      while (!stopping) {
        sendNext(sender);
        Thread.sleep(INTERVAL_MS);
      }
    });
  }

  void sendNext(Sender sender) throws Exception {
    sender.send(sent);
    System.out.println("sent " + name + " " + sent++);
  }

  public void onReceived(int number) {
    System.out.println("received " + name + " " + number);
    received.add(number);
  }

  /** Waits for the end of standard input, and returns the number of confirmed messages. */
  int awaitStop() throws Exception {
    System.in.readAllBytes();
    stopping = true;
    thread.join();
    return sent;
  }

  public void awaitDeliveries() throws Exception {
    int count = awaitStop();
    Checks.poll(name + " delivers all " + count + " messages", () -> received.size() >= count);
  }
}
