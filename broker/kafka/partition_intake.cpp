#include "broker/kafka/partition_intake.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "base/json_text.hpp"
#include "mailbox/kafka/record_message.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn::kafka {
namespace {

// Bytes of one write. A replicated one shares the Raft log and its links with other partitions.
constexpr std::uint64_t local_write_max = std::uint64_t{16} << 20U,
                        replicated_write_max = std::uint64_t{2} << 20U;
constexpr std::size_t appends_per_write_max = 4096;
// The node ends its own batches at this size.
constexpr std::size_t own_batch_size = std::size_t{64} << 10U;
// A larger message might not fit a batch together with its converted headers.
constexpr std::size_t convertible_size_max = std::size_t{256} << 20U;

std::string header_as_json(const field_value& value) {
  return json_text(to_json(field_table{{"", value}}).begin()->value());
}

template <class Arrivals>
void settle_arrivals(const Arrivals& all, effects& out) {
  for (const auto& one : all) {
    if (one.from != publisher_id{}) out.settle(one.from, one.number);
  }
}

}  // namespace

void partition_intake::add(std::vector<arrival>& published) {
  std::move(published.begin(), published.end(), std::back_inserter(published_));
}

void partition_intake::add(const std::vector<loaded_message>& stored) {
  for (const auto& one : stored) stored_.add({one.at, one.at});
}

void partition_intake::add_to(log_change& change, journal_batch& batch, const batch_writer& writer,
                              effects& out) {
  std::vector<envelope_ptr> messages;
  take_stored(messages, writer);
  batch.erasures = stored_in_write_.ranges();
  batch.moves = !batch.erasures.empty();
  take_published(messages, out);
  append_messages(change, messages);

  const auto size_max =
      change.appended_size() + (of_.port.is_replicated() ? replicated_write_max : local_write_max);
  while (!calls_.empty() && change.appended_size() < size_max &&
         change.write().appends.size() < appends_per_write_max) {
    auto next = std::move(calls_.front());
    calls_.pop_front();
    auto& [records, owner] = std::get<append_batch>(next->request);
    const auto header = header_of(records->body());
    const auto decided = change.is_new_producer(header.producer) && !unknown_.admit(header)
                             ? append_outcome{error_code::not_enough_replicas}
                             : change.append(std::move(records), /*is_from_node=*/false, owner);
    if (decided.error != error_code::none && change.appended_size() == 0) {
      answer_as_leader(of_.port.origin->journal, std::move(next), {decided.error});
      continue;
    }
    next->is_submitted = true;
    calls_in_write_.emplace_back(std::move(next), decided);
  }
}

void partition_intake::take_stored(std::vector<envelope_ptr>& to, const batch_writer& writer) {
  while (!stored_.empty() && to.empty()) {
    const auto range = stored_.take_ranges(1).ranges().front();
    auto found = writer.load({range, load_request::count_most, load_request::size_most, true});
    if (!found.empty()) stored_.add({{found.back().at.value + 1}, range.last});
    for (auto& one : found) {
      if (one.message->bytes().size() > convertible_size_max) {
        of_.report("size",
                   "a message of over 256 MiB cannot become a record, and stays in the partition's mailbox");
        continue;
      }
      stored_in_write_.add({one.at, one.at});
      to.push_back(std::move(one.message));
    }
  }
}

void partition_intake::take_published(std::vector<envelope_ptr>& to, effects& out) {
  const auto body_max =
      std::min(static_cast<std::size_t>(of_.settings.max_message_bytes), convertible_size_max);
  for (std::size_t size = 0; !published_.empty() && size < batch_limits{}.size_max; published_.pop_front()) {
    auto& one = published_.front();
    const auto& message = *one.message;
    if (message.body().size() + message.properties().size() > body_max ||
        (of_.settings.compacts && message.routing_key().empty())) {
      out.settle(one.from, one.number, true);
      continue;
    }
    size += message.footprint();
    to.push_back(one.message);
    published_in_write_.push_back(std::move(one));
  }
}

void partition_intake::append_messages(log_change& change, const std::vector<envelope_ptr>& messages) const {
  batch_header header;
  if (of_.settings.uses_log_append_time) header.attributes = batch_header::log_append_time;
  std::string records;
  for (const auto& message : messages) {
    header.last_offset_delta = header.count++;
    append_message(records, header.last_offset_delta, *message, header_as_json);
    if (records.size() < own_batch_size && &message != &messages.back()) continue;
    header.base_timestamp = header.timestamp_max = of_.node.clock.date();
    (void)change.append(make_batch(header, records), /*is_from_node=*/true);
    header.count = 0;
    records.clear();
  }
}

std::vector<settlement> partition_intake::in_write() const {
  effects out;
  settle_arrivals(published_in_write_, out);
  return std::move(out.settlements);
}

void partition_intake::on_written(effects& out) {
  for (const auto& [asked, decided] : std::exchange(calls_in_write_, {}))
    asked->answer({.error = decided.error,
                   .offset = decided.offset,
                   .start = decided.offset < 0 ? -1 : of_.log.start()});
  settle_arrivals(std::exchange(published_in_write_, {}), out);
  stored_in_write_ = {};
}

// Later batches fail too, so that they do not overtake the failed ones.
void partition_intake::on_unwritten() {
  for (const auto& one : std::exchange(calls_in_write_, {}))
    one.first->answer({error_code::not_enough_replicas});
  for (const auto& asked : std::exchange(calls_, {})) asked->answer({error_code::not_enough_replicas});
  published_.insert(published_.begin(), published_in_write_.begin(), published_in_write_.end());
  published_in_write_.clear();
  stored_.add(std::exchange(stored_in_write_, {}));
}

void partition_intake::settle_all(effects& out) {
  settle_arrivals(std::exchange(published_in_write_, {}), out);
  settle_arrivals(std::exchange(published_, {}), out);
}

}  // namespace posthorn::kafka
