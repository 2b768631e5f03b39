#include "management/local/node_streams.hpp"

#include "broker/queues/queue_port.hpp"
#include "broker/queues/working_port.hpp"
#include "mailbox/routing/stream_arguments.hpp"
#include "management/repair/partition_reader.hpp"

#include <algorithm>

namespace posthorn {
namespace {

// A stream keeps the time at which a message came where other queues keep when it expires.
result<std::vector<loaded_message>> load_from_stream(const queue_port& port, std::uint64_t offset,
                                                     std::size_t count_max) {
  constexpr std::size_t size_max = std::size_t{8} << 20;
  const auto first = std::max(offset, port.stream->first_offset.load());
  const auto next = port.stream->next_offset.load();
  if (first >= next) return std::vector<loaded_message>{};
  return port.origin->node.journal->load(
      port.id,
      {.where = {{first + 1}, {next}}, .count_max = count_max, .size_max = size_max, .may_find_none = true});
}

}  // namespace

std::int64_t node_streams::age_at(const queue_port& port, std::uint64_t offset) const {
  const std::lock_guard guard{mutex_};
  auto known = times_.find({port.id, offset});
  if (known == times_.end()) {
    const auto found = load_from_stream(port, offset, 1);
    if (!found || found->empty()) return 0;
    if (times_.size() == times_max) times_.clear();
    known = times_.emplace(std::pair{port.id, offset}, found->front().expires_at).first;
  }
  return std::max<std::int64_t>(0, port.origin->node.now() - known->second);
}

std::optional<http::stream_report> node_streams::describe(const queue_definition& queue,
                                                          std::size_t listed_max) const {
  if (queue.of_actor || queue.is_hidden() || !queue.port || !port_of(queue).stream) return std::nullopt;
  const working_port working{queue};
  if (working->is_proxy()) return std::nullopt;
  const auto& port = *working;
  http::stream_report out;
  out.first_offset = port.stream->first_offset;
  out.next_offset = port.stream->next_offset;
  out.segments = port.stream->segments;
  out.size = port.ready_size;
  out.reader_count = port.consumers;
  out.is_partition = queue.role == stream_role::partition;
  if (!out.is_partition) out.age = age_at(port, out.first_offset);
  if (const auto* const figures = port.known_figures())
    out.publish_rate =
        figures->rates(port.origin->node.now())[static_cast<std::size_t>(queue_event::published)];
  for (const auto& one : port.stream->readers()) {
    if (out.readers.size() == listed_max) break;
    out.readers.push_back(
        {one.id.value, one.offset, one.lag, one.lag == 0 || out.is_partition ? 0 : age_at(port, one.offset)});
  }
  return out;
}

// The times of a stream never go back, so the search halves.
result<std::uint64_t> node_streams::offset_at(const queue_definition& stream, std::int64_t date) const {
  if (stream.role == stream_role::partition) return partition_offset_at(stream, date);
  const working_port working{stream};
  const auto& port = *working;
  const auto time = port.origin->node.clock.time_of(date);
  std::uint64_t low = port.stream->first_offset, high = port.stream->next_offset;
  while (low < high) {
    const auto middle = low + (high - low) / 2;
    const auto found = load_from_stream(port, middle, 1);
    if (!found) return found.error();
    if (found->empty() || found->front().expires_at >= time) {
      high = middle;
    } else {
      low = offset_of(found->front().at) + 1;
    }
  }
  return low;
}

result<std::vector<http::stream_entry>> node_streams::read(const queue_definition& stream,
                                                           std::uint64_t offset,
                                                           std::size_t count_max) const {
  if (stream.role == stream_role::partition) return read_partition(stream, offset, count_max);
  const working_port working{stream};
  const auto& port = *working;
  const auto found = load_from_stream(port, offset, count_max);
  if (!found) return found.error();
  std::vector<http::stream_entry> out;
  for (const auto& one : *found)
    out.push_back({offset_of(one.at), port.origin->node.clock.date_of(one.expires_at), one.message});
  return out;
}

}  // namespace posthorn
