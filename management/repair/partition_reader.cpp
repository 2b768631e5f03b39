#include "management/repair/partition_reader.hpp"

#include "base/readable_text.hpp"
#include "broker/kafka/partition_calls.hpp"
#include "mailbox/kafka/aborted_ranges.hpp"
#include "mailbox/kafka/record_message.hpp"
#include "management/views/awaited.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {
namespace {

result<kafka::partition_answer> await_partition(const queue_definition& partition,
                                                kafka::partition_request request) {
  http::awaited<kafka::partition_answer> open{std::chrono::seconds{10}};
  kafka::call_partition(partition, std::move(request), open.callback());
  auto answer = open.take();
  if (answer && answer->error == kafka::error_code::none) return std::move(*answer);
  const auto name = "the partition " + in_quotes(partition.name);
  if (answer && answer->error == kafka::error_code::storage_error)
    return error{errc::corrupted, name + " is damaged"};
  return overloaded(name + " cannot be read at the moment: try again");
}

}  // namespace

result<std::vector<http::stream_entry>> read_partition(const queue_definition& partition,
                                                       std::uint64_t offset, std::size_t count_max) {
  constexpr std::size_t fetch_size = std::size_t{256} << 10U, size_max = std::size_t{8} << 20U;
  const auto log = await_partition(partition, kafka::find_offset{});
  if (!log) return log.error();
  const auto topic = kafka::topic_of_partition(partition.name);
  std::vector<http::stream_entry> out;
  std::size_t size = 0;
  auto next = std::max(log->start, static_cast<std::int64_t>(std::min<std::uint64_t>(offset, INT64_MAX)));
  while (next < log->stable) {
    const auto fetched = await_partition(
        partition, kafka::fetch_batches{
                       .offset = next, .size_max = fetch_size, .is_browsing = true, .is_committed = true});
    if (!fetched) return fetched.error();
    if (fetched->batches.empty()) break;
    for (const auto& batch : fetched->batches) {
      const auto first = std::exchange(next, std::max(next + 1, batch.next_offset));
      if (kafka::is_hidden_batch(batch, fetched->aborted)) continue;
      auto records = kafka::record_reader::open(batch.bytes);
      if (!records) return records.error();
      while (const auto record = records->next()) {
        const auto at = batch.offset + record->offset_delta;
        if (at < first) continue;
        out.push_back({static_cast<std::uint64_t>(at), batch.arrived_at,
                       kafka::message_of_record(topic, batch, *record)});
        size += out.back().message->footprint();
        if (out.size() >= count_max || size >= size_max) return out;
      }
    }
  }
  return out;
}

result<std::uint64_t> partition_offset_at(const queue_definition& partition, std::int64_t date) {
  const auto found = await_partition(partition, kafka::find_offset{.timestamp = date, .is_committed = true});
  if (!found) return found.error();
  return static_cast<std::uint64_t>(found->offset < 0 ? found->stable : found->offset);
}

std::string partition_stays_whole(std::string_view name) {
  return in_quotes(name) + " is a partition of the topic " + in_quotes(kafka::topic_of_partition(name)) +
         ", and cannot be purged, moved or deleted: change the topic's retention, or delete the topic";
}

}  // namespace posthorn
