// Produces or consumes numbered records with librdkafka, for bench/topics.py. Prints the seconds that it took.
//
// usage: kafka_load ACTION BROKERS TOPIC PARTITIONS RECORDS-PER-PARTITION RECORD-SIZE
//
// The actions are `produce`, `consume`, and two more producers: `idempotent`, and `transactional`, which commits every 100 ms.
#include <librdkafka/rdkafka.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <random>
#include <string_view>
#include <utility>
#include <vector>

namespace {

constexpr int timeout_ms = 60'000;
constexpr std::chrono::milliseconds commit_interval{100};
using client_ptr = std::unique_ptr<rd_kafka_t, decltype(&rd_kafka_destroy)>;
using topic_ptr = std::unique_ptr<rd_kafka_topic_t, decltype(&rd_kafka_topic_destroy)>;
using queue_ptr = std::unique_ptr<rd_kafka_queue_t, decltype(&rd_kafka_queue_destroy)>;
using settings = std::vector<std::pair<const char*, const char*>>;
using seconds = std::chrono::duration<double>;

struct workload {
  const char* brokers;
  const char* topic;
  std::int32_t partition_count;
  std::int64_t record_count;  // per partition
  std::size_t record_size;
};

void require(bool condition, const char* reason) {
  if (condition) return;
  std::fprintf(stderr, "kafka_load: %s\n", reason);
  std::_Exit(EXIT_FAILURE);
}

void check(rd_kafka_resp_err_t code) { require(code == RD_KAFKA_RESP_ERR_NO_ERROR, rd_kafka_err2str(code)); }

void check(const rd_kafka_error_t* error) {
  if (error != nullptr) require(false, rd_kafka_error_string(error));
}

client_ptr make_client(rd_kafka_type_t role, const settings& chosen) {
  std::array<char, 512> reason{};
  auto* const config = rd_kafka_conf_new();
  for (const auto& [name, value] : chosen)
    require(rd_kafka_conf_set(config, name, value, reason.data(), reason.size()) == RD_KAFKA_CONF_OK,
            reason.data());
  if (role == RD_KAFKA_PRODUCER) {
    rd_kafka_conf_set_dr_msg_cb(config,
                                [](rd_kafka_t*, const rd_kafka_message_t* sent, void*) { check(sent->err); });
  }
  client_ptr client{rd_kafka_new(role, config, reason.data(), reason.size()), rd_kafka_destroy};
  require(client != nullptr, reason.data());
  return client;
}

// Returns when the client is connected to every partition's leader, so that connecting is not timed.
topic_ptr open_topic(rd_kafka_t* client, const workload& load) {
  topic_ptr topic{rd_kafka_topic_new(client, load.topic, nullptr), rd_kafka_topic_destroy};
  require(topic != nullptr, "the topic's name is invalid");
  for (std::int32_t partition = 0; partition < load.partition_count; ++partition) {
    std::int64_t start = 0, end = 0;
    check(rd_kafka_query_watermark_offsets(client, load.topic, partition, &start, &end, timeout_ms));
  }
  return topic;
}

// A record is a window into random bytes, which its number selects. So the producer copies nothing, and the consumer
// can compare every record.
class record_source {
public:
  explicit record_source(std::size_t record_size) : bytes_(record_size + window_count) {
    std::generate(bytes_.begin(), bytes_.end(),
                  [random = std::mt19937{}]() mutable { return static_cast<char>(random()); });
  }
  char* at(std::int64_t number) { return &bytes_[static_cast<std::size_t>(number) % window_count]; }

private:
  static constexpr std::size_t window_count = 65'521;
  std::vector<char> bytes_;
};

client_ptr make_producer(std::string_view action, const workload& load) {
  settings chosen{{"bootstrap.servers", load.brokers},
                  {"acks", "all"},
                  {"batch.size", "262144"},
                  {"linger.ms", "100"},
                  {"socket.nagle.disable", "true"},
                  {"message.timeout.ms", "60000"}};
  // A commit first drains the client's queue, so a long queue would make commits rare.
  chosen.emplace_back("queue.buffering.max.kbytes", action == "produce" ? "32768" : "4096");
  if (action != "produce") chosen.emplace_back("enable.idempotence", "true");
  if (action == "transactional") chosen.emplace_back("transactional.id", load.topic);
  return make_client(RD_KAFKA_PRODUCER, chosen);
}

void send_to_all(rd_kafka_t* client, rd_kafka_topic_t* topic, const workload& load, char* record) {
  for (std::int32_t partition = 0; partition < load.partition_count; ++partition) {
    while (rd_kafka_produce(topic, partition, 0, record, load.record_size, nullptr, 0, nullptr) != 0) {
      if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL) check(rd_kafka_last_error());
      rd_kafka_poll(client, 100);
    }
  }
}

