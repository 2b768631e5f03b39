// OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete.
//
// The coordinator gets a forbidden topic without its partitions, so its answer has all topics in the request's order.
#include "gateway/kafka/group_access.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/partitions.hpp"
#include "gateway/kafka/transaction_access.hpp"

namespace posthorn::kafka {

namespace {

using offset_fetch_topics = std::optional<std::vector<offset_fetch_request_topic>>;

partition_offset offset_to_ask(std::int32_t index) { return {index}; }

template <class Partition>
partition_offset offset_to_ask(const Partition& one) {
  return {one.index, one.offset, one.leader_epoch, one.metadata.value_or("")};
}

template <class Topic, class IsPermitted>
std::vector<topic_offsets> permitted_offsets(const std::vector<Topic>& topics,
                                             const IsPermitted& is_permitted) {
  std::vector<topic_offsets> out;
  for (const auto& topic : topics) {
    out.push_back({topic.name});
    if (!is_permitted(topic.name)) continue;
    for (const auto& one : topic.partitions) out.back().partitions.push_back(offset_to_ask(one));
  }
  return out;
}

template <class Topic>
std::vector<topic_offsets> readable_offsets(call& c, const std::vector<Topic>& topics) {
  return permitted_offsets(topics, [&c](std::string_view name) { return c.may(permission::read, name); });
}

// Adds the partitions that the answer lacks, with the group's error or as forbidden.
template <class Topic>
void add_failed_offsets(group_answer& answer, const std::vector<Topic>& topics) {
  const auto code = answer.error != error_code::none ? answer.error : error_code::topic_authorization_failed;
  answer.group.offsets.resize(topics.size());
  for (std::size_t i = 0; i < topics.size(); ++i) {
    auto& answered = answer.group.offsets[i];
    if (!answered.partitions.empty()) continue;
    answered.topic = topics[i].name;
    for (const auto& one : topics[i].partitions)
      answered.partitions.push_back({.partition = offset_to_ask(one).partition, .error = code});
  }
}

template <class Request>
void respond_by_partition(call& c, const Request& request, group_answer answer) {
  add_failed_offsets(answer, request.topics);
  typename Request::response response;
  for (auto& topic : answer.group.offsets) {
    response.topics.push_back({std::move(topic.topic)});
    for (const auto& one : topic.partitions)
      response.topics.back().partitions.push_back({one.partition, one.error});
  }
  c.respond(std::move(response));
}

// Repeated partitions are removed, since each would repeat its metadata in the response.
group_read_offsets offsets_to_fetch(call& c, offset_fetch_topics& topics, bool requires_stable) {
  if (!topics) return {.requires_stable = requires_stable};
  remove_repeated_partitions(*topics);
  return {permitted_offsets(*topics, [&c](std::string_view name) { return c.may_describe(name); }),
          requires_stable};
}

// Version 1 has no field for the group's error, and reports it at each partition.
std::vector<offset_fetch_response_topic> fetched_offsets(call& c, const offset_fetch_topics& topics,
                                                         group_answer& answer) {
  if (topics && (answer.error == error_code::none || c.version() < 2)) add_failed_offsets(answer, *topics);
  std::vector<offset_fetch_response_topic> out;
  for (auto& topic : answer.group.offsets) {
    if (!topics && !c.may_describe(topic.topic)) continue;
    out.push_back({std::move(topic.topic)});
    for (auto& one : topic.partitions)
      out.back().partitions.push_back(
          {one.partition, one.offset, one.epoch, std::move(one.metadata), one.error});
  }
  return out;
}

}  // namespace

void handle(call& c, offset_commit_request& request) {
  ask_group(c, request.group_id,
            group_commit{readable_offsets(c, request.topics),
                         {std::move(request.member_id), std::move(request.group_instance_id)},
                         request.generation_id},
            [&c, &request](group_answer answer) { respond_by_partition(c, request, std::move(answer)); });
}

void handle(call& c, txn_offset_commit_request& request) {
  if (const auto no = check_transactional_id(c, request.transactional_id))
    return respond_by_partition(c, request, {no->code});
  auto from = sender_of(c, request);
  from.owner = transaction_owner(request.transactional_id, request.producer_id);
  ask_group(c, request.group_id,
            group_commit{readable_offsets(c, request.topics),
                         {request.member_id, request.group_instance_id},
                         request.generation_id,
                         from},
            [&c, &request](group_answer answer) { respond_by_partition(c, request, std::move(answer)); });
}

void handle(call& c, offset_delete_request& request) {
  ask_group(c, request.group_id, group_delete_offsets{readable_offsets(c, request.topics)},
            [&c, &request](group_answer answer) {
              if (answer.error != error_code::none)
                return c.respond(offset_delete_response{.error = answer.error});
              respond_by_partition(c, request, std::move(answer));
            });
}

void handle(call& c, offset_fetch_request& request) {
  if (c.version() < 8) {
    return ask_group(c, request.group_id, offsets_to_fetch(c, request.topics, request.require_stable),
                     [&c, &request](group_answer answer) {
                       c.respond(offset_fetch_response{.topics = fetched_offsets(c, request.topics, answer),
                                                       .error = answer.error});
                     });
  }
  auto& response = c.keep<offset_fetch_response>();
  group_series series;
  for (const auto& one : request.groups) series.groups.push_back(one.group_id);
  series.request_for = [&c, &request](std::size_t index) {
    return offsets_to_fetch(c, request.groups[index].topics, request.require_stable);
  };
  series.on_answer = [&c, &request, &response](std::size_t index, group_answer answer) {
    const auto& asked = request.groups[index];
    response.groups.push_back({asked.group_id, fetched_offsets(c, asked.topics, answer), answer.error});
  };
  series.on_done = [&c, &response] { c.respond(std::move(response)); };
  ask_groups(c, std::move(series));
}

}  // namespace posthorn::kafka
