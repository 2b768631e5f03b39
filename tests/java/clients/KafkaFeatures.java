package clients;

import static clients.Checks.*;
import static clients.Kafka.*;

import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.*;
import org.apache.kafka.common.errors.*;

/** The producer, the consumer and the admin client. */
final class KafkaFeatures {
  private static final int BROKERS = System.getProperty("kafka").split(",").length;
  private static final Admin admin = Admin.create(config());

  public static void main(String[] arguments) throws Exception {
    program(() -> {
      check("compression", KafkaFeatures::compression);
      check("cluster", KafkaFeatures::cluster);
      check("topics", KafkaFeatures::topics);
      check("topic settings", KafkaFeatures::topicSettings);
      check("offsets", KafkaFeatures::offsets);
      check("eager group", () -> group("eager", RangeAssignor.class));
      check("cooperative group", () -> group("cooperative", CooperativeStickyAssignor.class));
      check("lists of groups", KafkaFeatures::groupLists);
      check("transactions", KafkaFeatures::transactions);
      check("transaction timeout", KafkaFeatures::transactionTimeout);
      check("recreated topic", KafkaFeatures::recreatedTopic);
      check("PLAIN", () -> login("PLAIN", "plain.PlainLoginModule"));
      check("SCRAM", () -> login("SCRAM-SHA-512", "scram.ScramLoginModule"));
      check("TLS", KafkaFeatures::tls);
      check("unsupported features", KafkaFeatures::unsupported);
    });
  }

  private static List<ConsumerRecord<String, String>> read(String topic) throws Exception {
    try (var consumer = consumer()) {
      consumer.assign(List.of(new TopicPartition(topic, 0)));
      return readToEnd(consumer);
    }
  }

  private static void awaitValues(String topic, String... values) throws Exception {
    poll(topic + " has its records", () -> read(topic).size() >= values.length);
    equal(read(topic).stream().map(ConsumerRecord::value).toList(), List.of(values));
  }

  private static long offset(TopicPartition partition, OffsetSpec spec) throws Exception {
    return admin.listOffsets(Map.of(partition, spec)).partitionResult(partition).get().offset();
  }

  private static Map<TopicPartition, OffsetAndMetadata> committed(String group) throws Exception {
    var stable = new ListConsumerGroupOffsetsOptions().requireStable(true);
    return admin.listConsumerGroupOffsets(group, stable).partitionsToOffsetAndMetadata().get();
  }

  private static TopicDescription describe(String topic) throws Exception {
    return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
  }

  private static void compression() throws Exception {
    var sent = new ArrayList<ProducerRecord<String, String>>();
    for (var codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
      try (var producer = producer("compression.type=" + codec)) {
        for (int i = 0; i < 20; i++) {
          var record = new ProducerRecord<>("codecs", 0, 1000L + i, i == 1 ? null : "k" + i, i == 2 ? null : codec.repeat(i * i * 100));
          record.headers().add("twice", new byte[] {1}).add("twice", null);
          sent.add(record);
          producer.send(record);
        }
      }
    }
    var found = read("codecs").stream().map(r -> new ProducerRecord<>(r.topic(), 0, r.timestamp(), r.key(), r.value(), r.headers()));
    equal(found.toList().equals(sent), true);
  }

  private static void cluster() throws Exception {
    var cluster = admin.describeCluster();
    var ids = cluster.nodes().get().stream().map(Node::id).toList();
    equal(ids.size(), BROKERS);
    equal(ids.contains(cluster.controller().get().id()), true);
    equal(admin.describeLogDirs(ids).allDescriptions().get().keySet(), Set.copyOf(ids));
    equal(admin.describeFeatures().featureMetadata().get().finalizedFeatures(), Map.of());
    equal(admin.listPartitionReassignments().reassignments().get(), Map.of());
  }

  private static void topics() throws Exception {
    var id = admin.createTopics(List.of(new NewTopic("grown", 2, (short) BROKERS))).topicId("grown").get();
    fails(TopicExistsException.class, () -> createTopic("grown", 2));
    admin.createPartitions(Map.of("grown", NewPartitions.increaseTo(3))).all().get();
    equal(describe("grown").partitions().size(), 3);
    poll("all replicas are in sync", () -> describe("grown").partitions().stream().allMatch(p -> p.isr().size() == BROKERS));
    var byId = TopicCollection.ofTopicIds(List.of(id));
    equal(admin.describeTopics(byId).allTopicIds().get().get(id).name(), "grown");
    admin.deleteTopics(byId).all().get();
    fails(UnknownTopicOrPartitionException.class, () -> describe("grown"));
    fails(UnknownTopicIdException.class, () -> admin.describeTopics(byId).allTopicIds().get());
  }

