// A transactional Kafka producer for simulated nodes. It retries as librdkafka does.
//
// Each transaction writes its own number to every partition, and advances an offset of the producer's group by one.
#pragma once

#include "broker/kafka/group_calls.hpp"
#include "broker/kafka/partition_calls.hpp"
#include "broker/kafka/transaction_calls.hpp"
#include "cluster/simulator/world.hpp"
#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn::cluster::simulated::kafka_clients {

inline constexpr const char* topic_name = "records";
inline constexpr std::int32_t partition_count = 3;

struct sent_transaction {
  std::string id;
  std::int64_t position = 0;  // The group's offset before the transaction.
  bool is_commit_sent = false, is_commit_confirmed = false;
};

// A mailbox as its leader knows it.
struct led_mailbox {
  process* node = nullptr;
  queue_ptr definition;
};

// A leader without a lease is the second choice: it is idle, or deposed.
inline std::optional<led_mailbox> find_led(const world& all, const std::string& topic, std::int32_t index) {
  std::optional<led_mailbox> out;
  for (const auto& one : all.machines) {
    if (one.running == nullptr || !one.running->is_ready) continue;
    const auto known = one.running->node->find_vhost("/")->snapshot();
    const auto found = topic == kafka::groups_topic ? kafka::find_coordinator(*known, index)
                                                    : kafka::find_partition(*known, topic, index);
    if (found && leading_port(*found) && (!out || one.running->has_lease(found->group)))
      out = led_mailbox{one.running, found};
  }
  return out;
}

// The transactional id is also the name of the group.
inline std::optional<led_mailbox> find_coordinator_of(const world& all, const std::string& id) {
  return find_led(all, std::string{kafka::groups_topic}, kafka::coordinator_index(id));
}

inline std::vector<kafka::topic_offsets> offset_list(std::int64_t offset) {
  return {kafka::topic_offsets{topic_name, {kafka::partition_offset{.offset = offset}}}};
}

inline kafka::partition_offset only_offset(const kafka::group_answer& answer) {
  if (answer.error != kafka::error_code::none) return {.error = answer.error};
  return answer.group.offsets.at(0).partitions.at(0);
}

class transactional_producer {
public:
  transactional_producer(world& all, std::vector<sent_transaction>& sent, std::string id, bool may_abort)
      : all_{all}, sent_{sent}, id_{std::move(id)}, may_abort_{may_abort} {}

  bool has_ended = false;  // It was fenced, or the test has killed it.
  kafka::producer_identity identity;

  void poll() {
    if (has_ended) return;
    if (awaited_ && *awaited_) on_response(**std::exchange(awaited_, nullptr));
    if (has_ended || all_.time.now < send_at_) return;
    if (awaited_) connections_.clear();  // The request has timed out.
    send();
  }

private:
  enum class phase : std::uint8_t {
    init,
    read_offset,
    add_partitions,
    append,
    add_group,
    commit_offset,
    end
  };
  struct response {
    kafka::error_code error{};
    kafka::producer_identity producer{};
    std::int64_t offset = -1;
  };

  static constexpr std::int32_t transaction_timeout = 4000;
  static constexpr ms request_timeout{1000}, retry_pause{20};

  void send() {
    const auto to =
        phase_ == phase::append ? find_led(all_, topic_name, partition_) : find_coordinator_of(all_, id_);
    send_at_ = all_.time.now + (to ? request_timeout : retry_pause);
    awaited_ = to ? std::make_shared<std::optional<response>>() : nullptr;
    if (!to) return;
    const kafka::transaction_sender from{
        identity, connections_.try_emplace(to->node, all_.time.chance.next() | 1U).first->second,
        kafka::transaction_owner(id_, identity.id)};
    switch (phase_) {
      case phase::init: return ask_transactions(*to, kafka::transaction_init{from, transaction_timeout});
      case phase::read_offset: return ask_group(*to, kafka::group_read_offsets{offset_list(-1), true});
      case phase::add_partitions:
      case phase::add_group:
        return ask_transactions(*to, kafka::transaction_add{from, participants(*to->node)});
      case phase::append: return append(*to);
      case phase::commit_offset:
        return ask_group(*to,
                         kafka::group_commit{.offsets = offset_list(position_ + 1), .transaction = from});
      case phase::end:
        sent_[number_].is_commit_sent = commits_;
        return ask_transactions(*to, kafka::transaction_end{from, commits_});
    }
  }

