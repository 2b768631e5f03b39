package clients;

import static clients.Checks.*;

import jakarta.jms.*;
import java.io.*;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.qpid.jms.JmsConnectionFactory;

/** The JMS API through Qpid JMS. Each check has its own connection, queue and topic. */
final class JmsFeatures {
  private interface Scenario {
    void run(JmsFeatures features) throws Exception;
  }

  private static final int ABOVE_DELIVERY_LIMIT = 25;
  private final Connection connection;
  private final Session session;
  private final MessageProducer producer;
  private final Queue queue;
  private final Topic topic;

  private JmsFeatures(Connection connection, String name) throws JMSException {
    this.connection = connection;
    session = connection.createSession();
    producer = session.createProducer(null);
    queue = session.createQueue(name);
    topic = session.createTopic(name);
  }

  public static void main(String[] arguments) throws Exception {
    program(() -> {
      run("bodies", JmsFeatures::bodies);
      run("headers", JmsFeatures::headers);
      run("selectors", JmsFeatures::selectors);
      run("browser", JmsFeatures::browser);
      run("client-acknowledge", JmsFeatures::clientAcknowledge);
      run("unacknowledged", JmsFeatures::unacknowledged);
      run("transactions", JmsFeatures::transactions);
      run("closed-transaction", JmsFeatures::closedTransaction);
      run("full", JmsFeatures::fullQueue);
      run("prefetched", JmsFeatures::prefetched);
      run("pull", JmsFeatures::pull);
      run("redelivery-policy", JmsFeatures::redeliveryPolicy);
      run("topics", JmsFeatures::topics);
      run("durable", JmsFeatures::durableSubscription);
      run("shared", JmsFeatures::sharedSubscriptions);
      run("temporary-queue", JmsFeatures::temporaryQueue);
      run("temporary-topic", JmsFeatures::temporaryTopic);
      run("delay", JmsFeatures::delayAndExpiry);
      run("backlog", JmsFeatures::backlog);
      run("transports", JmsFeatures::transports);
      run("logins", JmsFeatures::logins);
    });
  }

  private static void run(String name, Scenario scenario) {
    check(name, () -> {
      try (var connection = connect("jms.clientID=" + name)) {
        scenario.run(new JmsFeatures(connection, name));
      }
    });
  }

  private static Connection connect(String options) throws JMSException {
    var connection = new JmsConnectionFactory("amqp://" + System.getProperty("amqp") + "?" + options).createConnection();
    connection.start();
    return connection;
  }

  private void send(Destination to, String... texts) throws JMSException {
    for (var text : texts) {
      var message = session.createTextMessage(text);
      message.setStringProperty("text", text);
      producer.send(to, message);
    }
  }

  private static Message next(MessageConsumer consumer) throws JMSException {
    var message = consumer.receive(DEADLINE.toMillis());
    if (message == null) throw new AssertionError("no message arrived");
    return message;
  }

  private static Message expect(MessageConsumer consumer, String text, int deliveryCount) throws JMSException {
    var message = next(consumer);
    equal(List.of(message.getBody(String.class), message.getIntProperty("JMSXDeliveryCount")), List.of(text, deliveryCount));
    return message;
  }

  /** Requires exactly these first deliveries. receiveNoWait asks the broker with a drain. */
  private static void expectOnly(MessageConsumer consumer, String... texts) throws JMSException {
    for (var text : texts) expect(consumer, text, 1);
    equal(consumer.receiveNoWait(), null);
  }

  /** A quorum queue may deliver these two in either order. */
  private void expectRequeued(String failed, String prefetched) throws JMSException {
    expect(session.createConsumer(queue, "text = '" + failed + "'"), failed, 2);
    expectOnly(session.createConsumer(queue), prefetched);
  }

  private Message roundTrip(Message message) throws JMSException {
    producer.send(queue, message);
    try (var consumer = session.createConsumer(queue)) {
      return next(consumer);
    }
  }

  private void bodies() throws JMSException {
    equal(((TextMessage) roundTrip(session.createTextMessage("Grüße"))).getText(), "Grüße");
    equal(((TextMessage) roundTrip(session.createTextMessage())).getText(), null);
    equal(roundTrip(session.createMessage()).getBody(Object.class), null);
    var id = UUID.randomUUID();
    equal(roundTrip(session.createObjectMessage(id)).getBody(UUID.class), id);
    var large = new byte[3 << 20];
    new java.util.Random(1).nextBytes(large);
    var bytes = session.createBytesMessage();
    bytes.writeBytes(large);
    equal(roundTrip(bytes).getBody(byte[].class), large);
    var map = session.createMapMessage();
    map.setChar("letter", 'x');
    equal(roundTrip(map).getBody(Map.class), Map.of("letter", 'x'));
    var stream = session.createStreamMessage();
    stream.writeFloat(1.5f);
    equal(((StreamMessage) roundTrip(stream)).readObject(), 1.5f);
  }

