#include "persist/replicas/unwritten_group.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// A node of a map takes about so many octets.
constexpr std::size_t unwritten_item_size = 96;

template <class Map>
void erase_equal_items(Map& from, const Map& written) {
  for (const auto& [key, value] : written) {
    if (const auto found = from.find(key); found != from.end() && found->second == value) from.erase(found);
  }
}

}  // namespace

void unwritten_group::add(std::uint64_t index, change_serial serial, decoded_change change) {
  expects(held_.empty() || held_.rbegin()->first < serial,
          "changes are applied in the order of their serials");
  std::size_t count = 0;
  for (const auto& batch : change.batches) count += batch.messages.size();
  if (count != 0) {
    const held_change kept{carried_, change.bytes->size() + count * unwritten_item_size, count};
    held_.emplace_hint(held_.end(), serial, kept);
    held_size_ += kept.size;
  }
  for (auto& batch : change.batches) {
    add_messages(batch, serial, change.bytes);
    add_notes(batch, serial);
    for (auto& log : batch.logs) add_log({std::move(log), change.bytes}, serial);
    add_turn(std::move(batch.with), serial);
  }
  for (const auto id : change.dropped) drop(id, serial);
  carried_ = index;
}

unwritten_group::changed_mailbox& unwritten_group::touch(mailbox_id id, change_serial serial, sequence used) {
  auto& its = mailboxes_[id];
  if (its.delta.changed_by == 0) notes_size_ += sizeof its;
  its.delta.changed_by = serial;
  its.delta.exists = true;
  its.delta.used = std::max(its.delta.used, used);
  return its;
}

void unwritten_group::add_messages(const carried_batch& batch, change_serial serial,
                                   const std::shared_ptr<const std::string>& bytes) {
  for (const auto& one : batch.messages) {
    auto& its = touch(one.mailbox, serial, one.at);
    if (one.at <= its.delta.erased.last()) its.delta.erased.remove({one.at, one.at});
    auto& place = its.messages.try_emplace(its.messages.end(), one.at)->second;
    if (place.change) release(place.serial);
    place = {one.at, one.expires_at, one.bytes, serial, bytes};
  }
  if (batch.counts.empty() && batch.erasures.empty()) return;
  auto& its = touch(batch.mailbox, serial);
  auto& counts = its.delta.counts;
  for (const auto& one : batch.counts) {
    counts[one.at] = one;
    notes_size_ += one.change.annotations.size();
  }
  for (const auto& range : batch.erasures) {
    if (range.last < range.first) continue;
    erase_messages(its, range);
    counts.erase(counts.lower_bound(range.first), counts.upper_bound(range.last));
    its.delta.erased.add(range);
  }
  notes_size_ += (batch.counts.size() + batch.erasures.size()) * unwritten_item_size / 2;
}

void unwritten_group::add_notes(carried_batch& batch, change_serial serial) {
  for (const auto& use : batch.uses) touch(use.mailbox, serial, use.used);
  for (auto& part : batch.with.binned) {
    notes_size_ += sizeof part + part.sequences.ranges().size() * unwritten_item_size;
    auto& its = touch(part.mailbox, serial, part.sequences.last());
    its.delta.bin.emplace_back(std::move(part));
  }
  for (const auto id : batch.with.unbinned) touch(batch.mailbox, serial).delta.bin.emplace_back(id);
  for (auto& one : batch.with.records) {
    notes_size_ += unwritten_item_size + one.value.size();
    touch(one.of, serial).delta.records[one.key] = std::move(one.value);
  }
}

void unwritten_group::add_log(unwritten_log log, change_serial serial) {
  notes_size_ += sizeof log + log.dropped.size() * sizeof(kafka::segment_name);
  for (const auto& one : log.appends) log_size_ += sizeof one + one.body.size();
  auto& logs = touch(log.partition, serial).delta.logs;
  logs.push_back(std::make_shared<const unwritten_log>(std::move(log)));
}

