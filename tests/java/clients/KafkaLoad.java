package clients;

import static clients.Checks.equal;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.*;

/** An idempotent and a transactional producer, each with a consumer group. No call may fail. */
final class KafkaLoad {
  private static final int PARTITIONS = 3;

  public static void main(String[] arguments) throws Exception {
    Checks.program(KafkaLoad::run);
  }

  private static ProducerRecord<String, String> record(String topic, int number) {
    return new ProducerRecord<>(topic, number % PARTITIONS, null, String.valueOf(number));
  }

  private static Kafka.Reader readInOrder(String topic, Flow flow) throws Exception {
    Kafka.createTopic(topic, PARTITIONS);
    var next = new HashMap<Integer, Integer>();
    return new Kafka.Reader(topic, record -> {
      int number = Integer.parseInt(record.value());
      equal(number, next.getOrDefault(record.partition(), record.partition()));
      next.put(record.partition(), number + PARTITIONS);
      flow.onReceived(number);
    });
  }

  private static void run() throws Exception {
    var idempotent = new Flow("idempotent");
    var transactional = new Flow("transactional");
    var plainReader = readInOrder("plain", idempotent);
    var atomicReader = readInOrder("atomic", transactional);
    try (var plain = Kafka.producer(); var atomic = Kafka.producer("transactional.id=load")) {
      atomic.initTransactions();
      // This flow does not wait for its confirms, so that a kill finds several batches in flight.
      var confirms = new ArrayList<Future<RecordMetadata>>();
      idempotent.start(number -> confirms.add(plain.send(record("plain", number))));
      transactional.start(number -> {
        if (number % 4 == 0) {
          atomic.beginTransaction();
          atomic.send(record("atomic", number)).get();
          atomic.abortTransaction();
        }
        atomic.beginTransaction();
        atomic.send(record("atomic", number));
        atomic.commitTransaction();
      });
      idempotent.awaitDeliveries();
      transactional.awaitDeliveries();
      for (int number = 0; number < confirms.size(); number++) equal(confirms.get(number).get().offset(), (long) number / PARTITIONS);
    }
    plainReader.finish();
    atomicReader.finish();
  }
}
