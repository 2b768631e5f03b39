#include "persist/segments/segment_writer.hpp"

#include "persist/lmdb/keys.hpp"

#include <algorithm>

namespace posthorn {

void segment_writer::reached(std::string_view point) const {
  if (at_point_) at_point_(point);
}

result<std::uint64_t> segment_writer::write_to_file(mailbox_id partition, const segment_record& next) {
  if (!output_) output_.emplace(files_, segment_output::durability::synced);
  return output_->add(partition, next);
}

result<void> segment_writer::apply(write_transaction& txn, const log_change& change,
                                   std::span<const std::uint64_t> checksums) {
  const segment_table table{txn.handle(), tables_.segments};
  const auto put = [&](segment_row kind, const segment_state& state) {
    return put_segment_row(txn, tables_.segments, change.partition, kind, state);
  };
  const auto& appends = change.appends;
  for (std::size_t index = 0; index < appends.size();) {
    const auto name = appends[index].segment;
    auto state = table.state_of(change.partition, name);
    if (!state && !checksums.empty()) return state.error();
    // A damaged record stays for readers to find. A replica has to go on until it is repaired.
    const auto size_before = state ? state->size : 0;
    for (; index < appends.size() && appends[index].segment == name; ++index) {
      const auto& next = appends[index];
      if (!state || next.position != state->size) continue;
      const auto checksum = index < checksums.size() && checksums[index] != 0
                                ? result<std::uint64_t>{checksums[index]}
                                : write_to_file(change.partition, next);
      if (!checksum) return checksum.error();
      if (auto r = state->advance(next, *checksum) ? put(segment_row::index, *state) : result<void>{}; !r)
        return r;
    }
    if (!state || state->size == size_before) continue;
    if (auto r = put(segment_row::state, *state); !r) return r;
    dropped_.erase({change.partition, name});
    has_appended_ = true;
  }
  for (const auto name : change.dropped) {
    if (auto r = drop(txn, {change.partition, name}); !r) return r;
  }
  return {};
}

result<void> segment_writer::drop(write_transaction& txn, const segment_id& id) {
  for (const auto kind : {segment_row::index, segment_row::state}) {
    if (auto r = erase_keys_with(txn, tables_.segments, segment_key(id.partition, kind, id.name)); !r)
      return r;
  }
  dropped_.insert(id);
  return {};
}

result<void> segment_writer::drop_all(write_transaction& txn, mailbox_id partition) {
  const auto first = first_mailbox_in(txn.handle(), tables_.segments, partition);
  if (!first) return first.error();
  if (*first != partition) return {};
  if (auto r = output_ ? output_->flush() : result<void>{}; !r) return r;
  const auto found = find_segment_files(files_.directory(), partition);
  if (!found) return found.error();
  for (const auto& one : *found) dropped_.insert(one.id);
  return erase_keys_with(txn, tables_.segments, as_text(id_key{partition.value}));
}

result<void> segment_writer::link_all(write_transaction& txn, mailbox_id from, mailbox_id to) {
  expects(from != to, "segments are linked into another partition");
  const segment_table table{txn.handle(), tables_.segments};
  const auto all = table.list(from);
  if (!all) return all.error();
  for (const auto& state : *all) {
    const auto entries = table.index_of(from, state.name);
    if (!entries) return entries.error();
    for (const auto& entry : *entries) {
      if (auto r = put_segment_row(txn, tables_.segments, to, segment_row::index, entry); !r) return r;
    }
    if (auto r = put_segment_row(txn, tables_.segments, to, segment_row::state, state); !r) return r;
    if (auto r = files_.link({from, state.name}, {to, state.name}); !r) return r;
    dropped_.erase({to, state.name});
  }
  return all->empty() ? result<void>{} : files_.sync_folders({to});
}

result<void> segment_writer::before_commit() {
  if (!output_) return {};
  if (auto r = output_->flush(); !r) return r;
  reached("segment.written");
  if (auto r = output_->finish(); !r) return r;
  reached("segment.synced");
  return {};
}

void segment_writer::after_transaction(bool is_committed) {
  output_.reset();
  const auto dropped = std::exchange(dropped_, {});
  if (std::exchange(has_appended_, false) && is_committed) reached("segment.recorded");
  if (!is_committed || dropped.empty()) return;
  reached("segment.dropped");
  for (const auto& id : dropped) files_.cut(id, 0);
}

result<void> segment_writer::trim_files(MDB_txn* txn) {
  const auto found = find_segment_files(files_.directory());
  if (!found) return found.error();
  std::map<mailbox_id, std::vector<segment_file>> by_partition;
  for (const auto& one : *found) by_partition[one.id.partition].push_back(one);
  for (const auto& [partition, its_files] : by_partition) {
    const auto states = segment_table{txn, tables_.segments}.list(partition);
    if (!states) continue;  // The damaged record may be that of any of its files.
    for (const auto& one : its_files) {
      const auto state = std::ranges::lower_bound(*states, one.id.name, {}, &segment_state::name);
      const auto size = state != states->end() && state->name == one.id.name ? state->size : 0;
      if (size == 0 || one.size > size) files_.cut(one.id, size);
    }
  }
  files_.unlink_dropped();
  return {};
}

}  // namespace posthorn
