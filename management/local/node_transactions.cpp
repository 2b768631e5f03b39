#include "management/local/node_transactions.hpp"

#include "broker/broker.hpp"
#include "broker/interfaces/leader_calls.hpp"
#include "broker/interfaces/transactions.hpp"
#include "broker/kafka/transaction_calls.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/transactions/journal_calls.hpp"
#include "mailbox/routing/topics.hpp"

#include <utility>
#include <variant>

namespace posthorn {

namespace {

using two_phase_commit::describe_journal;

std::string queue_transaction_name(const transaction_id& id) {
  return std::to_string(id.node.value) + '.' + std::to_string(id.incarnation) + '.' +
         std::to_string(id.slot) + '.' + std::to_string(id.number);
}

http::transaction_summary kafka_transaction_summary(const kafka::transaction_description& from,
                                                    const std::string& vhost, std::int64_t now) {
  http::transaction_summary out{vhost, from.id, "open", now - from.began_at};
  if (from.state == kafka::transaction_state::prepare_commit) out.state = "committing";
  if (from.state == kafka::transaction_state::prepare_abort) out.state = "aborting";
  for (const auto& one : from.participants)
    out.participants.push_back(kafka::partition_name(one.topic, one.index));
  out.producer =
      http::transaction_summary::kafka_producer{from.producer.id, from.producer.epoch, from.timeout};
  return out;
}

}  // namespace

bool node_transactions::is_enabled() const { return broker_.load() != nullptr; }

node_transactions::summaries node_transactions::list_over_queues() const {
  const auto& node = broker_.load()->context();
  const auto now = node.clock.cluster_time();
  summaries out;
  for (const auto& record : node.transaction_manager->unfinished()) {
    if (const auto* const decided = std::get_if<decision_record>(&record)) {
      out.push_back(
          {decided->vhost, queue_transaction_name(decided->id), "committing", now - decided->since});
      for (const auto& one : decided->participants)
        out.back().participants.push_back(describe_journal(node, one));
    } else if (const auto* const prepared = std::get_if<part_record>(&record)) {
      out.push_back({prepared->vhost, queue_transaction_name(prepared->id),
                     prepared->is_committed ? "committing" : "prepared", now - prepared->since});
      out.back().coordinator = describe_journal(node, prepared->coordinator);
      for (const auto& one : prepared->queues) out.back().participants.push_back(one.name);
    }
  }
  return out;
}

void node_transactions::abort_over_queues(const std::string& name,
                                          std::function<void(http::abort_outcome)> then) const {
  using http::abort_outcome;
  auto& manager = *broker_.load()->context().transaction_manager;
  for (const auto& record : manager.unfinished()) {
    const auto id = std::visit([](const auto& one) { return one.id; }, record);
    if (queue_transaction_name(id) != name) continue;
    return manager.resolve(id, [then = std::move(then)](transaction_outcome outcome) {
      if (outcome == transaction_outcome::unknown) return then(abort_outcome::unavailable);
      then(outcome == transaction_outcome::aborted ? abort_outcome::aborted : abort_outcome::too_late);
    });
  }
  then(abort_outcome::too_late);
}

void node_transactions::list_in_kafka(const std::string& vhost, const queue_definition& coordinator,
                                      std::function<void(std::optional<summaries>)> then) const {
  const auto& node = broker_.load()->context();
  kafka::call_transactions(coordinator, {}, kafka::transaction_list{.only_unfinished = true},
                           [vhost, now = node.clock.cluster_time(),
                            journal = describe_journal(node, journal_key_of(port_of(coordinator))),
                            then = std::move(then)](const kafka::transaction_answer& answer) {
                             if (answer.error != kafka::error_code::none) return then(std::nullopt);
                             summaries out;
                             for (const auto& one : answer.transactions) {
                               out.push_back(kafka_transaction_summary(one, vhost, now));
                               out.back().coordinator = journal;
                             }
                             then(std::move(out));
                           });
}

void node_transactions::abort_in_kafka(const queue_definition& coordinator, const std::string& name,
                                       std::function<void(http::abort_outcome)> then) const {
  kafka::call_transactions(coordinator, name, kafka::transaction_abort{},
                           [then = std::move(then)](const kafka::transaction_answer& answer) {
                             switch (answer.error) {
                               case kafka::error_code::none: return then(http::abort_outcome::aborted);
                               case kafka::error_code::invalid_txn_state:
                               case kafka::error_code::transactional_id_not_found:
                                 return then(http::abort_outcome::too_late);
                               default: return then(http::abort_outcome::unavailable);
                             }
                           });
}

}  // namespace posthorn