  private static void topicSettings() throws Exception {
    createTopic("small", 1);
    var topic = new ConfigResource(ConfigResource.Type.TOPIC, "small");
    var change = new AlterConfigOp(new ConfigEntry("max.message.bytes", "500"), AlterConfigOp.OpType.SET);
    admin.incrementalAlterConfigs(Map.of(topic, List.of(change))).all().get();
    var settings = admin.describeConfigs(List.of(topic)).all().get().get(topic);
    equal(settings.get("max.message.bytes").value(), "500");
    try (var producer = producer()) {
      fails(RecordTooLargeException.class, () -> producer.send(new ProducerRecord<>("small", "x".repeat(600))).get());
      equal(producer.send(new ProducerRecord<>("small", "x")).get().offset(), 0L);
    }
    var unknown = new TreeSet<Object>();
    for (var field : TopicConfig.class.getFields()) {
      if (field.getName().endsWith("_CONFIG") && settings.get((String) field.get(null)) == null) unknown.add(field.get(null));
    }
    equal(unknown, Set.of("remote.log.copy.disable", "remote.log.delete.on.disable", "remote.copy.lag.ms", "remote.copy.lag.bytes",
                          "max.decompressed.message.bytes", "errors.deadletterqueue.group.enable"));
    var rejected = new NewTopic("rejected", 1, (short) 1).configs(Map.of("max.decompressed.message.bytes", "1000"));
    fails(InvalidConfigurationException.class, () -> admin.createTopics(List.of(rejected)).all().get());
  }

