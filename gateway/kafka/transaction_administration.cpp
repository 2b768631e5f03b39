// Handles DescribeTransactions, ListTransactions and WriteTxnMarkers. Each asks one coordinator at a time, so that a
// long request cannot flood them.
#include "access/identity.hpp"
#include "broker/kafka/group_calls.hpp"
#include "gateway/kafka/brokers.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/transaction_access.hpp"
#include "mailbox/kafka/transaction_limits.hpp"
#include "mailbox/routing/topics.hpp"

#include <set>

namespace posthorn::kafka {

namespace {

struct transaction_describing {
  void proceed() {
    while (next < request.transactional_ids.size()) {
      const auto& id = request.transactional_ids[next++];
      if (!asked.insert(id).second) continue;
      response.transactions.push_back({error_code::transactional_id_authorization_failed, id});
      if (!may_describe_transaction(c, id)) continue;
      return ask_transactions(c, coordinator_index(id), id, transaction_describe{},
                              [this](const transaction_answer& answer) {
                                response.transactions.back().error = answer.error;
                                for (const auto& one : answer.transactions)
                                  fill(response.transactions.back(), one);
                                proceed();
                              });
    }
    c.respond(std::move(response));
  }

  void fill(describe_transactions_response_transaction& out, const transaction_description& from) {
    const auto& clock = c.shared().node.clock;
    out.state = transaction_state_name(from.state);
    out.timeout_ms = from.timeout;
    if (from.began_at >= 0) out.start_time_ms = clock.date_of(from.began_at - clock.cluster_ahead());
    out.producer_id = from.producer.id;
    out.producer_epoch = from.producer.epoch;
    for (const auto& one : from.participants) {
      if (one.topic == groups_topic || !c.may_describe(one.topic)) continue;
      if (out.topics.empty() || out.topics.back().name != one.topic) out.topics.push_back({one.topic});
      out.topics.back().partitions.push_back(one.index);
    }
  }

  call& c;
  const describe_transactions_request& request;
  describe_transactions_response response{};
  std::set<std::string_view> asked{};
  std::size_t next = 0;
};

// The client asks every broker, so each lists the coordinators that it serves.
struct transaction_listing {
  void proceed() {
    const broker_view brokers{c};
    while (next < coordinator_count && response.error == error_code::none) {
      const auto index = next++;
      const auto coordinator = coordinator_at(c.snapshot(), index);
      const auto leader = coordinator ? brokers.leader_of(*coordinator) : std::nullopt;
      if (!leader && (coordinator || !c.is_current())) response.error = error_code::coordinator_not_available;
      if (!leader || brokers.broker_for(*leader) != brokers.own_id()) continue;
      return ask_transactions(c, index, {}, transaction_list{}, [this](const transaction_answer& answer) {
        // Clients repeat the request only after this error.
        if (answer.error != error_code::none) response.error = error_code::coordinator_loading;
        for (const auto& one : answer.transactions) add(one);
        proceed();
      });
    }
    c.respond(std::move(response));
  }

  void add(const transaction_description& one) {
    const std::string state{transaction_state_name(one.state)};
    if (!states.empty() && !states.contains(state)) return;
    if (!producers.empty() && !producers.contains(one.producer.id)) return;
    if (age_min >= 0 && (one.began_at < 0 || c.shared().node.clock.cluster_time() - one.began_at < age_min))
      return;
    if (may_describe_transaction(c, one.id))
      response.transactions.push_back({one.id, one.producer.id, state});
  }

  call& c;
  std::set<std::string> states;
  std::set<std::int64_t> producers;
  std::int64_t age_min;
  list_transactions_response response{};
  std::int32_t next = 0;
};

bool is_transaction_state_name(std::string_view name) {
  for (std::uint8_t state = 0; transaction_state{state} <= transaction_state::complete_abort; ++state) {
    if (name == transaction_state_name(transaction_state{state})) return true;
  }
  return name == "PrepareEpochFence" || name == "Dead";  // Only Kafka's own transactions reach these.
}

// A marker in some partitions would split its transaction, so the coordinator aborts all of it.
struct transaction_aborting {
  void proceed() {
    const auto who = user_of(c.node().access()->users(), c.user(), c.external().get());
    while (response.markers.size() < request.markers.size()) {
      if (!who || !who->may_administer()) {
        finish_marker(error_code::cluster_authorization_failed);
      } else if (const auto wrong = read_marker(); wrong != error_code::none) {
        finish_marker(wrong);
      } else {
        return search_from(0, error_code::invalid_txn_state);
      }
    }
    c.respond(std::move(response));
  }

  error_code read_marker() {
    if (marker().committed) return error_code::invalid_request;
    wanted = {producer_identity{marker().producer_id, marker().producer_epoch}};
    for (const auto& topic : marker().topics) {
      for (const auto index : topic.partitions) {
        if (!find_partition(c.snapshot(), topic.name, index)) return error_code::unknown_topic_or_partition;
        if (wanted.participants.size() == transaction_limits::participant_count_max)
          return error_code::invalid_request;
        wanted.participants.push_back({topic.name, find_topic(c.snapshot(), topic.name)->topic->id, index});
      }
    }
    return wanted.participants.empty() ? error_code::invalid_request : error_code::none;
  }

  // A producer id does not tell its coordinator.
  void search_from(std::int32_t index, error_code if_unknown) {
    ask_transactions(c, index, {}, wanted, [this, index, if_unknown](const transaction_answer& answer) {
      const bool is_found =
          answer.error == error_code::none || answer.error == error_code::invalid_txn_state ||
          answer.error == error_code::concurrent_transactions || answer.error == error_code::producer_fenced;
      const auto code = answer.error == error_code::transactional_id_not_found ? if_unknown : answer.error;
      if (!is_found && index + 1 < coordinator_count) return search_from(index + 1, code);
      finish_marker(code == error_code::producer_fenced ? error_code::invalid_producer_epoch : code);
      proceed();
    });
  }

  void finish_marker(error_code code) {
    write_txn_markers_response_marker out{marker().producer_id};
    for (const auto& topic : marker().topics) {
      out.topics.push_back({topic.name});
      for (const auto index : topic.partitions) out.topics.back().partitions.push_back({index, code});
    }
    response.markers.push_back(std::move(out));
  }

  [[nodiscard]] const write_txn_markers_request_marker& marker() const {
    return request.markers[response.markers.size()];
  }

  call& c;
  const write_txn_markers_request& request;
  write_txn_markers_response response{};
  transaction_abort wanted{};
};

}  // namespace

void handle(call& c, describe_transactions_request& request) {
  c.keep<transaction_describing>(transaction_describing{c, request}).proceed();
}

void handle(call& c, list_transactions_request& request) {
  auto& listing = c.keep<transaction_listing>(
      transaction_listing{c,
                          {request.states.begin(), request.states.end()},
                          {request.producer_ids.begin(), request.producer_ids.end()},
                          request.duration_ms});
  for (const auto& state : listing.states) {
    if (!is_transaction_state_name(state)) listing.response.unknown_states.push_back(state);
  }
  listing.proceed();
}

void handle(call& c, write_txn_markers_request& request) {
  c.keep<transaction_aborting>(transaction_aborting{c, request}).proceed();
}

}  // namespace posthorn::kafka
