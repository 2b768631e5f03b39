#include "cluster/recovery/group_filler.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/queue/stream_gap.hpp"
#include "persist/replicas/group_change.hpp"
#include "persist/replicas/partition_salvage.hpp"
#include "persist/segments/topic_mailboxes.hpp"

#include <array>

namespace posthorn::cluster {

namespace {

constexpr std::size_t noted_ranges_max = 1024;
constexpr std::chrono::milliseconds room_look_interval{10};

// The record has pairs of numbers: the count with the index, and then the ranges.
std::string text_of_note(fill_note note) {
  std::string out;
  big_endian::append(out, note.count);
  big_endian::append(out, note.taken_index);
  for (const auto& range : note.taken.take_ranges(noted_ranges_max).ranges()) {
    big_endian::append(out, range.first.value);
    big_endian::append(out, range.last.value);
  }
  return out;
}

}  // namespace

fill_note read_fill_note(const replicas& store, mailbox_id filled) {
  constexpr std::size_t pair_size = 16;
  const auto text = store.record(filled, fill_record_key);
  if (!text || text->size() < pair_size) return {};
  const auto number_at = [octets = std::as_bytes(std::span{*text})](std::size_t offset) {
    return big_endian::load<std::uint64_t>(&octets[offset]);
  };
  fill_note out{number_at(0), number_at(8)};
  for (auto offset = pair_size; offset + pair_size <= text->size(); offset += pair_size)
    out.taken.add({{number_at(offset)}, {number_at(offset + 8)}});
  return out;
}

void group_filler::start(parts with, order what, outcome done) {
  const auto made = std::make_shared<group_filler>();
  auto& store = made->with_.emplace(std::move(with)).store;
  made->what_ = std::move(what);
  made->done_ = std::move(done);
  if (made->what_.into == group_id{}) return made->go_on();
  store.erase(made->what_.into, [made] { made->go_on(); });
}

void group_filler::go_on() {
  const auto self = shared_from_this();
  if (what_.sources.empty()) {
    if (what_.into == group_id{}) return done_(with_messages_);
    return with_->store.end_copy(what_.into, 1, [self] { self->done_(self->with_messages_); });
  }
  if (what_.into != group_id{} && (!with_->store.has_room() || with_->store.is_full()))
    return with_->network.after(room_look_interval, [self] { self->go_on(); });
  with_->node.to_committer(write_replicas{[self] {
    const auto read = self->read_slice();
    if (!read && read.error().code == errc::overloaded) {
      return self->with_->back->post(
          [self] { self->with_->network.after(std::chrono::seconds{1}, [self] { self->go_on(); }); });
    }
    if (!read) return self->with_->node.on_store_failure("cannot read from the store: " + read.error().text);
    self->with_->back->post([self] { self->take(); });
  }});
}

void group_filler::take() {
  if (what_.instead)
    return what_.instead(std::exchange(messages_, {}), [self = shared_from_this()] { self->go_on(); });
  if (what_.into != group_id{})
    with_->store.carry_out(what_.into, 0, std::make_shared<const std::string>(std::exchange(change_, {})));
  go_on();
}

result<void> group_filler::read_slice() {
  if (!of_log_) {
    std::set<mailbox_id> wanted;
    for (const auto& one : what_.sources) wanted.insert(one.id);
    auto read = read_log_remains(what_.end.changes, wanted, with_->node.clock.cluster_ahead());
    if (!read) return read.error();
    of_log_ = std::move(*read);
  }
  const auto id = what_.sources.front().id;
  atomic_writes with;
  if (!reading_) {
    if (auto opened = open_source(with); !opened) return opened;
  }
  auto messages = next_messages();
  if (!messages) return messages.error();
  count_ += messages->size();
  if (count_ != 0) with_messages_.insert(id);
  const bool only_looks = what_.into == group_id{} && !what_.instead;
  if (what_.instead) {
    messages_ = std::move(*messages);
  } else if (!only_looks) {
    change_ = change_of(std::move(*messages), std::move(with));
  }
  if (is_source_read() || (only_looks && count_ != 0)) {
    reading_.reset();
    what_.sources.pop_front();
  }
  return {};
}

result<void> group_filler::open_source(atomic_writes& with) {
  const auto& from = what_.sources.front();
  auto& store = with_->node.store;
  records_.reset();
  // This comes first, because the old group may apply more meanwhile.
  auto offsets = stored_offsets_as_sequences(store, from.id);
  if (!offsets) return offsets.error();
  offsets_ = std::move(*offsets);
  if (from.is_of_topic) {
    auto rest = salvage_partition(store, from.id, what_.into, from.into, what_.end.changes, what_.end.last);
    if (!rest) return rest.error();
    with = std::move(*rest);
  } else if (from.as_messages) {
    auto records = record_salvage::open(store, *from.as_messages, what_.end.changes, from.taken);
    if (!records) return records.error();
    records_ = std::move(*records);
  }
  auto opened = mailbox_salvage::open(store.replicas(), from.id, std::move(of_log_->at(from.id)), from.taken);
  // Only the steps above can be repeated.
  if (!opened) return corrupted(opened.error().text);
  reading_ = std::move(*opened);
  used_ = reading_->used();
  count_ = 0;
  return {};
}

result<std::vector<loaded_message>> group_filler::next_messages() {
  const auto& store = with_->node.store;
  if (!reading_->is_done()) {
    auto messages = reading_->next(store.replicas());
    if (!messages) return corrupted(messages.error().text);
    return messages;
  }
  auto records = records_->next(store);
  if (!records) return records.error();
  std::vector<loaded_message> out;
  for (auto& one : *records) out.push_back({{++used_.value}, std::move(one)});
  return out;
}

bool group_filler::is_source_read() const noexcept {
  return reading_->is_done() && (!records_ || records_->is_done());
}

std::string group_filler::change_of(std::vector<loaded_message> messages, atomic_writes with) const {
  const auto& from = what_.sources.front();
  journal_batch batch;
  for (auto& one : messages)
    batch.appends.push_back({one.at, std::move(one.message), false, from.keeps_times ? one.expires_at : 0});
  if (is_source_read()) {
    auto taken = reading_->committed();
    taken.add(offsets_);
    with.uses.push_back(
        {{}, from.into, from.leaves_gap ? end_of_stream_gap(used_, with_->node.clock.date()) : used_});
    with.records.push_back({from.into, std::string{fill_record_key},
                            text_of_note({count_, what_.end.carried, std::move(taken)})});
  }
  const std::array writes{mailbox_write{from.into, &batch, &with}};
  return encoded({.mailboxes = writes, .clock_ahead = with_->node.clock.cluster_ahead()});
}

}  // namespace posthorn::cluster
