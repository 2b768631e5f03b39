package clients;

import static clients.Checks.*;

import jakarta.jms.*;
import java.util.List;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Qpid JMS with its failover transport: a queue, a durable subscription, and transactions over two queues. */
final class JmsLoad {
  public static void main(String[] arguments) throws Exception {
    program(JmsLoad::run);
  }

  private static Flow start(String name, JMSContext sending, Destination destination, JMSConsumer consumer) {
    var flow = new Flow(name);
    Flow.spawn(() -> {
      for (Message message; (message = consumer.receive()) != null;) flow.onReceived(Integer.parseInt(message.getBody(String.class)));
    });
    flow.start(number -> sending.createProducer().send(destination, "" + number));
    return flow;
  }

  /** Replaces the counter's only message with the next number, and sends a receipt, in one transaction. */
  private static void increment(JMSContext context, JMSConsumer counter, int number) {
    for (boolean inDoubt = false;; inDoubt = true) {
      int found = Integer.parseInt(counter.receiveBody(String.class));
      // Qpid JMS also reports a rollback if the connection fails during a commit that succeeds.
      if (inDoubt && found == number + 1) {
        context.rollback();
        return;
      }
      equal(found, number);
      context.createProducer().send(context.createQueue("counter"), "" + (number + 1)).send(context.createQueue("receipts"), "" + number);
      try {
        context.commit();
        return;
      } catch (TransactionRolledBackRuntimeException error) {
        System.err.println("commit " + number + ": " + error);
      }
    }
  }

  private static void run() throws Exception {
    var context = new JmsConnectionFactory(System.getProperty("jms")).createContext();
    context.setClientID("load");
    context.setExceptionListener(Checks::die);
    int auto = JMSContext.AUTO_ACKNOWLEDGE;
    var idle = context.createContext(auto);
    var idleDestinations = List.of(idle.createTopic("idle"), idle.createTemporaryQueue(), idle.createTemporaryTopic());
    var idleConsumers = idleDestinations.stream().map(idle::createConsumer).toList();
    var holder = context.createContext(JMSContext.CLIENT_ACKNOWLEDGE).createConsumer(context.createQueue("held"));
    context.createProducer().send(context.createQueue("held"), "held");
    equal(holder.receiveBody(String.class), "held");

    var queue = context.createQueue("numbers");
    var topic = context.createTopic("numbers");
    var queued = start("queue", context.createContext(auto), queue, context.createContext(auto).createConsumer(queue));
    var published = start("subscription", context.createContext(auto), topic, context.createContext(auto).createDurableConsumer(topic, "all"));

    context.createProducer().send(context.createQueue("counter"), "0");
    var transacted = context.createContext(JMSContext.SESSION_TRANSACTED);
    var counter = transacted.createConsumer(context.createQueue("counter"));
    var transactions = new Flow("receipts");
    transactions.start(number -> increment(transacted, counter, number));

    int count = transactions.awaitStop();
    var receipts = context.createConsumer(context.createQueue("receipts"));
    for (int i = 0; i < count; i++) transactions.onReceived(Integer.parseInt(receipts.receiveBody(String.class, DEADLINE.toMillis())));
    check("only the counter's last message remains", () -> {
      equal(counter.receiveBody(String.class, DEADLINE.toMillis()), "" + count);
      equal(counter.receiveNoWait(), null);
      equal(receipts.receiveNoWait(), null);
    });
    check("an unacknowledged message is delivered again", () -> equal(holder.receiveBody(String.class, DEADLINE.toMillis()), "held"));
    check("plain subscriptions and temporary destinations work again", () -> {
      for (var destination : idleDestinations) idle.createProducer().send(destination, "awake");
      for (var consumer : idleConsumers) equal(consumer.receiveBody(String.class, DEADLINE.toMillis()), "awake");
    });
    queued.awaitDeliveries();
    published.awaitDeliveries();
  }
}
