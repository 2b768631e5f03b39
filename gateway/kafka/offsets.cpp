// Handles ListOffsets, OffsetForLeaderEpoch, DeleteRecords and DescribeProducers. Each makes one call per partition.
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/partitions.hpp"

namespace posthorn::kafka {

namespace {

constexpr std::size_t parallel_queries_max = 64;

struct offset_queries {
  struct query {
    queue_ptr partition;
    partition_request request;
    std::function<void(const partition_answer&)> on_answer;
  };

  void proceed(call& c) {
    if (answered == all.size()) return on_complete();
    for (; asked < all.size() && asked - answered < parallel_queries_max; ++asked) {
      const auto& one = all[asked];
      ask_partition(c, *one.partition, one.request,
                    c.later<partition_answer>([this, &c, &one](const partition_answer& answer) {
                      one.on_answer(answer);
                      ++answered;
                      proceed(c);
                    }));
    }
  }

  std::vector<query> all;
  std::function<void()> on_complete;
  std::size_t asked = 0, answered = 0;
};

std::int32_t queried_index(std::int32_t index) { return index; }

template <class Partition>
std::int32_t queried_index(const Partition& one) {
  return one.index;
}

// `make` returns the request to one partition, and `fill` copies a successful answer into its result.
template <class Request, class Make, class Fill>
void query_partitions(call& c, const Request& request, std::optional<permission> needed,
                      std::chrono::milliseconds timeout, Make make, Fill fill) {
  auto& response = c.keep<typename Request::response>();
  auto& queries = c.keep<offset_queries>();
  response.topics.reserve(request.topics.size());
  for (const auto& topic : request.topics) {
    auto& results = response.topics.emplace_back();
    results.name = topic.name;
    results.partitions.reserve(topic.partitions.size());
    for (const auto& wanted : topic.partitions) {
      const auto found = access_partition(c, topic.name, queried_index(wanted), needed);
      auto& result = results.partitions.emplace_back();
      result.index = queried_index(wanted);
      result.error = found.stream ? error_code::request_timed_out : found.error;
      if (!found.stream) continue;
      queries.all.push_back({found.stream, make(wanted), [&result, fill](const partition_answer& answer) {
                               result.error = answer.error;
                               if (answer.error == error_code::none) fill(result, answer);
                             }});
    }
  }
  queries.on_complete = [&c, &response] { c.respond(std::move(response)); };
  queries.proceed(c);
  c.after(timeout, queries.on_complete);
}

}  // namespace

void handle(call& c, list_offsets_request& request) {
  query_partitions(
      c, request, std::nullopt, request_timeout(),
      [&request](const auto& wanted) {
        return find_offset{wanted.timestamp, wanted.current_leader_epoch, request.isolation_level != 0};
      },
      [](auto& result, const partition_answer& answer) {
        result.offset = answer.offset;
        result.timestamp = answer.timestamp;
        result.leader_epoch = answer.epoch;
      });
}

void handle(call& c, offset_for_leader_epoch_request& request) {
  query_partitions(
      c, request, std::nullopt, request_timeout(),
      [](const auto& wanted) {
        return find_epoch_end{wanted.leader_epoch, wanted.current_leader_epoch};
      },
      [](auto& result, const partition_answer& answer) {
        result.end_offset = answer.offset;
        result.leader_epoch = answer.epoch;
      });
}

void handle(call& c, delete_records_request& request) {
  query_partitions(
      c, request, permission::configure, request_timeout(request.timeout_ms),
      [](const auto& wanted) { return delete_before{wanted.offset}; },
      [](auto& result, const partition_answer& answer) { result.low_watermark = answer.start; });
}

// Coordinators have no epochs. Repeated partitions are removed, since each would repeat all its producers.
void handle(call& c, describe_producers_request& request) {
  remove_repeated_partitions(request.topics);
  query_partitions(
      c, request, permission::read, request_timeout(), [](std::int32_t) { return list_producers{}; },
      [](auto& result, const partition_answer& answer) {
        for (const auto& one : answer.producers)
          result.producers.push_back(
              {one.producer.id, one.producer.epoch, one.last_sequence, one.seen_at, 0, one.first_offset});
      });
}

}  // namespace posthorn::kafka
