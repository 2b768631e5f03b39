// Handles Metadata and DescribeCluster. Metadata creates missing topics, asks the leaders for the epochs that this node
// does not know yet, and then responds. A partition with an unknown epoch is reported as leaderless.
#include "broker/queues/queue_port.hpp"
#include "gateway/kafka/brokers.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/partitions.hpp"
#include "mailbox/kafka/topic_failure.hpp"
#include "mailbox/routing/topics.hpp"

#include <set>

namespace posthorn::kafka {

namespace {

constexpr std::size_t auto_creations_max = 100;  // for one request
constexpr std::chrono::milliseconds epoch_timeout{1000}, auto_creation_timeout{5000},
    election_poll_interval{50};

cluster_outline outline_of(const hub& shared) {
  return shared.links != nullptr ? shared.links->outline()
                                 : cluster_outline{shared.server.default_cluster_name};
}

// Kafka's brokers fill these topics. An empty one would let a lag monitor report that no group exists.
bool is_written_by_kafka(std::string_view topic) noexcept {
  return topic == "__consumer_offsets" || topic == "__transaction_state" || topic == "__share_group_state";
}

// Each bit is one of Kafka's ACL operations.
std::int32_t topic_operations(call& c, std::string_view topic) {
  constexpr std::int32_t reads = 1 << 3, writes = 1 << 4, describes = 1 << 8 | 1 << 10;
  constexpr std::int32_t changes = 1 << 5 | 1 << 6 | 1 << 7 | 1 << 11;
  return describes | (c.may(permission::read, topic) ? reads : 0) |
         (c.may(permission::write, topic) ? writes : 0) | (c.may(permission::configure, topic) ? changes : 0);
}

class metadata_run {
public:
  metadata_run(call& c, const metadata_request& request) : call_{c}, hub_{c.shared()}, request_{request} {}

  void start() {
    if (!request_.topics || (call_.version() == 0 && request_.topics->empty())) {
      call_.snapshot().for_each_exchange([this](const exchange_state& exchange) {
        const auto& name = exchange.definition.name;
        if (exchange.topic && !exchange.is_hidden() && call_.may_describe(name))
          topics_.push_back({.name = name});
      });
    } else {
      for (const auto& wanted : *request_.topics) add(wanted);
    }
    creates_ = unanswered_ != 0;
    if (!creates_) ask_for_epochs();
    call_.after(creates_ ? auto_creation_timeout : epoch_timeout, [this] { respond(); });
  }

private:
  void add(const metadata_request_topic& wanted) {
    auto name = wanted.name.value_or("");
    if (name.empty() && wanted.id != uuid{}) {
      const auto* const found = find_topic(call_.snapshot(), wanted.id);
      if (found == nullptr)
        return topics_.push_back({.error = unknown(error_code::unknown_topic_id), .id = wanted.id});
      name = found->definition.name;
      if (!call_.may_describe(name))
        return topics_.push_back({.error = error_code::topic_authorization_failed, .id = wanted.id});
    }
    if (names_.insert(name).second) topics_.push_back({find_or_create(name), name});
  }

  error_code unknown(error_code if_current) {
    return call_.is_current() ? if_current : error_code::leader_not_available;
  }

  error_code find_or_create(const std::string& name) {
    if (check_topic_name(name)) return error_code::invalid_topic;
    if (!call_.may_describe(name)) return error_code::topic_authorization_failed;
    if (find_topic(call_.snapshot(), name) != nullptr) return error_code::none;
    if (!request_.allow_auto_topic_creation || !hub_.config.auto_create || is_written_by_kafka(name) ||
        !call_.may(permission::configure, name))
      return unknown(error_code::unknown_topic_or_partition);
    if (call_.is_current() && unanswered_ < auto_creations_max) {
      ++unanswered_;
      call_.change_topology(hub_.defaults.create(name), [this, i = topics_.size()](const refusal* no) {
        const auto code = no != nullptr ? topic_failure(*no).code : error_code::none;
        if (code != error_code::request_timed_out)
          topics_[i].error = code == error_code::topic_already_exists ? error_code::none : code;
        if (--unanswered_ == 0) ask_for_epochs();
      });
    }
    return error_code::leader_not_available;
  }

  // The result is empty if the topic has an error, or has been deleted meanwhile.
  std::vector<queue_ptr> partitions_of(const metadata_response_topic& topic) {
    std::vector<queue_ptr> all;
    if (topic.error != error_code::none) return all;
    while (auto next = find_partition(call_.snapshot(), *topic.name, static_cast<std::int32_t>(all.size())))
      all.push_back(std::move(next));
    return all;
  }

  // A damaged partition reports no epoch. Its leader is named all the same, so that clients get its error.
  [[nodiscard]] std::optional<std::int32_t> epoch_of(const queue_definition& partition) const {
    return damaged_.contains(partition.id) ? -1 : hub_.epochs.find(partition.id);
  }

