package clients;

import static clients.Checks.*;

import jakarta.jms.ConnectionFactory;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.TopicPartition;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.amqp.AmqpException;
import org.springframework.amqp.client.AmqpClient;
import org.springframework.amqp.client.annotation.AmqpListener;
import org.springframework.amqp.rabbit.annotation.*;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbitmq.client.RabbitAmqpTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.JmsException;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsMessagingTemplate;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ConsumerSeekAware;

/** One application with Spring Boot's starters for AMQP, Kafka and JMS. The test gives it the nodes' addresses. */
@SpringBootApplication(proxyBeanMethods = false)
class SpringShop implements ConsumerSeekAware {
  private static final String POISON = "fails once in ";
  private final Flow rabbitFlow = new Flow("rabbit");
  private final Flow kafkaFlow = new Flow("kafka");
  private final Flow jmsFlow = new Flow("jms");
  private final Set<String> failed = ConcurrentHashMap.newKeySet();
  private final BlockingQueue<String> events = new LinkedBlockingQueue<>();
  private final CountDownLatch assigned = new CountDownLatch(1);
  private final KafkaTemplate<String, String> kafka;

  SpringShop(KafkaTemplate<String, String> kafka) {
    this.kafka = kafka;
  }

  public static void main(String[] arguments) throws Exception {
    program(() -> {
      try (var context = SpringApplication.run(SpringShop.class, arguments)) {
        var shop = context.getBean(SpringShop.class);
        shop.features(context);
        shop.load(context);
      }
    });
  }

  @Bean
  static ConnectionFactory jmsConnectionFactory() {
    return new JmsConnectionFactory(System.getProperty("jms"));
  }

  @Bean
  static NewTopic topic() {
    return TopicBuilder.name("orders").partitions(3).build();
  }

  @Override
  public void onPartitionsAssigned(Map<TopicPartition, Long> positions, ConsumerSeekCallback callback) {
    if (positions.size() == 3) assigned.countDown();
  }

  private void failOnce(String text) {
    if (failed.add(text)) throw new IllegalStateException(text);
    events.add(text);
  }

  private void handle(Flow flow, String text) {
    if (text.startsWith(POISON)) {
      failOnce(text);
    } else {
      flow.onReceived(Integer.parseInt(text));
    }
  }

  @RabbitListener(bindings = @QueueBinding(value = @Queue("rabbit.orders"), exchange = @Exchange(name = "shop", type = "topic"), key = "order.*"))
  void onRabbit(String text) {
    handle(rabbitFlow, text);
  }

  @RabbitListener(bindings = @QueueBinding(value = @Queue, exchange = @Exchange(name = "shop", type = "topic"), key = "quote"))
  String onRabbitRequest(String text) {
    return "quote for " + text;
  }

  @KafkaListener(topics = "orders", groupId = "shop")
  void onKafka(String text) {
    handle(kafkaFlow, text);
  }

  @JmsListener(destination = "jms.orders")
  void onJms(String text) {
    handle(jmsFlow, text);
  }

  @JmsListener(destination = "jms.quotes")
  String onJmsRequest(String text) {
    return "quote for " + text;
  }

  @AmqpListener(addresses = "amqp.orders")
  void onAmqp(String text) {
    events.add(text);
  }

  private void checkRetry(String name, java.util.function.Consumer<String> send) {
    check(name + " retries after a listener's exception", () -> {
      send.accept(POISON + name);
      equal(events.poll(DEADLINE.toSeconds(), TimeUnit.SECONDS), POISON + name);
    });
  }

  private void features(ApplicationContext context) throws InterruptedException {
    var rabbit = context.getBean(RabbitTemplate.class);
    var jms = context.getBean(JmsMessagingTemplate.class);
    assigned.await();  // By default, a new group starts at the end of the topic.
    checkRetry("RabbitMQ", text -> rabbit.convertAndSend("shop", "order.new", text));
    checkRetry("Kafka", text -> kafka.send("orders", text).join());
    checkRetry("JMS", text -> jms.convertAndSend("jms.orders", text));
    check("RabbitMQ's template gets a reply", () -> {
      var amqp10 = context.getBeanProvider(RabbitAmqpTemplate.class).getIfAvailable();
      equal(amqp10 == null ? rabbit.convertSendAndReceive("shop", "quote", "lamp")
                           : amqp10.convertSendAndReceive("shop", "quote", "lamp").get(), "quote for lamp");
    });
    check("AmqpClient reaches an AmqpListener", () -> {
      var client = context.getBean(AmqpClient.class);
      int count = 150;  // more than the listener's credit
      for (int i = 0; i < count; i++) equal(client.to("amqp.orders").body("" + i).send().get(), true);
      for (int i = 0; i < count; i++) equal(events.poll(DEADLINE.toSeconds(), TimeUnit.SECONDS), "" + i);
    });
    check("JmsTemplate gets a reply", () -> equal(jms.convertSendAndReceive("jms.quotes", "desk", String.class), "quote for desk"));
    check("JmsTemplate reads a backlog with a connection for each message", () -> {
      for (int i = 0; i < 25; i++) jms.convertAndSend("jms.backlog", "" + i);
      for (int i = 0; i < 25; i++) equal(jms.receiveAndConvert("jms.backlog", String.class), "" + i);
    });
  }

  private static Flow.Sender retrying(Flow.Sender sender) {
    return number -> poll("the broker confirms " + number, () -> {
      try {
        sender.send(number);
        return true;
      } catch (AmqpException | JmsException error) {
        System.err.println("send " + number + ": " + error);
        return false;
      }
    });
  }

  private void load(ApplicationContext context) throws Exception {
    // The default RabbitTemplate does not wait for the broker, so a kill may lose its messages.
    var rabbit = new RabbitTemplate(context.getBean(RabbitTemplate.class).getConnectionFactory());
    rabbit.setChannelTransacted(true);
    var jms = context.getBean(JmsTemplate.class);
    rabbitFlow.start(retrying(number -> rabbit.convertAndSend("shop", "order.new", "" + number)));
    jmsFlow.start(retrying(number -> jms.convertAndSend("jms.orders", "" + number)));
    kafkaFlow.start(number -> kafka.send("orders", "" + number, "" + number).get());
    for (var flow : List.of(rabbitFlow, jmsFlow, kafkaFlow)) flow.awaitDeliveries();
  }
}
