import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.AlreadyClosedException;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.Return;
import com.rabbitmq.client.ShutdownSignalException;
import com.rabbitmq.client.impl.LongStringHelper;
import java.io.FileInputStream;
import java.io.IOException;
import java.math.BigDecimal;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Date;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** usage: Client publish QUEUE COUNT | consume QUEUE COUNT SECONDS | check QUEUE   (see ../client_languages.py) */
class Client {
  static ConnectionFactory factory() throws Exception {
    var factory = new ConnectionFactory();
    factory.setUri(System.getenv("AMQP_URL"));
    String authority = System.getenv("AMQP_CA");
    if (authority != null) {
      factory.useSslProtocol(trusting(authority));
      factory.setSocketConfigurator(socket -> {
        var parameters = ((SSLSocket) socket).getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");  // the certificate has to be for this host
        ((SSLSocket) socket).setSSLParameters(parameters);
      });
    }
    return factory;
  }

  static SSLContext trusting(String authority) throws Exception {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null);
    try (var file = new FileInputStream(authority)) {
      store.setCertificateEntry("authority", CertificateFactory.getInstance("X.509").generateCertificate(file));
    }
    var managers = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    managers.init(store);
    var context = SSLContext.getInstance("TLS");
    context.init(null, managers.getTrustManagers(), null);
    return context;
  }

  static void publish(String queue, int count) throws Exception {
    try (Connection connection = factory().newConnection(); Channel channel = connection.createChannel()) {
      channel.queueDeclare(queue, true, false, false, null);
      channel.confirmSelect();
      for (int number = 0; number < count; number++) {
        channel.basicPublish("", queue, MessageProperties.PERSISTENT_TEXT_PLAIN, String.valueOf(number).getBytes());
      }
      channel.waitForConfirmsOrDie(30_000);
    }
    System.out.println("confirmed " + count);
  }

  /** The library opens a lost connection anew, with its channels and consumers; what was not acknowledged comes again. */
  static void consume(String queue, int count, int seconds) throws Exception {
    var factory = factory();
    factory.setRequestedHeartbeat(1);
    factory.setNetworkRecoveryInterval(100);
    Connection connection = factory.newConnection();
    connection.addShutdownListener(cause -> {
      if (!cause.isInitiatedByApplication()) System.out.println("lost the connection: " + cause);
    });
    Channel channel = connection.createChannel();
    channel.queueDeclare(queue, true, false, false, null);
    channel.basicQos(50);
    BlockingQueue<Delivery> came = new LinkedBlockingQueue<>();
    channel.basicConsume(queue, false, (tag, delivery) -> {
      try {
        channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
        came.add(delivery);
      } catch (AlreadyClosedException lost) {
        // The message comes again, on the next connection.
      }
    }, tag -> { });
    for (int due = 0; due < count;) {
      Delivery delivery = came.poll(seconds, TimeUnit.SECONDS);
      if (delivery == null) throw new Exception("only " + due + " of " + count + " messages came");
      int number = Integer.parseInt(new String(delivery.getBody()));
      if (delivery.getEnvelope().isRedeliver() && number < due) continue;
      if (number != due) throw new Exception("message " + number + " came where " + due + " was due");
      if (++due % 100 == 0) System.out.println("received " + due);
    }
    connection.close();
  }

  static void check(String queue) throws Exception {
    try (Connection connection = factory().newConnection(); Channel channel = connection.createChannel()) {
      channel.queueDeclare(queue, true, false, false, null);

      var headers = new HashMap<String, Object>(Map.of("bytes", new byte[] {0, -1}, "byte", (byte) -7, "short", (short) -300,
          "int", -70_000, "long", 5_000_000_000L, "float", 0.5f, "fraction", 0.1, "yes", true, "no", false));
      headers.put("nothing", null);
      headers.put("text", LongStringHelper.asLongString("Grüße"));  // texts come as this type
      headers.put("decimal", new BigDecimal("123.45"));
      headers.put("time", new Date(1_700_000_000_000L));
      headers.put("list", List.of(1, List.of(2L)));
      headers.put("table", Map.of("a", Map.of("b", true)));
      channel.basicPublish("", queue, new AMQP.BasicProperties.Builder().headers(headers).build(), new byte[0]);
      Map<String, Object> back = channel.basicGet(queue, true).getProps().getHeaders();
      for (String name : headers.keySet()) {
        if (!Objects.deepEquals(back.get(name), headers.get(name))) {
          throw new Exception("the header " + name + "=" + headers.get(name) + " came back as " + back.get(name));
        }
      }
      if (back.size() != headers.size()) throw new Exception("the headers " + headers + " came back as " + back);

      BlockingQueue<Return> returned = new LinkedBlockingQueue<>();
      channel.addReturnListener(returned::add);
      channel.basicPublish("", queue + " that is not there", true, null, "lost".getBytes());
      Return answer = returned.poll(10, TimeUnit.SECONDS);
      if (answer == null) throw new Exception("a message for no queue was not returned");
      if (answer.getReplyCode() != AMQP.NO_ROUTE || !new String(answer.getBody()).equals("lost")) {
        throw new Exception("returned was " + answer.getReplyCode() + " " + answer.getReplyText());
      }

      try {
        connection.createChannel().queueDeclare(queue, false, false, false, null);
        throw new Exception("a queue was declared again with other arguments");
      } catch (IOException refused) {
        var close = (AMQP.Channel.Close) ((ShutdownSignalException) refused.getCause()).getReason();
        if (close.getReplyCode() != AMQP.PRECONDITION_FAILED) throw refused;
      }
      channel.queueDeclarePassive(queue);  // the connection and its other channels live on
    }
  }

  public static void main(String[] arguments) {
    try {
      switch (arguments[0]) {
        case "publish" -> publish(arguments[1], Integer.parseInt(arguments[2]));
        case "consume" -> consume(arguments[1], Integer.parseInt(arguments[2]), Integer.parseInt(arguments[3]));
        case "check" -> check(arguments[1]);
        default -> throw new IllegalArgumentException(arguments[0]);
      }
    } catch (Exception failure) {
      failure.printStackTrace();
      System.exit(1);  // the threads of an open connection would go on
    }
  }
}