  void ask_for_epochs() {
    const broker_view brokers{call_};
    lacks_leader_ = false;
    for (const auto& topic : topics_) {
      for (const auto& partition : partitions_of(topic)) {
        if (epoch_of(*partition)) continue;
        const auto leader = brokers.leader_of(*partition);
        lacks_leader_ |= !leader;
        if (!leader) continue;
        ++unanswered_;
        ask_for_epoch(*leader, *partition);
      }
    }
    respond_if_complete();
  }

  // An answer that is too late for this request serves the client's next one.
  void ask_for_epoch(node_number leader, const queue_definition& partition) {
    const auto id = partition.id;
    const std::function<void(partition_answer)> then =
        call_.later<partition_answer>([this, id](const partition_answer& answer) { on_epoch(id, answer); });
    if (leader == hub_.node.number) return ask_partition_at(call_, leader, partition, find_offset{}, then);
    // The hub owns the requests to other nodes, so it outlives this callback.
    ask_partition_at(call_, leader, partition, find_offset{},
                     [&epochs = hub_.epochs, id, then](partition_answer answer) {
                       if (answer.error == error_code::none) epochs.put(id, answer.epoch);
                       then(std::move(answer));
                     });
  }

  void on_epoch(mailbox_id partition, const partition_answer& answer) {
    if (answer.error == error_code::none) {
      hub_.epochs.put(partition, answer.epoch);
    } else if (answer.error == error_code::storage_error) {
      damaged_.insert(partition);
    } else {
      lacks_leader_ = true;
    }
    --unanswered_;
    respond_if_complete();
  }

  void respond_if_complete() {
    if (unanswered_ != 0) return;
    if (creates_ && lacks_leader_) return call_.after(election_poll_interval, [this] { ask_for_epochs(); });
    respond();
  }

  void respond() {
    const broker_view brokers{call_};
    const auto cluster = outline_of(hub_);
    bool is_incomplete = false;
    for (auto& topic : topics_) {
      for (const auto& partition : partitions_of(topic)) {
        topic.partitions.push_back(describe(*partition, brokers, cluster));
        topic.partitions.back().index = static_cast<std::int32_t>(topic.partitions.size() - 1);
        is_incomplete |= topic.partitions.back().error != error_code::none;
      }
      if (!topic.partitions.empty()) {
        topic.id = find_topic(call_.snapshot(), *topic.name)->topic->id;
        if (request_.include_topic_authorized_operations)
          topic.authorized_operations = topic_operations(call_, *topic.name);
      } else if (topic.error == error_code::none) {
        topic.error = unknown(error_code::unknown_topic_or_partition);
      }
      is_incomplete |= topic.error == error_code::leader_not_available;
    }
    call_.respond(metadata_response{.brokers = brokers.list(),
                                    .cluster_id = cluster.id,
                                    .controller_id = brokers.own_id(),
                                    .topics = std::move(topics_)});
    if (is_incomplete) close_if_cut_off(call_);
  }

  metadata_response_partition describe(const queue_definition& partition, const broker_view& brokers,
                                       const cluster_outline& cluster) {
    metadata_response_partition result{error_code::leader_not_available};
    const auto leader = brokers.leader_of(partition);
    const auto epoch = epoch_of(partition);
    result.leader_epoch = epoch.value_or(-1);
    // A node that is cut off may still take itself for the leader, but its partitions then refuse all requests.
    if (leader && epoch) {
      result.error = error_code::none;
      result.leader_id = brokers.broker_for(*leader);
    }
    for (const auto node : replicas_of(partition, cluster)) {
      result.replicas.push_back(brokers.id_of(node));
      if (!brokers.is_up(node)) {
        result.offline_replicas.push_back(brokers.id_of(node));
      } else if (hub_.config.single_address || !cluster.behind.contains({partition.group, node})) {
        result.in_sync_replicas.push_back(brokers.id_of(node));
      }
    }
    return result;
  }

  [[nodiscard]] std::vector<node_number> replicas_of(const queue_definition& partition,
                                                     const cluster_outline& cluster) const {
    if (hub_.config.single_address || !partition.port) return {hub_.node.number};
    const auto& port = port_of(partition);
    if (const auto found = cluster.voters.find(port.group); found != cluster.voters.end())
      return found->second;
    return {port.home().value_or(home_of(partition.id))};
  }

  call& call_;
  hub& hub_;
  const metadata_request& request_;
  std::vector<metadata_response_topic> topics_;
  std::set<std::string> names_;
  std::set<mailbox_id> damaged_;
  std::size_t unanswered_ = 0;
  bool creates_ = false, lacks_leader_ = false;
};

}  // namespace

void handle(call& c, metadata_request& request) { c.keep<metadata_run>(c, request).start(); }

void handle(call& c, describe_cluster_request&) {
  const broker_view brokers{c};
  describe_cluster_response response{.cluster_id = outline_of(c.shared()).id,
                                     .controller_id = brokers.own_id()};
  for (const auto& one : brokers.list())
    response.brokers.push_back({one.node_id, one.host, one.port, one.rack});
  c.respond(std::move(response));
}

}  // namespace posthorn::kafka
