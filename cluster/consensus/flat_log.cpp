#include "cluster/consensus/flat_log.hpp"

#include "cluster/consensus/group_wire.hpp"
#include "cluster/consensus/log_block.hpp"

#include <algorithm>

namespace posthorn::cluster {
namespace {

// These hold all by which the store lags under load, so that no file is made then.
constexpr std::size_t spare_files_max = 12;

// An entry takes about so much room in a record of its own.
std::size_t logged_size(const group_entry& entry) noexcept { return entry.data.size() + 160; }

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

tailed_message flat_log::encode(const std::vector<record>& records) {
  return make_tailed<wire::RaftWrite>([&records](wire::RaftWrite::Builder root, wire_tail* tail) {
    root.setMarksEnd(true);
    auto list = root.initRecords(list_size(records));
    for (unsigned i = 0; i < list.size(); ++i) {
      const auto& [change, snapshot, is_carried] = records[i];
      auto to = list[i];
      to.setGroupId(change.group.value);
      to.setTerm(change.marks.term);
      to.setVote(change.marks.vote.value);
      to.setCommit(change.marks.commit);
      to.setSnapshotIndex(snapshot.index);
      to.setSnapshotTerm(snapshot.term);
      to.setSnapshotLeaseExtension(snapshot.lease_extension);
      to.setSnapshotChecksum(snapshot.checksum);
      to_wire(snapshot.replicas, to.initSnapshotReplicas(list_size(snapshot.replicas)));
      to.setReplacesLog(change.replaces_log);
      to.setLacksStore(change.marks.lacks_store);
      to.setDoubtedTerm(change.marks.doubted_term);
      to.setCarried(is_carried);
      to.setFirst(change.first);
      to_wire(change.entries, to.initEntries(list_size(change.entries)), tail);
    }
  });
}

result<std::vector<flat_log::record>> flat_log::decode(std::string_view content, bool& marks_end) {
  std::vector<record> records;
  const auto read = read_tailed<wire::RaftWrite>(
      content, [&records, &marks_end](wire::RaftWrite::Reader root, std::string_view* tail) {
        marks_end = root.getMarksEnd();
        for (const auto from : root.getRecords()) {
          auto& one = records.emplace_back();
          one.change = {.group = {from.getGroupId()},
                        .marks = {from.getTerm(),
                                  {from.getVote()},
                                  from.getCommit(),
                                  from.getLacksStore(),
                                  from.getDoubtedTerm()},
                        .replaces_log = from.getReplacesLog(),
                        .first = from.getFirst(),
                        .entries = from_wire(from.getEntries(), tail)};
          one.is_carried = from.getCarried();
          one.snapshot = {from.getSnapshotIndex(), from.getSnapshotTerm(), from.getSnapshotChecksum(),
                          from_wire(from.getSnapshotReplicas()), from.getSnapshotLeaseExtension()};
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
    if (head.snapshot.index != 0 && head.snapshot.checksum != log_checksum("", salt_))
      old_snapshots_.push_back(snapshot_file(group, head.snapshot.index));
    head.snapshot = one.snapshot;
  }
  auto& log = needed_[group];
  const auto forget = [&log](auto from, auto to) {
    for (; from != to; from = log.erase(from))
      from->second.within->needed_size -= logged_size(*from->second.entry);
  };
  forget(log.begin(), one.change.replaces_log ? log.end() : log.upper_bound(one.snapshot.index));
  auto index = one.change.first;
  for (const auto& entry : one.change.entries) {
    forget(log.lower_bound(index), one.is_carried ? log.upper_bound(index) : log.end());
    log[index++] = {entry, &files_.back()};
    files_.back().needed_size += logged_size(*entry);
  }
}

// --- writing ---

std::size_t flat_log::end_of_room(bool uses_reserve) const noexcept {
  const auto size = files_.back().size;
  return uses_reserve ? size : size - size / 16 / log_sector_size * log_sector_size;
}

// A few entries of a quiet group would keep their file and all later ones, so they are written again with the next block.
std::vector<flat_log::record> flat_log::carry_forward(std::size_t own_size, bool uses_reserve) const {
  const auto& oldest = files_.front();
  const auto end = offset_ + block_size(own_size), limit = end_of_room(uses_reserve);
  if (files_.size() < 2 || end >= limit) return {};
  if (uses_reserve && end + 2 * oldest.needed_size > limit) return {};
  std::size_t size = 0, needed_size = 0;
  for (const auto& one : files_) {
    size += one.size;
    needed_size += one.needed_size;
  }
  const bool is_cheap = is_short() ? oldest.needed_size <= oldest.size / 2
                                   : oldest.needed_size <= oldest.size / 16 && end > files_.back().size / 2;
  if (!is_cheap && size <= 4 * needed_size + 3 * file_size_) return {};
  std::vector<record> records;
  std::size_t taken = 0;
  for (const auto& [group, log] : needed_) {
    for (const auto& [index, one] : log) {
      if (one.within != &oldest) continue;
      if (taken >= file_size_ / 4) return records;
      taken += logged_size(*one.entry);
      if (end + taken > limit) return records;
      records.push_back({.change = {.group = group,
                                    .marks = heads_.at(group).change.marks,
                                    .first = index,
                                    .entries = {one.entry}},
                         .is_carried = true});
    }
  }
  return records;
}

std::size_t flat_log::in_sectors(std::size_t size) const noexcept {
  const auto sector = folder_->sector_size();
  return (size + sector - 1) / sector * sector;
}

std::size_t flat_log::block_size(std::size_t content_size) const noexcept {
  return in_sectors(sealed_size(content_size));
}

// A start could not tell the middle of an old block from a damaged write. So if one follows, it is overwritten with zeros.
std::string_view flat_log::seal_block(const tailed_message& content) {
  const auto size = content.size(), sector = folder_->sector_size();
  prepared_size_ = block_size(size);
  auto& known = files_.back().is_recognizable;
  known.resize(files_.back().size / sector);
  const auto first = offset_ / sector, next = first + prepared_size_ / sector;
  expects(next <= known.size(), "a block fits into its file");
  for (auto at = first; at < next; ++at) known[at] = at == first;
  const bool clears_next = next < known.size() && !known[next];
  if (clears_next) known[next] = true;
  const auto whole_size = prepared_size_ + (clears_next ? sector : 0);

  pages_.resize(std::max(pages_.size(), whole_size / sizeof(log_page) + 1));
  auto* const target = reinterpret_cast<char*>(pages_.data());
  content.copy_to(target + log_header_size);
  seal_in_place(target, {write_count_ + 1, oldest_needed(), {target + log_header_size, size}}, salt_);
  std::fill(target + sealed_size(size), target + whole_size, '\0');
  return {target, whole_size};
}

result<void> flat_log::make_room() {
  if (prepared_ || !carry_forward(0, false).empty()) return append({});
  has_tried_spare_ = false;
  tidy();
  return {};
}

result<void> flat_log::compact_ahead(const std::map<group_id, group_snapshot_ptr>& snapshots) {
  std::vector<group_write> writes;
  for (const auto& [group, snapshot] : snapshots) {
    const auto head = heads_.find(group);
    if (head != heads_.end() && snapshot->index > head->second.snapshot.index)
      writes.push_back({group, head->second.change.marks, snapshot});
  }
  if (prepared_ || (writes.empty() && carry_forward(0, true).empty())) return {};
  auto written = write_block(writes, true);
  is_prepared_ahead_ = prepared_.has_value();
  return written;
}

result<void> flat_log::create() {
  files_.push_back({"log-0", file_size_, 1, 0, std::vector<bool>(file_size_ / folder_->sector_size(), true)});
  std::string content{seal_block(encode({}))};
  offset_ = prepared_size_;
  write_count_ = 1;
  content.resize(file_size_);
  auto made = folder_->create(files_.back().name, content);
  // Making a file later holds up confirms for 20 ms, and a steady load turns over three. A small disk has small files, and no
  // room to spare.
  constexpr std::size_t first_spare_count = 3, large_file_size = std::size_t{4} << 20U;
  for (std::size_t i = 0; made && file_size_ >= large_file_size && i < first_spare_count; ++i)
    static_cast<void>(add_spare(file_size_));
  return made;
}

result<void> flat_log::append(const std::vector<group_write>& writes) {
  if (is_prepared_ahead_) {
    if (auto written = write_block({}, true); !written) return written;
    is_prepared_ahead_ = false;
  }
  return write_block(writes, false);
}

result<void> flat_log::write_block(const std::vector<group_write>& writes, bool uses_reserve) {
  if (!prepared_) {
    if (auto made = prepare(writes, uses_reserve); !made) return made;
  }
  if (auto written = folder_->overwrite(files_.back().name, offset_, *prepared_); !written) return written;
  offset_ += prepared_size_;
  ++write_count_;
  prepared_.reset();
  // If this fails, the next start is in doubt again, which is safe.
  for (const auto& name : std::exchange(damaged_spares_, {})) {
    if (name != files_.back().name)
      static_cast<void>(folder_->overwrite(name, 0, std::string(folder_->sector_size(), '\0')));
  }
  tidy();
  return {};
}

result<std::vector<flat_log::record>> flat_log::write_snapshots(const std::vector<group_write>& writes) {
  std::vector<record> records;
  for (const auto& change : writes) {
    records.push_back({change});
    const auto snapshot = std::exchange(records.back().change.snapshot, nullptr);
    if (!snapshot) continue;
    const auto made = snapshot->data.empty()
                          ? result<void>{}
                          : folder_->create(snapshot_file(change.group, snapshot->index), snapshot->data);
    // A snapshot of the own log only saves room. On a full disk the entries stay instead, and votes go on.
    if (!made && made.error().code == errc::overloaded && !change.replaces_log) continue;
    if (!made) return made.error();
    records.back().snapshot = {snapshot->index, snapshot->term, log_checksum(snapshot->data, salt_),
                               snapshot->replicas, snapshot->lease_extension};
  }
  return records;
}

result<void> flat_log::prepare(const std::vector<group_write>& writes, bool uses_reserve) {
  auto records = write_snapshots(writes);
  if (!records) return records.error();
  auto content = encode(*records);
  if (const auto carried = carry_forward(content.size(), uses_reserve); !carried.empty()) {
    records->insert(records->begin(), carried.begin(), carried.end());
    content = encode(*records);
  }
  const auto fits = [&] { return offset_ + block_size(content.size()) <= end_of_room(uses_reserve); };
  if (repeats_heads_ || !fits()) {
    for (const auto& [group, head] : heads_) records->insert(records->begin(), head);
    content = encode(*records);
  }
  if (!fits()) {
    if (auto begun = begin_file(block_size(content.size())); !begun) return begun;
  }
  repeats_heads_ = false;
  for (const auto& one : *records) account(one);
  prepared_ = seal_block(content);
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
  if (made) spares_.push_back({name, size, 0, 0, std::vector<bool>(size / folder_->sector_size(), true)});
  return made;
}

result<void> flat_log::begin_file(std::size_t size) {
  auto spare =
      std::find_if(spares_.begin(), spares_.end(), [size](const file& one) { return one.size >= size; });
  if (spare == spares_.end()) {
    if (auto made = add_spare(std::max(size, file_size_)); !made) return made;
    spare = std::prev(spares_.end());
  }
  files_.push_back({spare->name, spare->size, write_count_ + 1, 0, std::move(spare->is_recognizable)});
  spares_.erase(spare);
  offset_ = 0;
  has_tried_spare_ = false;
  return {};
}

std::uint64_t flat_log::oldest_needed() const {
  for (const auto& one : files_) {
    if (one.needed_size != 0) return one.first_write;
  }
  return files_.back().first_write;
}

void flat_log::tidy() {
  for (const auto& name : std::exchange(old_snapshots_, {})) folder_->remove(name);
  for (const auto oldest = oldest_needed(); files_.front().first_write < oldest; files_.pop_front())
    spares_.push_back(
        {files_.front().name, files_.front().size, 0, 0, std::move(files_.front().is_recognizable)});
  for (; spares_.size() > spare_files_max; spares_.pop_back()) folder_->remove(spares_.back().name);
  // The next file is made early, so a disk that fills up finds the log with room. If that fails, `begin_file` says why.
  if (spares_.empty() && !std::exchange(has_tried_spare_, true)) static_cast<void>(add_spare(file_size_));
}

// --- reading ---

result<group_state> flat_log::state_of(group_id group) {
  const auto head = heads_.find(group);
  if (head == heads_.end()) return group_state{};
  return state_of(head->second, needed_[group]);
}

result<group_state> flat_log::state_of(const record& head, const entries_by_index& entries) {
  group_state state{head.change.marks};
  auto last = head.snapshot.index;
  if (last != 0) {
    const auto name = snapshot_file(head.change.group, last);
    auto data = head.snapshot.checksum == log_checksum("", salt_) ? result<std::string>{std::string{}}
                                                                  : folder_->read(name);
    if (!data) return corrupted(data.error().text);
    if (log_checksum(*data, salt_) != head.snapshot.checksum)
      return corrupted("the file " + name + " is damaged");
    state.snapshot = std::make_shared<const group_snapshot>(group_snapshot{
        last, head.snapshot.term, head.snapshot.replicas, std::move(*data), head.snapshot.lease_extension});
  }
  for (const auto& [index, one] : entries) {
    if (index != ++last) return corrupted("the log lacks entry " + std::to_string(last));
    state.entries.push_back(one.entry);
  }
  if (state.marks.commit > last) return corrupted("the log lacks entry " + std::to_string(last + 1));
  return state;
}

// `rest` begins where the write after the last whole one would have gone.
bool flat_log::is_damaged_write(std::string_view rest, bool marks_end) const noexcept {
  if (const auto number = number_in_header(rest, salt_)) return *number > write_count_;
  return marks_end &&
         rest.substr(0, folder_->sector_size()).find_first_not_of('\0') != std::string_view::npos;
}

// That write followed the last whole one, or began a spare file. Nothing says which groups it had entries of.
void flat_log::find_damaged_end(const std::map<std::string, std::string>& contents, bool marks_end) {
  for (const auto& [name, content] : contents) {
    const bool is_spare = std::none_of(files_.begin(), files_.end(),
                                       [&wanted = name](const file& one) { return one.name == wanted; });
    if (is_spare && is_damaged_write(content, marks_end)) damaged_spares_.push_back(name);
  }
  const std::string_view last = contents.at(files_.back().name);
  const auto rest = last.substr(std::min(last.size(), marks_end ? in_sectors(offset_) : offset_));
  repeats_heads_ = !damaged_spares_.empty() || is_damaged_write(rest, marks_end);
  if (!repeats_heads_) return;
  for (auto& [group, head] : heads_) head.change.marks.doubted_term = head.change.marks.term;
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

  bool marks_end = false;
  for (auto number = last.block.oldest; number <= write_count_; ++number) {
    const auto at = found.find(number);
    if (at == found.end())
      return corrupted("write " + std::to_string(number) +
                       " of the log is damaged, and later ones follow it");
    const auto& name = at->second.file;
    if (files_.empty() || files_.back().name != name) files_.push_back({name, contents[name].size(), number});
    const auto records = decode(at->second.block.content, marks_end);
    if (!records) return records.error();
    for (const auto& one : *records) account(one);
  }
  find_damaged_end(contents, marks_end);
  offset_ = in_sectors(offset_);
  group_states states;
  for (const auto& [group, head] : heads_) {
    auto state = state_of(head, needed_[group]);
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
