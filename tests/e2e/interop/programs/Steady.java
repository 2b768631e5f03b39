import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.MessageProperties;
import java.util.concurrent.LinkedBlockingQueue;

/** usage: Steady QUEUE   (see tests/e2e/cluster/replication/cluster_failover.py) */
class Steady {
  static final int HELD = 5;

  static void fail(String why) {
    System.err.println(why);
    System.exit(1);
  }

  public static void main(String[] words) throws Exception {
    var factory = new ConnectionFactory();
    factory.setUri(System.getenv("AMQP_URL"));
    factory.setAutomaticRecoveryEnabled(false);
    try (var connection = factory.newConnection(); var channel = connection.createChannel()) {
      channel.addShutdownListener(cause -> {
        if (!cause.isInitiatedByApplication()) fail(cause.toString());
      });
      channel.confirmSelect();
      channel.basicQos(2 * HELD);
      var came = new LinkedBlockingQueue<Delivery>();
      channel.basicConsume(words[0], false, (tag, message) -> came.add(message), tag -> fail("the consumer was cancelled"));
      boolean isLast = false;
      for (int due = 0; !isLast; due++) {
        channel.basicPublish("", words[0], MessageProperties.PERSISTENT_BASIC, String.valueOf(due).getBytes());
        channel.waitForConfirmsOrDie();
        System.out.println("confirmed");
        var message = came.take();
        isLast = new String(message.getBody()).equals("end");
        if (isLast) message = came.take();
        var body = new String(message.getBody());
        if (!body.equals(String.valueOf(due))) fail("message " + body + " came where " + due + " was due");
        if (due >= HELD) channel.basicAck(message.getEnvelope().getDeliveryTag(), isLast);
        Thread.sleep(5);
      }
    }
  }
}
