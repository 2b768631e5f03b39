package clients;

import java.time.Duration;
import java.util.*;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.*;

/** Creates Kafka clients. A setting has the form NAME=VALUE. */
final class Kafka {
  static final Duration POLL = Duration.ofMillis(100);

  private Kafka() {}

  static Properties config(String... settings) {
    var all = new Properties();
    all.put("bootstrap.servers", System.getProperty("kafka"));
    all.put("enable.metrics.push", "false");
    for (var setting : settings) {
      var pair = setting.split("=", 2);
      all.put(pair[0], pair[1]);
    }
    return all;
  }

  static KafkaProducer<String, String> producer(String... settings) {
    return new KafkaProducer<>(config(settings), new StringSerializer(), new StringSerializer());
  }

  static KafkaConsumer<String, String> consumer(String... settings) {
    var all = config(settings);
    all.putIfAbsent("auto.offset.reset", "earliest");
    all.putIfAbsent("isolation.level", "read_committed");
    return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
  }

  static void createTopic(String name, int partitions) throws Exception {
    try (var admin = Admin.create(config())) {
      admin.createTopics(List.of(new NewTopic(name, Optional.of(partitions), Optional.empty()))).all().get();
    }
  }

  /** Reads the assigned partitions up to their present ends. */
  static List<ConsumerRecord<String, String>> readToEnd(KafkaConsumer<String, String> consumer) throws Exception {
    var records = new ArrayList<ConsumerRecord<String, String>>();
    var ends = consumer.endOffsets(consumer.assignment());
    Checks.poll("the consumer reaches " + ends, () -> {
      consumer.poll(POLL).forEach(records::add);
      return ends.entrySet().stream().allMatch(end -> consumer.position(end.getKey()) >= end.getValue());
    });
    return records;
  }

  /** Reads a topic on its own thread, in a group with the topic's name. */
  static final class Reader {
    private final Thread thread;
    private volatile boolean stopping;

    Reader(String topic, Consumer<ConsumerRecord<String, String>> handler) {
      thread = Flow.spawn(() -> {
        try (var consumer = consumer("group.id=" + topic)) {
          consumer.subscribe(List.of(topic));
          while (!stopping) consumer.poll(POLL).forEach(handler);
          readToEnd(consumer).forEach(handler);
          consumer.commitSync();
        }
      });
    }

    void finish() throws InterruptedException {
      stopping = true;
      thread.join();
    }
  }
}
