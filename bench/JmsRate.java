import jakarta.jms.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Sends and receives persistent messages with Qpid JMS, for bench/beside.py. One process runs all cases, so that its compiler stays warm.
 *
 * <p>Each line of input is "ACTION PORT QUEUE CLIENTS MESSAGES-PER-CLIENT", and gets one line with the seconds that it took.
 * The actions are "send", "window", "transact" and "receive". Each client has its own connection and queue.
 */
final class JmsRate {
  private static final int WINDOW = 1000;
  private static final int TRANSACTION_SIZE = 100;
  private static final byte[] BODY = new byte[1024];

  public static void main(String[] arguments) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null;) {
      String[] words = line.split(" ");
      System.out.println(measure(words[0], words[1], words[2], Integer.parseInt(words[3]), Integer.parseInt(words[4])));
    }
  }

  private static double measure(String action, String port, String queueName, int clientCount, int count) throws Exception {
    var factory = new JmsConnectionFactory("amqp://127.0.0.1:" + port);
    var connections = new ArrayList<Connection>();
    var clients = new ArrayList<Callable<Void>>();
    var threads = Executors.newFixedThreadPool(clientCount);
    try {
      for (int index = 0; index < clientCount; ++index) {
        var connection = factory.createConnection();
        connections.add(connection);
        connection.start();
        var session = connection.createSession(action.equals("transact") ? Session.SESSION_TRANSACTED : Session.AUTO_ACKNOWLEDGE);
        var queue = session.createQueue(queueName + index);
        var producer = session.createProducer(queue);
        clients.add(() -> {
          if (action.equals("receive")) receive(session.createConsumer(queue), count);
          else if (action.equals("window")) sendInWindow(session, producer, count);
          else send(session, producer, count);
          // The broker answers after it has read all acknowledgements.
          session.close();
          return null;
        });
      }
      long began = System.nanoTime();
      for (var done : threads.invokeAll(clients)) done.get();
      return (System.nanoTime() - began) / 1e9;
    } finally {
      threads.shutdownNow();
      for (var connection : connections) connection.close();
    }
  }

  private static Message numbered(Session session, int number) throws JMSException {
    var message = session.createBytesMessage();
    message.setIntProperty("number", number);
    message.writeBytes(BODY);
    return message;
  }

  private static void send(Session session, MessageProducer producer, int count) throws JMSException {
    for (int number = 0; number < count; ++number) {
      producer.send(numbered(session, number));
      if (session.getTransacted() && ((number + 1) % TRANSACTION_SIZE == 0 || number + 1 == count)) session.commit();
    }
  }

  private static void sendInWindow(Session session, MessageProducer producer, int count) throws JMSException, InterruptedException {
    var window = new Semaphore(WINDOW);
    var listener = new CompletionListener() {
      @Override public void onCompletion(Message message) {
        window.release();
      }

      @Override public void onException(Message message, Exception error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
      }
    };
    for (int number = 0; number < count; ++number) {
      window.acquire();
      producer.send(numbered(session, number), listener);
    }
    window.acquire(WINDOW);
  }

  private static void receive(MessageConsumer consumer, int count) throws JMSException {
    for (int number = 0; number < count; ++number) {
      var message = consumer.receive(60_000);
      if (message == null || message.getIntProperty("number") != number) {
        throw new JMSException("message " + number + " is missing or out of order");
      }
    }
  }
}