  private static List<Object> headersOf(Message m) throws JMSException {
    return List.of(m.getJMSMessageID(), m.getJMSCorrelationID(), m.getJMSType(), m.getJMSReplyTo(), m.getJMSDestination(),
                   m.getJMSPriority(), m.getJMSTimestamp(), m.getJMSExpiration(), m.getJMSDeliveryMode());
  }

  private void headers() throws JMSException {
    var properties = Map.<String, Object>of("a", true, "b", (byte) -1, "c", (short) 2, "d", 3, "e", 4L, "f", 5f, "g", 6d,
                                            "JMSXGroupID", "group", "JMSXGroupSeq", 7);
    var sent = session.createMessage();
    for (var each : properties.entrySet()) sent.setObjectProperty(each.getKey(), each.getValue());
    sent.setJMSCorrelationID("order-1");
    sent.setJMSType("order");
    sent.setJMSReplyTo(topic);
    producer.setPriority(7);
    producer.setTimeToLive(3_600_000);
    var received = roundTrip(sent);
    equal(headersOf(received), headersOf(sent));
    for (var each : properties.entrySet()) equal(received.getObjectProperty(each.getKey()), each.getValue());
  }

  private void selectors() throws JMSException {
    send(queue, "a", "b", "c");
    expectOnly(session.createConsumer(queue, "text IN ('a', 'c') AND JMSPriority = 4 AND JMSDeliveryMode = 'PERSISTENT'"), "a", "c");
    for (var type : List.of("DEFAULT", "UUID", "UUID_STRING", "PREFIXED_UUID_STRING")) {
      try (var other = connect("jms.messageIDPolicy.messageIDType=" + type)) {
        var sender = other.createSession().createProducer(queue);
        var request = session.createTextMessage(type);
        sender.send(request);
        var reply = session.createTextMessage("reply");
        reply.setJMSCorrelationID(request.getJMSMessageID());
        sender.send(reply);
        expectOnly(session.createConsumer(queue, "JMSCorrelationID = '" + request.getJMSMessageID() + "'"), "reply");
        expectOnly(session.createConsumer(queue, "JMSMessageID = '" + request.getJMSMessageID() + "'"), type);
      }
    }
    expectOnly(session.createConsumer(queue), "b");
  }

  private List<String> browse(String selector) throws JMSException {
    var texts = new ArrayList<String>();
    try (var browser = session.createBrowser(queue, selector)) {
      for (var all = browser.getEnumeration(); all.hasMoreElements();) texts.add(((TextMessage) all.nextElement()).getText());
    }
    return texts;
  }

  private void browser() throws JMSException {
    equal(browse(null), List.of());
    send(queue, "a", "b", "c");
    equal(browse(null), List.of("a", "b", "c"));
    equal(browse("text <> 'b'"), List.of("a", "c"));
    expectOnly(session.createConsumer(queue), "a", "b", "c");
  }

  private void clientAcknowledge() throws JMSException {
    send(queue, "a", "b", "c");
    try (var manual = connection.createSession(Session.CLIENT_ACKNOWLEDGE)) {
      var consumer = manual.createConsumer(queue);
      expect(consumer, "a", 1);
      manual.recover();
      expect(consumer, "a", 2).acknowledge();
      expect(consumer, "b", 1);
    }
    expectRequeued("b", "c");
  }

  private void unacknowledged() throws JMSException {
    send(queue, "a", "b");
    try (var other = connect("")) {
      expect(other.createSession(Session.CLIENT_ACKNOWLEDGE).createConsumer(queue), "a", 1);
    }
    expectRequeued("a", "b");
  }

  private void transactions() throws JMSException {
    send(queue, "a", "b");
    var subscriber = session.createConsumer(topic);
    try (var transacted = connection.createSession(Session.SESSION_TRANSACTED)) {
      var consumer = transacted.createConsumer(queue);
      var publisher = transacted.createProducer(topic);
      publisher.send(expect(consumer, "a", 1));
      transacted.rollback();
      expect(consumer, "a", 2);
      publisher.send(expect(consumer, "b", 1));
      expectOnly(subscriber);
      consumer.close();
      publisher.close();
      transacted.commit();
    }
    expectOnly(subscriber, "b");
    expectOnly(session.createConsumer(queue));
  }