void unwritten_group::add_turn(atomic_writes turn, change_serial serial) {
  const auto count = turn.states.size() + turn.timers.size() + turn.events.size() + turn.prune_events.size() +
                     turn.uses.size() + turn.entries.size();
  if (count == 0) return;
  notes_size_ += sizeof turn + 2 * count * unwritten_item_size;
  for (const auto& one : turn.states) {
    if (one.forget) drop(one.now.mailbox, serial);
  }
  for (const auto& one : turn.states) {
    if (!one.forget) touch(one.now.mailbox, serial, one.now.used).delta.path = one.now.path;
    notes_size_ += one.now.state.size();
  }
  for (const auto& one : turn.timers) notes_size_ += one.timer.message ? one.timer.message->footprint() : 0;
  for (const auto& one : turn.events) notes_size_ += one.bytes.size();
  for (const auto& one : turn.entries) notes_size_ += one.entry.key.size() + one.entry.value.size();
  turns_.push_back({serial, std::make_shared<const atomic_writes>(std::move(turn))});
}

void unwritten_group::erase_messages(changed_mailbox& its, sequence_range range) {
  auto at = its.messages.lower_bound(range.first);
  for (; at != its.messages.end() && at->first <= range.last; at = its.messages.erase(at))
    release(at->second.serial);
}

void unwritten_group::drop(mailbox_id id, change_serial serial) {
  auto& its = touch(id, serial);
  erase_messages(its, {{0}, sequence_end});
  its.delta = {.changed_by = serial, .dropped_by = serial, .exists = false};
}

void unwritten_group::release(change_serial serial) {
  const auto found = held_.begin()->first == serial ? held_.begin() : held_.find(serial);
  if (--found->second.message_count != 0) return;
  held_size_ -= found->second.size;
  held_.erase(found);
}

group_extract unwritten_group::extract(group_id group, change_serial last) const {
  const auto younger = held_.upper_bound(last);
  group_extract out{group, younger == held_.end() ? carried_ : younger->second.index_before};
  out.notes_size = notes_size_;
  out.log_size = log_size_;
  out.turns.reserve(turns_.size());
  for (const auto& one : turns_) out.turns.push_back(one.writes);
  for (const auto& [id, its] : mailboxes_) {
    std::vector<unwritten_message> older;
    if (younger != held_.begin()) {
      for (const auto& [at, message] : its.messages) {
        if (message.serial <= last) older.push_back(message);
      }
    }
    if (its.delta.changed_by != 0 || !older.empty())
      out.mailboxes.push_back({id, its.delta, std::move(older)});
  }
  return out;
}

void unwritten_group::on_written(const group_extract& written) {
  stored_ = written.index;
  notes_size_ -= written.notes_size;
  log_size_ -= written.log_size;
  turns_.erase(turns_.begin(), turns_.begin() + std::ssize(written.turns));
  for (const auto& one : written.mailboxes) {
    auto& [delta, messages] = mailboxes_.at(one.id);
    if (delta.dropped_by != one.delta.dropped_by) continue;  // it was dropped meanwhile
    for (const auto& message : one.messages) {
      const auto found = messages.find(message.at);
      if (found == messages.end() || found->second.serial != message.serial) continue;
      release(message.serial);
      messages.erase(found);
    }
    delta.dropped_by = 0;
    delta.erased.remove(one.delta.erased);
    erase_equal_items(delta.counts, one.delta.counts);
    erase_equal_items(delta.records, one.delta.records);
    delta.bin.erase(delta.bin.begin(), delta.bin.begin() + std::ssize(one.delta.bin));
    delta.logs.erase(delta.logs.begin(), delta.logs.begin() + std::ssize(one.delta.logs));
    if (delta.changed_by != one.delta.changed_by) continue;
    delta.changed_by = 0;
    if (messages.empty()) mailboxes_.erase(one.id);
  }
}

}  // namespace posthorn