  [[nodiscard]] std::vector<kafka::participant_name> participants(const process& at) const {
    if (phase_ == phase::add_group)
      return {{std::string{kafka::groups_topic}, {}, kafka::coordinator_index(id_)}};
    const auto known = at.node->find_vhost("/")->snapshot();
    const auto* topic = kafka::find_topic(*known, std::string_view{topic_name});
    expects(topic != nullptr, "the topic is older than the coordinators");
    std::vector<kafka::participant_name> out(partition_count, {topic_name, topic->topic->id});
    for (std::int32_t index = 0; auto& one : out) one.index = index++;
    return out;
  }

  // The callbacks may outlive the producer, so they only store the response.
  void ask_transactions(const led_mailbox& to, kafka::transaction_request request) {
    kafka::call_transactions(*to.definition, id_, std::move(request),
                             [slot = awaited_](const kafka::transaction_answer& got) {
                               *slot = response{got.error, got.producer};
                             });
  }

  void ask_group(const led_mailbox& to, kafka::group_request request) {
    kafka::call_coordinator(*to.definition, id_, std::move(request),
                            [slot = awaited_](const kafka::group_answer& got) {
                              const auto found = only_offset(got);
                              *slot = response{.error = found.error, .offset = found.offset};
                            });
  }

  void append(const led_mailbox& to) {
    std::string records;
    kafka::append_record(records, 0, 0, id_, std::to_string(number_));
    const kafka::batch_header header{.attributes = kafka::batch_header::transactional,
                                     .producer = identity.id,
                                     .producer_epoch = identity.epoch,
                                     .base_sequence = sequence_,
                                     .count = 1};
    kafka::call_partition(
        *to.definition,
        kafka::append_batch{kafka::make_batch(header, records), kafka::transaction_owner(id_, identity.id)},
        [slot = awaited_](const kafka::partition_answer& got) { *slot = response{got.error}; });
  }

  void on_response(const response& got) {
    using code = kafka::error_code;
    const auto text = "producer " + id_ + ", epoch " + std::to_string(identity.epoch) + ", transaction " +
                      std::to_string(number_) + ", phase " + std::to_string(static_cast<int>(phase_)) +
                      ": error " + std::to_string(static_cast<int>(got.error));
    all_.time.say(text);
    send_at_ = all_.time.now + (got.error == code::none ? 0ms : retry_pause);
    switch (got.error) {
      case code::none: return advance(got);
      case code::invalid_producer_epoch:
      case code::producer_fenced: has_ended = true; return;
      case code::unknown_topic_or_partition:
      case code::not_leader:
      case code::request_timed_out:
      case code::coordinator_loading:
      case code::coordinator_not_available:
      case code::not_coordinator:
      case code::not_enough_replicas:
      case code::concurrent_transactions:
      case code::unstable_offset_commit: return;
      default: return all_.time.fail("a producer retries or is fenced", text);
    }
  }

  void advance(const response& got) {
    if (phase_ == phase::append && ++partition_ < partition_count) return;
    if (phase_ == phase::init) identity = got.producer;
    if (phase_ == phase::read_offset) position_ = std::max<std::int64_t>(got.offset, 0);
    if (phase_ == phase::end) {
      sent_[number_].is_commit_confirmed = commits_;
      position_ += commits_ ? 1 : 0;
      ++sequence_;
      // Without a pause, the next transaction overlaps with the markers of this one.
      if (all_.time.chance.one_in(2)) send_at_ += all_.time.chance.up_to(300);
    }
    phase_ = phase_ == phase::end ? phase::add_partitions : static_cast<phase>(static_cast<int>(phase_) + 1);
    if (phase_ == phase::add_partitions) begin_transaction();
  }

  void begin_transaction() {
    number_ = sent_.size();
    sent_.push_back({id_, position_});
    partition_ = 0;
    commits_ = !may_abort_ || !all_.time.chance.one_in(4);
  }

  world& all_;
  std::vector<sent_transaction>& sent_;
  const std::string id_;
  const bool may_abort_;

  std::map<const process*, std::uint64_t> connections_;
  std::shared_ptr<std::optional<response>> awaited_;
  ms send_at_{0};

  phase phase_ = phase::init;
  std::size_t number_ = 0;
  std::int64_t position_ = 0;
  std::int32_t partition_ = 0, sequence_ = 0;
  bool commits_ = false;
};

}  // namespace posthorn::cluster::simulated::kafka_clients
