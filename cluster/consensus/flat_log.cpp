#include "cluster/consensus/flat_log.hpp"

#include "cluster/consensus/group_wire.hpp"
#include "cluster/consensus/log_block.hpp"

#include <algorithm>

namespace posthorn::cluster {
namespace {

constexpr std::size_t spare_files_max = 2;

std::string snapshot_file(group_id group, std::uint64_t index) {
  return "snapshot-" + std::to_string(group.value) + "-" + std::to_string(index);
}

struct found_block {
  log_block block;
  std::string file;
  std::size_t end = 0;
};

// Every sector is looked at, so that a write behind a damaged one is found as well.
void find_blocks(const std::string& name, std::string_view content, std::uint64_t salt,
                 std::map<std::uint64_t, found_block>& found) {
  for (std::size_t offset = 0; offset < content.size();) {
    const auto block = unseal(content.substr(offset), salt);
    offset += block ? sealed_size(block->content.size()) : log_sector_size;
    if (block) found[block->number] = {*block, name, offset};
  }
}

}  // namespace

std::string flat_log::encode(const std::vector<record>& records) {
  return make_flat<wire::RaftWrite>([&records](wire::RaftWrite::Builder root) {
    auto list = root.initRecords(list_size(records));
    for (unsigned i = 0; i < list.size(); ++i) {
      const auto& [change, snapshot] = records[i];
      auto to = list[i];
      to.setGroupId(change.group.value);
      to.setTerm(change.marks.term);
      to.setVote(change.marks.vote.value);
      to.setCommit(change.marks.commit);
      to.setSnapshotIndex(snapshot.index);
      to.setSnapshotTerm(snapshot.term);
      to.setSnapshotChecksum(snapshot.checksum);
      to_wire(snapshot.replicas, to.initSnapshotReplicas(list_size(snapshot.replicas)));
      to.setReplacesLog(change.replaces_log);
      to.setFirst(change.first);
      to_wire(change.entries, to.initEntries(list_size(change.entries)));
    }
  });
}

result<std::vector<flat_log::record>> flat_log::decode(std::string_view content) {
  std::vector<record> records;
  const auto read = read_flat<wire::RaftWrite>(content, [&records](wire::RaftWrite::Reader root) {
    for (const auto from : root.getRecords()) {
      auto& one = records.emplace_back();
      one.change = {.group = {from.getGroupId()},
                    .marks = {from.getTerm(), {from.getVote()}, from.getCommit()},
                    .replaces_log = from.getReplacesLog(),
                    .first = from.getFirst(),
                    .entries = from_wire(from.getEntries())};
      one.snapshot = {from.getSnapshotIndex(), from.getSnapshotTerm(), from.getSnapshotChecksum(),
                      from_wire(from.getSnapshotReplicas())};
    }
  });
  if (!read) return read.error();
  return records;
}

void flat_log::account(const record& one) {
  const auto group = one.change.group;
  auto& head = heads_[group];
  head.change.group = group;
  head.change.marks = one.change.marks;
  if (one.snapshot.index > head.snapshot.index) {
    if (head.snapshot.index != 0) old_snapshots_.push_back(snapshot_file(group, head.snapshot.index));
    head.snapshot = one.snapshot;
  }
  if (one.change.entries.empty()) return;
  auto& highest = files_.back().highest_index[group];
  highest = std::max(highest, one.change.first + one.change.entries.size() - 1);
}

// --- writing ---

result<void> flat_log::create() {
  auto content = seal({1, 1, encode({})}, salt_);
  offset_ = content.size();
  write_count_ = 1;
  content.resize(file_size_);
  files_.push_back({"log-0", file_size_, 1});
  return folder_->create(files_.back().name, content);
}

result<void> flat_log::append(const std::vector<group_write>& writes) {
  if (!prepared_) {
    if (auto made = prepare(writes); !made) return made;
  }
  if (auto written = folder_->overwrite(files_.back().name, offset_, *prepared_); !written) return written;
  offset_ += prepared_->size();
  ++write_count_;
  prepared_.reset();
  tidy();
  return {};
}

result<std::vector<flat_log::record>> flat_log::write_snapshots(const std::vector<group_write>& writes) {
  std::vector<record> records;
  for (const auto& change : writes) {
    records.push_back({change});
    const auto snapshot = std::exchange(records.back().change.snapshot, nullptr);
    if (!snapshot) continue;
    const auto made = folder_->create(snapshot_file(change.group, snapshot->index), snapshot->data);
    // A snapshot of the own log only saves room. On a full disk the entries stay instead, and votes go on.
    if (!made && made.error().code == errc::overloaded && !change.replaces_log) continue;
    if (!made) return made.error();
    records.back().snapshot = {snapshot->index, snapshot->term, log_checksum(snapshot->data, salt_),
                               snapshot->replicas};
  }
  return records;
}

result<void> flat_log::prepare(const std::vector<group_write>& writes) {
  auto records = write_snapshots(writes);
  if (!records) return records.error();
  auto content = encode(*records);
  if (offset_ + sealed_size(content.size()) > files_.back().size) {
    for (const auto& [group, head] : heads_) records->insert(records->begin(), head);
    content = encode(*records);
    if (auto begun = begin_file(sealed_size(content.size())); !begun) return begun;
  }
  for (const auto& one : *records) account(one);
  prepared_ = seal({write_count_ + 1, oldest_needed(), content}, salt_);
  return {};
}

result<void> flat_log::add_spare(std::size_t size) {
  std::string name;
  const auto has_name = [&name](const file& one) { return one.name == name; };
  for (std::size_t number = 0; name.empty() || std::any_of(files_.begin(), files_.end(), has_name) ||
                               std::any_of(spares_.begin(), spares_.end(), has_name);
       ++number)
    name = "log-" + std::to_string(number);
  auto made = folder_->create(name, std::string(size, '\0'));
  if (made) spares_.push_back({name, size});
  return made;
}

result<void> flat_log::begin_file(std::size_t size) {
  auto spare =
      std::find_if(spares_.begin(), spares_.end(), [size](const file& one) { return one.size >= size; });
  if (spare == spares_.end()) {
    if (auto made = add_spare(std::max(size, file_size_)); !made) return made;
    spare = std::prev(spares_.end());
  }
  files_.push_back({spare->name, spare->size, write_count_ + 1});
  spares_.erase(spare);
  offset_ = 0;
  has_tried_spare_ = false;
  return {};
}

std::uint64_t flat_log::oldest_needed() const {
  for (const auto& one : files_) {
    for (const auto& [group, highest] : one.highest_index) {
      if (highest > heads_.at(group).snapshot.index) return one.first_write;
    }
  }
  return files_.back().first_write;
}

void flat_log::tidy() {
  for (const auto& name : std::exchange(old_snapshots_, {})) folder_->remove(name);
  for (const auto oldest = oldest_needed(); files_.front().first_write < oldest; files_.pop_front())
    spares_.push_back({files_.front().name, files_.front().size});
  for (; spares_.size() > spare_files_max; spares_.pop_back()) folder_->remove(spares_.back().name);
  // The next file is made early, so a disk that fills up finds the log with room. If that fails, `begin_file` says why.
  if (spares_.empty() && offset_ > files_.back().size / 2 && !std::exchange(has_tried_spare_, true))
    static_cast<void>(add_spare(file_size_));
}

// --- reading ---

result<void> flat_log::replay(std::string_view content, std::map<group_id, entries_by_index>& entries) {
  const auto records = decode(content);
  if (!records) return records.error();
  for (const auto& one : *records) {
    account(one);
    auto& log = entries[one.change.group];
    log.erase(log.begin(), one.change.replaces_log ? log.end() : log.upper_bound(one.snapshot.index));
    auto index = one.change.first;
    if (!one.change.entries.empty()) log.erase(log.lower_bound(index), log.end());
    for (const auto& entry : one.change.entries) log[index++] = entry;
  }
  return {};
}

result<group_state> flat_log::state_of(const record& head, const entries_by_index& entries) {
  group_state state{head.change.marks};
  auto last = head.snapshot.index;
  if (last != 0) {
    const auto name = snapshot_file(head.change.group, last);
    auto data = folder_->read(name);
    if (!data) return corrupted(data.error().text);
    if (log_checksum(*data, salt_) != head.snapshot.checksum)
      return corrupted("the file " + name + " is damaged");
    state.snapshot = std::make_shared<const group_snapshot>(
        group_snapshot{last, head.snapshot.term, head.snapshot.replicas, std::move(*data)});
  }
  for (const auto& [index, entry] : entries) {
    if (index != ++last) return corrupted("the log lacks entry " + std::to_string(last));
    state.entries.push_back(entry);
  }
  if (state.marks.commit > last) return corrupted("the log lacks entry " + std::to_string(last + 1));
  return state;
}

result<group_states> flat_log::recover() {
  auto names = folder_->names();
  if (!names) return names.error();
  std::map<std::string, std::string> contents;
  std::map<std::uint64_t, found_block> found;
  for (const auto& name : *names) {
    if (!name.starts_with("log-")) continue;
    auto content = folder_->read(name);
    if (!content) return content.error();
    find_blocks(name, contents[name] = std::move(*content), salt_, found);
  }
  if (found.empty()) return corrupted("the log is missing, or none of it can be read");
  const auto& last = found.rbegin()->second;
  write_count_ = last.block.number;
  offset_ = last.end;

  std::map<group_id, entries_by_index> entries;
  for (auto number = last.block.oldest; number <= write_count_; ++number) {
    const auto at = found.find(number);
    if (at == found.end())
      return corrupted("write " + std::to_string(number) +
                       " of the log is damaged, and later ones follow it");
    const auto& name = at->second.file;
    if (files_.empty() || files_.back().name != name) files_.push_back({name, contents[name].size(), number});
    if (const auto read = replay(at->second.block.content, entries); !read) return read.error();
  }
  group_states states;
  for (const auto& [group, head] : heads_) {
    auto state = state_of(head, entries[group]);
    if (!state) return state.error();
    states[group] = std::move(*state);
    std::erase(*names, snapshot_file(group, head.snapshot.index));
  }
  for (const auto& one : files_) std::erase(*names, one.name);
  for (const auto& name : *names) {
    if (name.starts_with("log-")) spares_.push_back({name, contents[name].size()});
    if (name.starts_with("snapshot-")) folder_->remove(name);
  }
  old_snapshots_.clear();
  return states;
}

}  // namespace posthorn::cluster