  private static void offsets() throws Exception {
    var partition = new TopicPartition("timed", 0);
    try (var producer = producer(); var consumer = consumer("auto.offset.reset=none")) {
      for (long time : new long[] {1000, 2000, 4000, 3000}) producer.send(new ProducerRecord<>("timed", 0, time, "k", "" + time));
      producer.flush();
      equal(consumer.offsetsForTimes(Map.of(partition, 1500L)).get(partition).offset(), 1L);
      equal(consumer.offsetsForTimes(Map.of(partition, 5000L)).get(partition), null);
      equal(offset(partition, OffsetSpec.maxTimestamp()), 2L);
      admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(2))).all().get();
      awaitValues("timed", "4000", "3000");
      consumer.assign(List.of(partition));
      consumer.seek(partition, 1);
      fails(org.apache.kafka.clients.consumer.OffsetOutOfRangeException.class, () -> consumer.poll(DEADLINE));
    }
  }

  private static void group(String name, Class<?> assignor) throws Exception {
    createTopic(name, 2);
    String[] settings = {"group.id=" + name, "partition.assignment.strategy=" + assignor.getName(),
                         "heartbeat.interval.ms=200", "enable.auto.commit=false"};
    var partition = new TopicPartition(name, 0);
    var offsets = Map.of(partition, new OffsetAndMetadata(0, "note"));
    try (var first = consumer(settings)) {
      first.subscribe(List.of(name));
      poll("one member has both partitions", () -> first.poll(POLL).isEmpty() && first.assignment().size() == 2);
      try (var second = consumer(settings)) {
        second.subscribe(List.of(name));
        poll("each member has one partition", () -> first.poll(POLL).isEmpty() && second.poll(POLL).isEmpty()
            && first.assignment().size() == 1 && second.assignment().size() == 1);
        var members = admin.describeConsumerGroups(List.of(name)).all().get().get(name).members();
        equal(Set.copyOf(members.stream().map(m -> m.assignment().topicPartitions()).toList()),
              Set.of(first.assignment(), second.assignment()));
      }
      poll("the partition returns", () -> first.poll(POLL).isEmpty() && first.assignment().size() == 2);
      first.commitSync(offsets);
      fails(GroupNotEmptyException.class, () -> admin.deleteConsumerGroups(List.of(name)).all().get());
    }
    equal(committed(name), offsets);
    admin.deleteConsumerGroups(List.of(name)).all().get();
    equal(committed(name), Map.of());
  }

  private static List<String> groups(ListGroupsOptions options) throws Exception {
    return admin.listGroups(options).all().get().stream().map(GroupListing::groupId).toList();
  }

  private static void groupLists() throws Exception {
    createTopic("listed", 1);
    try (var consumer = consumer("group.id=listed", "group.instance.id=static")) {
      consumer.subscribe(List.of("listed"));
      poll("the member joins", () -> consumer.poll(POLL).isEmpty() && !consumer.assignment().isEmpty());
    }
    equal(groups(ListGroupsOptions.forConsumerGroups()), List.of("listed"));
    equal(groups(new ListGroupsOptions().withTypes(Set.of(GroupType.CLASSIC))), List.of("listed"));
    admin.removeMembersFromConsumerGroup("listed", new RemoveMembersFromConsumerGroupOptions()).all().get();
    equal(groups(new ListGroupsOptions().inGroupStates(Set.of(GroupState.STABLE))), List.of());
    var offsets = Map.of(new TopicPartition("listed", 0), new OffsetAndMetadata(5));
    admin.alterConsumerGroupOffsets("listed", offsets).all().get();
    equal(committed("listed"), offsets);
    admin.deleteConsumerGroupOffsets("listed", offsets.keySet()).all().get();
    equal(committed("listed"), Map.of());
  }

  private static TransactionState stateOf(String id) throws Exception {
    return admin.describeTransactions(List.of(id)).description(id).get().state();
  }

  private static void transactions() throws Exception {
    var partition = new TopicPartition("ledger", 0);
    try (var zombie = producer("transactional.id=tx"); var successor = producer("transactional.id=tx");
         var consumer = consumer("group.id=ledger")) {
      zombie.initTransactions();
      zombie.beginTransaction();
      zombie.send(new ProducerRecord<>("ledger", "zombie")).get();
      zombie.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(9)), consumer.groupMetadata());
      equal(stateOf("tx"), TransactionState.ONGOING);
      equal(admin.listTransactions().all().get().stream().map(TransactionListing::transactionalId).toList(), List.of("tx"));
      var producers = admin.describeProducers(List.of(partition)).partitionResult(partition).get().activeProducers();
      equal(producers.get(0).currentTransactionStartOffset(), OptionalLong.of(0));
      successor.initTransactions();
      fails(ProducerFencedException.class, zombie::commitTransaction);
      equal(committed("ledger"), Map.of());

      var offsets = Map.of(partition, new OffsetAndMetadata(1));
      successor.beginTransaction();
      successor.send(new ProducerRecord<>("ledger", "kept"));
      successor.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
      successor.commitTransaction();
      equal(consumer.committed(offsets.keySet()), offsets);

      successor.beginTransaction();
      successor.send(new ProducerRecord<>("ledger", "fenced")).get();
      admin.fenceProducers(List.of("tx")).all().get();
      fails(ProducerFencedException.class, successor::commitTransaction);
    }
    awaitValues("ledger", "kept");
  }

  private static void transactionTimeout() throws Exception {
    createTopic("slow", 1);
    try (var producer = producer("transactional.id=slow", "transaction.timeout.ms=2000")) {
      producer.initTransactions();
      producer.beginTransaction();
      producer.send(new ProducerRecord<>("slow", "late")).get();
      poll("the transaction times out", () -> stateOf("slow") == TransactionState.COMPLETE_ABORT);
      // Streams recovers from this exception, and stops after most others.
      fails(ProducerFencedException.class, producer::commitTransaction);
    }
    equal(read("slow"), List.of());
  }

  private static void recreatedTopic() throws Exception {
    try (var producer = producer()) {
      producer.send(new ProducerRecord<>("again", "old")).get();
      admin.deleteTopics(List.of("again")).all().get();
      createTopic("again", 1);
      equal(producer.send(new ProducerRecord<>("again", "new")).get().offset(), 0L);
    }
    awaitValues("again", "new");
  }

  private static int brokersSeenWith(String mechanism, String module, String password) throws Exception {
    var jaas = "org.apache.kafka.common.security." + module + " required username=\"anna\" password=\"" + password + "\";";
    try (var client = Admin.create(config("security.protocol=SASL_PLAINTEXT", "sasl.mechanism=" + mechanism, "sasl.jaas.config=" + jaas))) {
      return client.describeCluster().nodes().get().size();
    }
  }

  private static void login(String mechanism, String module) throws Exception {
    equal(brokersSeenWith(mechanism, module, System.getProperty("password")), BROKERS);
    fails(SaslAuthenticationException.class, () -> brokersSeenWith(mechanism, module, "wrong"));
  }

  private static void tls() throws Exception {
    try (var producer = producer("bootstrap.servers=" + System.getProperty("kafkas"), "security.protocol=SSL",
                                 "ssl.truststore.type=PEM", "ssl.truststore.location=" + System.getProperty("authority"))) {
      producer.send(new ProducerRecord<>("secure", "secret")).get();
    }
    awaitValues("secure", "secret");
  }

  private static void unsupported() {
    fails(SecurityDisabledException.class, () -> admin.describeAcls(AclBindingFilter.ANY).values().get());
    fails(UnsupportedVersionException.class, () -> {
      try (var consumer = consumer("group.id=new", "group.protocol=consumer")) {
        consumer.subscribe(List.of("codecs"));
        consumer.poll(DEADLINE);
      }
    });
  }
}
