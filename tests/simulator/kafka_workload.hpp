// A topic with a feed and transactional producers on a simulated cluster, and the audit of what they leave.
#pragma once

#include "tests/simulator/kafka_producer.hpp"
#include "tests/simulator/trial.hpp"

namespace posthorn::cluster::simulated::kafka_clients {

// The world must not run after the workload is destroyed.
class workload {
public:
  explicit workload(trial& run) : run_{run}, all_{run.all} {}
  workload(const workload&) = delete;
  workload& operator=(const workload&) = delete;

  bool may_abort = true;

  void begin() {
    run_.begin();
    declare_queue queue;
    queue.name = fed_queue;
    queue.durable = true;
    queue.arguments = one_argument("x-queue-type", "quorum");
    change(queue);
    for (auto topic : {kafka::create_topic(topic_name, partition_count), kafka::create_groups_topic()}) {
      // The node would choose an id that the seed cannot repeat.
      topic.topic_id = kafka::topic_id_text({static_cast<std::byte>(topic.name.front())});
      change(std::move(topic));
    }
    posthorn::bind feed;
    feed.source = topic_name;
    feed.destination = fed_queue;
    feed.arguments = one_argument("x-stream-offset", "first");
    change(feed);
    mend();
    poll();
  }

  // An earlier producer of this id goes on as a zombie. Whenever the newest one ends, another takes its place.
  transactional_producer& start_producer(const std::string& id) {
    return *(newest_[id] = &producers_.emplace_back(all_, sent_, id, may_abort));
  }
  void restart_producers() {
    for (auto& one : producers_) one.has_ended = true;
  }
  // Only their timeout ends the transactions that are open.
  void kill_producers() { is_running_ = false; }

  [[nodiscard]] std::size_t transaction_count() const { return sent_.size(); }

  void mend() {
    all_.mend();
    run_.await("the cluster recovers", 30s, [this] {
      all_.start_all();
      return all_.is_whole();
    });
  }

  // Waits until each id has committed a transaction that begins after this call.
  void await_commits() {
    run_.await("producers go on", 60s, [this, first = sent_.size()] {
      std::set<std::string> ids;
      for (const auto& one : std::span{sent_}.subspan(first)) {
        if (one.is_commit_confirmed) ids.insert(one.id);
      }
      return ids.size() == newest_.size();
    });
  }

  void finish() {
    kill_producers();
    mend();
    all_.run_for(500ms);
    const auto visible = read_committed(0);
    for (std::int32_t index = 1; index < partition_count; ++index)
      require(read_committed(index) == visible, atomicity, "partitions 0 and " + std::to_string(index));
    for (std::size_t number = 0; number < sent_.size(); ++number) {
      const auto name = "transaction " + std::to_string(number);
      require(sent_[number].is_commit_sent || !visible.contains(number), "aborted records are hidden", name);
      require(!sent_[number].is_commit_confirmed || visible.contains(number), "a commit stays", name);
    }
    for (const auto& [id, producer] : newest_) check_offsets(id, visible);
    const auto record_count = visible.size() * std::size_t{partition_count};
    run_.await("a feed forwards committed records", 20s, [&] { return fed_count() >= record_count; });
    run_.finish();
    require(fed_count() <= record_count, "a feed forwards nothing else", std::to_string(fed_count()));
  }

  static constexpr const char* atomicity = "a transaction is atomic";

private:
  using numbers = std::multiset<std::size_t>;
  static constexpr const char* fed_queue = "fed";

  static std::string one_argument(const char* name, const char* value) {
    std::string out;
    encode_table(field_table{{name, field_value::of_string(value)}}, out);
    return out.substr(sizeof(std::uint32_t));
  }

  void require(bool holds, const char* promise, const std::string& detail) {
    if (!holds) all_.time.fail(promise, detail);
  }

  void change(decltype(topology_request::command) command) {
    run_.client(0).change_topology(std::move(command));
    run_.await("the topology can be changed", 10s, [this] { return run_.client(0).is_idle(); });
  }

  void poll() {
    if (!is_running_) return;
    for (const auto& [id, producer] : newest_) {
      if (producer->has_ended) start_producer(id);
    }
    for (auto& one : producers_) one.poll();
    all_.after(2ms, [this] { poll(); });
  }

  // Repeats the request until its answer shows no open transaction.
  template <class Answer, class Send, class Check>
  Answer await_stable(const Send& send, const Check& is_stable) {
    const auto slot = std::make_shared<std::optional<Answer>>();
    run_.await("no transaction hangs", 30s, [&] {
      if (*slot && is_stable(**slot)) return true;
      send([slot](Answer got) { *slot = std::move(got); });
      return false;
    });
    return slot->value();
  }

  kafka::partition_answer fetch(std::int32_t index, std::int64_t offset) {
    const kafka::fetch_batches request{.offset = offset, .size_max = 4096, .is_committed = true};
    return await_stable<kafka::partition_answer>(
        [&](const auto& then) {
          if (const auto to = find_led(all_, topic_name, index))
            kafka::call_partition(*to->definition, request, then);
        },
        [](const auto& got) { return got.error == kafka::error_code::none && got.stable == got.end; });
  }

  numbers read_committed(std::int32_t index) {
    numbers out;
    for (auto got = fetch(index, 0); !got.batches.empty();
         got = fetch(index, got.batches.back().next_offset)) {
      for (const auto& batch : got.batches) {
        auto records = kafka::record_reader::open(batch.bytes).value();
        const auto covers = [&](const kafka::aborted_range& range) {
          return range.producer == records.header().producer && range.first <= batch.offset &&
                 batch.offset < range.marker;
        };
        if ((records.header().attributes & kafka::batch_header::control) == 0 &&
            std::none_of(got.aborted.begin(), got.aborted.end(), covers))
          out.insert(std::stoull(std::string{records.next().value().value.value()}));
      }
    }
    return out;
  }

  void check_offsets(const std::string& id, const numbers& visible) {
    std::int64_t position = 0;
    for (const auto number : visible) {
      if (sent_.at(number).id != id) continue;
      require(sent_[number].position == position++, "each input counts once", std::to_string(number));
    }
    const auto answer = await_stable<kafka::group_answer>(
        [&](const auto& then) {
          if (const auto to = find_coordinator_of(all_, id))
            kafka::call_coordinator(*to->definition, id, kafka::group_read_offsets{offset_list(-1), true},
                                    then);
        },
        [](const auto& got) { return only_offset(got).error == kafka::error_code::none; });
    require(only_offset(answer).offset == position, atomicity, "the offset of group " + id);
  }

  // Returns 0 while the queue has no leader.
  [[nodiscard]] std::uint64_t fed_count() const {
    for (const auto& one : all_.machines) {
      const auto known = one.running->node->find_vhost("/")->snapshot();
      const auto* queue = known->find_queue(fed_queue);
      if (const auto port = queue != nullptr ? leading_port(**queue) : nullptr) return port->ready;
    }
    return 0;
  }

  trial& run_;
  world& all_;
  std::vector<sent_transaction> sent_;
  std::deque<transactional_producer> producers_;
  std::map<std::string, transactional_producer*> newest_;
  bool is_running_ = true;
};

}  // namespace posthorn::cluster::simulated::kafka_clients
