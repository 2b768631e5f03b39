package clients;

import static clients.Checks.*;

import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;

/** Counts records by key with exactly_once_v2, through a repartition topic, a key-value store and a window store. */
final class StreamsLoad {
  private static final int KEYS = 7;

  public static void main(String[] arguments) throws Exception {
    program(StreamsLoad::run);
  }

  /** Prefixes the value with a count, which is one more than that of the previous result. */
  private static String count(String key, String value, String previous) {
    return (Integer.parseInt(previous.split(" ")[0]) + 1) + " " + value;
  }

  private static KafkaStreams startWithoutState() {
    var builder = new StreamsBuilder();
    builder.<String, String>stream("numbers")
        .groupBy((key, value) -> "key" + key, Grouped.as("keys"))
        .aggregate(() -> "0", StreamsLoad::count)
        .toStream()
        .groupByKey()
        .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofDays(1)))
        .aggregate(() -> "0", StreamsLoad::count)
        .toStream((window, value) -> window.key())
        .to("counts");
    var serde = Serdes.StringSerde.class.getName();
    // Without a cache, each input has one output. A static member replaces its predecessor at once.
    var streams = new KafkaStreams(builder.build(), Kafka.config(
        "application.id=counter", "processing.guarantee=exactly_once_v2", "statestore.cache.max.bytes=0",
        "group.instance.id=only", "repartition.purge.interval.ms=1000", "default.key.serde=" + serde,
        "default.value.serde=" + serde));
    streams.setUncaughtExceptionHandler(error -> {
      die(error);
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.cleanUp();
    streams.start();
    return streams;
  }

  private static void run() throws Exception {
    Kafka.createTopic("numbers", 3);
    Kafka.createTopic("counts", 3);
    var flow = new Flow("streams");
    var reader = new Kafka.Reader("counts", record -> {
      int number = Integer.parseInt(record.value().split(" ")[2]);
      int count = number / KEYS + 1;
      equal(record.value(), count + " " + count + " " + number);
      flow.onReceived(number);
    });
    long time = System.currentTimeMillis();  // All records belong to one window.
    try (var producer = Kafka.producer(); var admin = Admin.create(Kafka.config())) {
      Flow.Sender sender = n -> producer.send(new ProducerRecord<>("numbers", null, time, "" + n % KEYS, "" + n)).get();
      var first = startWithoutState();
      flow.start(sender);
      flow.awaitDeliveries();
      check("Streams purges its repartition topic", () -> {
        var partition = new TopicPartition("counter-keys-repartition", 0);
        poll("the start offset advances", () ->
            admin.listOffsets(Map.of(partition, OffsetSpec.earliest())).partitionResult(partition).get().offset() > 0);
      });
      first.close();
      check("a new instance restores both stores from their changelogs", () -> {
        var second = startWithoutState();
        for (int key = 0; key < KEYS; key++) flow.sendNext(sender);
        flow.awaitDeliveries();
        second.close();
      });
    }
    reader.finish();
  }
}
