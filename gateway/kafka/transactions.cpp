// Handles InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.
#include "broker/kafka/group_calls.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/partitions.hpp"
#include "gateway/kafka/transaction_access.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn::kafka {

namespace {

// Older versions of a request do not know error 90.
void ask_as_producer(call& c, const std::string& id, transaction_request request,
                     std::function<void(const transaction_answer&)> then) {
  const bool knows_fenced = c.version() >= (c.header().api->key == api_key::init_producer_id ? 4 : 2);
  ask_transactions(c, coordinator_index(id), id, std::move(request),
                   [knows_fenced, respond = std::move(then)](transaction_answer answer) {
                     if (answer.error == error_code::producer_fenced && !knows_fenced)
                       answer.error = error_code::invalid_producer_epoch;
                     respond(answer);
                   });
}

// Adds the partition to the request, or returns its error.
error_code add_partition_to(transaction_add& add, call& c, const std::string& topic, std::int32_t index) {
  const auto found = access_partition(c, topic, index, permission::write);
  if (!found.stream)
    return found.error == error_code::not_leader ? error_code::unknown_topic_or_partition : found.error;
  add.participants.push_back({topic, find_topic(c.snapshot(), topic)->topic->id, index});
  return error_code::none;
}

}  // namespace

void handle(call& c, init_producer_id_request& request) {
  const auto respond = [&c](const transaction_answer& answer) {
    c.respond(init_producer_id_response{0, answer.error, answer.producer.id, answer.producer.epoch});
  };
  if (!request.transactional_id)
    return respond({.producer = {static_cast<std::int64_t>(random_62_bits()), 0}});
  if (const auto no = check_transactional_id(c, *request.transactional_id)) return respond({no->code});
  const auto timeout = request.transaction_timeout_ms;
  if (timeout <= 0 || timeout > c.shared().node.transaction_times.kafka_timeout_max.count())
    return respond({error_code::invalid_transaction_timeout});
  ask_as_producer(c, *request.transactional_id, transaction_init{sender_of(c, request), timeout}, respond);
}

void handle(call& c, add_partitions_to_txn_request& request) {
  auto& response = c.keep<add_partitions_to_txn_response>();
  const auto no = check_transactional_id(c, request.transactional_id);
  transaction_add add{sender_of(c, request)};
  remove_repeated_partitions(request.topics);
  bool has_failed = no.has_value();
  for (const auto& topic : request.topics) {
    response.topics.push_back({topic.name});
    for (const auto index : topic.partitions) {
      const auto code = no ? no->code : add_partition_to(add, c, topic.name, index);
      has_failed |= code != error_code::none;
      response.topics.back().partitions.push_back({index, code});
    }
  }
  const auto respond = [&c, &response](const transaction_answer& answer) {
    for (auto& topic : response.topics) {
      for (auto& one : topic.partitions) {
        if (one.error == error_code::none) one.error = answer.error;
      }
    }
    c.respond(std::move(response));
  };
  if (has_failed) return respond({error_code::operation_not_attempted});
  ask_as_producer(c, request.transactional_id, std::move(add), respond);
}

void handle(call& c, add_offsets_to_txn_request& request) {
  const auto respond = [&c](const transaction_answer& answer) {
    c.respond(add_offsets_to_txn_response{.error = answer.error});
  };
  if (const auto no = check_transactional_id(c, request.transactional_id)) return respond({no->code});
  if (!c.may_use_group(request.group_id)) return respond({error_code::group_authorization_failed});
  const participant_name coordinator{std::string{groups_topic}, {}, coordinator_index(request.group_id)};
  ask_as_producer(c, request.transactional_id, transaction_add{sender_of(c, request), {coordinator}},
                  respond);
}

void handle(call& c, end_txn_request& request) {
  const auto respond = [&c](const transaction_answer& answer) {
    c.respond(end_txn_response{.error = answer.error});
  };
  if (const auto no = check_transactional_id(c, request.transactional_id)) return respond({no->code});
  ask_as_producer(c, request.transactional_id, transaction_end{sender_of(c, request), request.committed},
                  respond);
}

}  // namespace posthorn::kafka