  private void closedTransaction() throws JMSException {
    send(queue, "a", "b");
    try (var transacted = connection.createSession(Session.SESSION_TRANSACTED)) {
      transacted.createProducer(queue).send(expect(transacted.createConsumer(queue), "a", 1));
    }
    expectRequeued("a", "b");
  }

  /** The test has declared this queue with a limit of one message. */
  private void fullQueue() throws JMSException {
    send(queue, "a");
    fails(JMSException.class, () -> send(queue, "b"));
    var transacted = connection.createSession(Session.SESSION_TRANSACTED);
    var sender = transacted.createProducer(queue);
    var source = session.createQueue("source");
    send(source, "c");
    var moved = transacted.createConsumer(source);
    for (int i = 0; i < ABOVE_DELIVERY_LIMIT; i++) {
      sender.send(next(moved));
      fails(TransactionRolledBackException.class, transacted::commit);
    }
    var consumer = session.createConsumer(queue);
    expectOnly(consumer, "a");
    sender.send(next(moved));
    transacted.commit();
    expectOnly(consumer, "c");
    expectOnly(moved);
  }

  /** Each consumer prefetches the rest of the queue. */
  private void prefetched() throws JMSException {
    for (int i = 0; i < ABOVE_DELIVERY_LIMIT; i++) send(queue, "" + i);
    for (int i = 0; i < ABOVE_DELIVERY_LIMIT; i++) {
      try (var brief = connection.createSession()) {
        var consumer = brief.createConsumer(queue);
        expect(consumer, "" + i, 1);
        if (i % 2 == 0) consumer.close();
      }
    }
  }

  private void pull() throws JMSException {
    try (var other = connect("jms.prefetchPolicy.all=0")) {
      var consumer = other.createSession().createConsumer(queue);
      equal(consumer.receive(10), null);
      send(queue, "a", "b");
      equal(consumer.receiveNoWait().getBody(String.class), "a");
      expectOnly(session.createConsumer(queue), "b");
    }
  }

  private void redeliveryPolicy() throws JMSException {
    send(queue, "poison", "b");
    try (var other = connect("jms.redeliveryPolicy.maxRedeliveries=1")) {
      var transacted = other.createSession(Session.SESSION_TRANSACTED);
      var consumer = transacted.createConsumer(queue);
      for (int count = 1; count <= 2; count++) {
        expect(consumer, "poison", count);
        transacted.rollback();
      }
      expectOnly(consumer, "b");
      transacted.commit();
    }
    expectOnly(session.createConsumer(queue));
  }

  private void topics() throws JMSException {
    send(topic, "before");
    var all = session.createConsumer(topic);
    var selective = session.createConsumer(topic, "text = 'a'");
    var noLocal = session.createConsumer(topic, null, true);
    var wildcard = session.createConsumer(session.createTopic("prices.>"));
    send(topic, "a", "b");
    send(session.createTopic("prices.eu.gold"), "gold");
    try (var other = connect("")) {
      other.createSession().createProducer(topic).send(session.createTextMessage("remote"));
    }
    expectOnly(all, "a", "b", "remote");
    expectOnly(selective, "a");
    expectOnly(noLocal, "remote");
    expectOnly(wildcard, "gold");
  }

  private void durableSubscription() throws JMSException {
    session.createDurableConsumer(topic, "news").close();
    send(topic, "kept");
    try (var consumer = session.createDurableConsumer(topic, "news")) {
      expectOnly(consumer, "kept");
    }
    send(topic, "discarded");
    try (var changed = session.createDurableConsumer(topic, "news", "text <> 'a'", false)) {
      send(topic, "a", "b");
      expectOnly(changed, "b");
    }
    session.unsubscribe("news");
    fails(InvalidDestinationException.class, () -> session.unsubscribe("news"));
  }