seconds produce(std::string_view action, const workload& load, record_source& records) {
  using clock = std::chrono::steady_clock;
  const bool is_transactional = action == "transactional";
  const auto client = make_producer(action, load);
  const auto topic = open_topic(client.get(), load);
  std::int64_t number = 0;
  auto commit_at = clock::now();
  const auto send_below = [&](std::int64_t end) {
    if (is_transactional) check(rd_kafka_begin_transaction(client.get()));
    do {
      send_to_all(client.get(), topic.get(), load, records.at(number));
    } while (++number < end && (!is_transactional || clock::now() < commit_at));
    commit_at = clock::now() + commit_interval;
    check(rd_kafka_flush(client.get(), timeout_ms));
    if (is_transactional) check(rd_kafka_commit_transaction(client.get(), timeout_ms));
  };
  if (is_transactional) check(rd_kafka_init_transactions(client.get(), timeout_ms));
  // The first record is not timed, because librdkafka may wait half a second before it asks for a producer id.
  if (action != "produce") send_below(1);
  const auto began = clock::now();
  while (number < load.record_count) send_below(load.record_count);
  return clock::now() - began;
}

seconds consume(const workload& load, record_source& records) {
  // librdkafka stops fetching for up to a second when its queue is full, so the queue has room for everything.
  const auto client = make_client(RD_KAFKA_CONSUMER, {{"bootstrap.servers", load.brokers},
                                                      {"enable.auto.commit", "false"},
                                                      {"fetch.wait.max.ms", "10"},
                                                      {"queued.min.messages", "10000000"},
                                                      {"queued.max.messages.kbytes", "2097151"}});
  const auto topic = open_topic(client.get(), load);
  const queue_ptr queue{rd_kafka_queue_new(client.get()), rd_kafka_queue_destroy};
  const auto began = std::chrono::steady_clock::now();
  for (std::int32_t partition = 0; partition < load.partition_count; ++partition) {
    if (rd_kafka_consume_start_queue(topic.get(), partition, 0, queue.get()) != 0)
      check(rd_kafka_last_error());
  }
  std::vector<std::int64_t> next(static_cast<std::size_t>(load.partition_count));
  for (auto left = load.record_count * load.partition_count; left > 0; --left) {
    auto* const record = rd_kafka_consume_queue(queue.get(), timeout_ms);
    require(record != nullptr, "records are missing");
    check(record->err);
    require(record->offset == next.at(static_cast<std::size_t>(record->partition))++,
            "offsets are not consecutive");
    require(record->len == load.record_size &&
                std::memcmp(record->payload, records.at(record->offset), record->len) == 0,
            "a record differs from the one that was produced");
    rd_kafka_message_destroy(record);
  }
  const seconds took = std::chrono::steady_clock::now() - began;
  for (std::int32_t partition = 0; partition < load.partition_count; ++partition)
    rd_kafka_consume_stop(topic.get(), partition);
  return took;
}

int positive(const char* text) {
  const int number = std::atoi(text);
  require(number > 0, "counts and sizes must be 1 or more");
  return number;
}

}  // namespace

int main(int argc, char** argv) {
  const std::string_view action = argc == 7 ? argv[1] : "";
  require(action == "produce" || action == "idempotent" || action == "transactional" || action == "consume",
          "usage: kafka_load produce|idempotent|transactional|consume BROKERS TOPIC PARTITIONS "
          "RECORDS-PER-PARTITION RECORD-SIZE");
  const workload load{argv[2], argv[3], positive(argv[4]), positive(argv[5]),
                      static_cast<std::size_t>(positive(argv[6]))};
  record_source records{load.record_size};
  std::printf("%.6f\n",
              (action == "consume" ? consume(load, records) : produce(action, load, records)).count());
}