  private void sharedSubscriptions() throws JMSException {
    try (var one = connect("jms.prefetchPolicy.all=0"); var two = connect("jms.prefetchPolicy.all=0")) {
      var first = one.createSession();
      var second = two.createSession();
      var early = List.of(first.createSharedConsumer(topic, "s"), first.createSharedDurableConsumer(topic, "d"));
      var late = List.of(second.createSharedConsumer(topic, "s"), second.createSharedDurableConsumer(topic, "d"));
      send(topic, "a", "b");
      for (var consumer : early) {
        expect(consumer, "a", 1);
        consumer.close();
      }
      fails(JMSException.class, () -> first.unsubscribe("d"));
      for (var consumer : late) {
        expectOnly(consumer, "b");
        consumer.close();
      }
      send(topic, "c");
      expectOnly(first.createSharedConsumer(topic, "s"));
      try (var consumer = first.createSharedDurableConsumer(topic, "d")) {
        expectOnly(consumer, "c");
      }
      first.unsubscribe("d");
    }
  }

  private void replyTo(Destination temporary, Action delete) throws Exception {
    try (var other = connect("")) {
      var server = other.createSession();
      var replies = session.createConsumer(temporary);
      var request = session.createMessage();
      request.setJMSReplyTo(temporary);
      producer.send(queue, request);
      var address = next(server.createConsumer(queue)).getJMSReplyTo();
      server.createProducer(address).send(server.createTextMessage("named"));
      server.createProducer(null).send(address, server.createTextMessage("anonymous"));
      expectOnly(replies, "named", "anonymous");
      replies.close();
      delete.run();
      fails(InvalidDestinationException.class, () -> server.createProducer(address));
      fails(JMSException.class, () -> server.createProducer(null).send(address, server.createMessage()));
    }
  }

  private void temporaryQueue() throws Exception {
    var temporary = session.createTemporaryQueue();
    replyTo(temporary, temporary::delete);
  }

  private void temporaryTopic() throws Exception {
    var temporary = session.createTemporaryTopic();
    replyTo(temporary, temporary::delete);
  }

  private void delayAndExpiry() throws JMSException {
    var expiring = session.createQueue("expiring");
    producer.send(expiring, session.createMessage(), DeliveryMode.PERSISTENT, 4, 50);
    producer.setDeliveryDelay(500);
    for (var destination : List.of(queue, topic)) {
      var consumer = session.createConsumer(destination);
      send(destination, "late");
      equal(expect(consumer, "late", 1).getJMSDeliveryTime() <= System.currentTimeMillis(), true);
    }
    try (var other = connect("jms.localMessageExpiry=false")) {
      expectOnly(other.createSession().createConsumer(expiring));
    }
  }

  /** Exceeds the link credit in both directions, within transactions. */
  private void backlog() throws JMSException {
    var texts = java.util.stream.IntStream.range(0, 2500).mapToObj(String::valueOf).toList();
    var transacted = connection.createSession(Session.SESSION_TRANSACTED);
    var sender = transacted.createProducer(queue);
    for (var text : texts) sender.send(transacted.createTextMessage(text));
    transacted.commit();
    equal(browse(null).size(), texts.size());
    expectOnly(transacted.createConsumer(queue), texts.toArray(String[]::new));
    transacted.commit();
  }

  private void transports() throws Exception {
    var trusted = KeyStore.getInstance("PKCS12");
    trusted.load(null, null);
    try (var in = new FileInputStream(System.getProperty("authority")); var out = new FileOutputStream("trusted.p12")) {
      trusted.setCertificateEntry("authority", CertificateFactory.getInstance("X.509").generateCertificate(in));
      trusted.store(out, "public".toCharArray());
    }
    var tls = "amqps://" + System.getProperty("amqps") + "?transport.trustStoreLocation=trusted.p12&transport.trustStorePassword=public";
    var text = "x".repeat(3 << 20);
    for (var uri : List.of(tls, "amqpws://" + System.getProperty("amqp") + "/ws")) {
      try (var context = new JmsConnectionFactory(uri).createContext()) {
        context.createProducer().send(queue, text);
        equal(text.equals(context.createConsumer(queue).receiveBody(String.class, DEADLINE.toMillis())), true);
      }
    }
  }

  /** The user may only write. */
  private void logins() throws JMSException {
    fails(JMSSecurityException.class, () -> connect("jms.username=anna&jms.password=wrong"));
    fails(JMSException.class, () -> connect("amqp.vhost=vhost:missing"));
    var consumer = session.createConsumer(queue);
    try (var other = connect("jms.populateJMSXUserID=true&jms.username=anna&jms.password=" + System.getProperty("password"))) {
      var limited = other.createSession();
      fails(JMSSecurityException.class, () -> limited.createConsumer(queue));
      limited.createProducer(queue).send(limited.createMessage());
    }
    equal(next(consumer).getStringProperty("JMSXUserID"), "anna");
  }
}
