#include "persist/replicas/replica_writer.hpp"

#include "mailbox/queue/parcel_record.hpp"
#include "persist/replicas/kept_content.hpp"
#include "persist/replicas/missing_spans.hpp"
#include "persist/replicas/restored_transactions.hpp"
#include "persist/store.hpp"
#include "persist/store/actor_reader.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// A record takes twice its size at most, since no page is less than half full.
std::uint64_t growth_by(std::span<const group_extract> extracts) noexcept {
  constexpr std::size_t beside = 64;
  std::uint64_t octets = 0;
  for (const auto& group : extracts) {
    octets += group.notes_size;
    for (const auto& one : group.mailboxes) {
      for (const auto& message : one.messages) octets += message.bytes.size() + beside;
    }
  }
  return 2 * octets;
}

bool found_no_room(const result<void>& written) noexcept {
  return !written && written.error().code == errc::overloaded;
}

}  // namespace

replica_writer::replica_writer(store& of)
    : store_{of}, scrub_{*this, of.environment_.get(), of.settings_.directory} {}

result<change_serial> replica_writer::carry_out(group_id group, std::uint64_t index,
                                                std::shared_ptr<const std::string> change,
                                                std::int64_t clock_ahead) {
  auto decoded =
      change ? decode_change(std::move(change), clock_ahead) : result<decoded_change>{decoded_change{}};
  if (!decoded) return decoded.error();
  is_used_.store(true, std::memory_order_release);
  const std::lock_guard guard{mutex_};
  for (const auto& batch : decoded->batches) show_turn(batch.with);
  groups_.try_emplace(group).first->second.add(index, ++last_serial_, std::move(*decoded));
  count_waiting();
  return last_serial_;
}

// The caller holds the mutex.
void replica_writer::show_turn(const atomic_writes& turn) {
  if (!turn.changes_actors() || !is_small_turn(turn)) return;
  if (!recent_) recent_ = std::make_shared<recent_actors>(0, last_actor_count_);
  recent_->add(turn);
  has_shown_turns_.store(true, std::memory_order_release);
}

// Readers with an older transaction still need the written turns, so the object is replaced. The caller holds the mutex, and
// frees the result without it.
std::shared_ptr<recent_actors> replica_writer::show_remaining_turns() {
  auto written = std::exchange(recent_, nullptr);
  last_actor_count_ = written ? written->all().size() : 0;
  for (const auto& [id, group] : groups_) {
    for (const auto& turn : group.turns()) show_turn(*turn.writes);
  }
  has_shown_turns_.store(recent_ != nullptr, std::memory_order_release);
  return written;
}

// The caller holds the mutex.
void replica_writer::count_waiting() {
  std::size_t all = 0, logs = 0;
  for (const auto& [id, group] : groups_) {
    all += group.size();
    logs += group.log_size();
  }
  waiting_log_size_.store(logs, std::memory_order_relaxed);
  waiting_size_.store(all, std::memory_order_relaxed);
}

std::uint64_t replica_writer::stored_index(group_id group) const {
  const std::lock_guard guard{mutex_};
  const auto found = groups_.find(group);
  return found == groups_.end() ? 0 : found->second.stored_index();
}

bool replica_writer::has_turns_up_to(group_id group, change_serial last) const {
  const std::lock_guard guard{mutex_};
  const auto found = groups_.find(group);
  return found != groups_.end() && found->second.has_turns_up_to(last);
}

result<actor_reader> replica_writer::read_actors(std::string_view path) const {
  return actor_reader::open_with_replicas(store_.readers_, store_.tables_, mutex_, recent_, path);
}

bool replica_writer::visit_recent_actor(std::string_view path,
                                        const std::function<void(const recent_actor&)>& visit) const {
  if (!has_shown_turns()) return false;
  const std::lock_guard guard{mutex_};
  const auto* const found = recent_ ? recent_->find(path) : nullptr;
  if (found != nullptr) visit(*found);
  return found != nullptr;
}

bool replica_writer::has_many_turns() const {
  if (!has_shown_turns()) return false;
  const std::lock_guard guard{mutex_};
  return recent_ && recent_->is_crowded();
}

result<store_snapshot> replica_writer::snapshot(const std::function<void(const group_map&)>& look) const {
  const std::lock_guard guard{mutex_};
  if (look) look(groups_);
  auto txn = read_transaction::begin(store_.environment_.get());
  if (!txn) return txn.error();
  return store_snapshot{std::move(*txn), store_.tables_, store_.erasures_, store_.settings_.directory,
                        store_.keys()};
}

// A stream works without spans, so a full disk or damage is left to later writes and reads to report.
std::uint64_t replica_writer::complete_spans() {
  const auto missing = [this]() -> result<missing_spans> {
    const auto stored = snapshot();
    if (!stored) return stored.error();
    const auto indices = stored->read().indices();
    return indices && !indices->empty() ? find_missing_spans(*stored) : missing_spans{};
  }();
  if (!missing) return 0;
  for (const auto& [stream, spans] : missing->by_stream) {
    if (!store_.add_stream_spans(stream, spans)) break;
  }
  return missing->streams_size;
}

result<void> replica_writer::count_successions() {
  const auto stored = snapshot();
  if (!stored) return stored.error();
  const auto known = stored->read().successions();
  if (!known) return known.error();
  succession_count_ = known->records.size();
  return {};
}

result<void> replica_writer::open() {
  if (auto r = count_successions(); !r) return r;
  const auto streams_size = complete_spans();
  const auto stored = snapshot();
  if (!stored) return stored.error();
  const auto indices = stored->read().indices();
  if (!indices) return indices.error();
  const std::lock_guard guard{mutex_};
  groups_.clear();
  (void)show_remaining_turns();
  for (const auto& [group, index] : *indices) groups_.try_emplace(group, index);
  is_used_ = !groups_.empty();
  // The start passes replicas over, and the first lead would get their pages from the disk one by one.
  whole_file_.reset();
  constexpr std::uint64_t small_file = std::uint64_t{8} << 20;
  // A leader needs only the spans of a stream.
  const bool has_mostly_streams =
      2 * streams_size > size_of_table(stored->txn.handle(), stored->tables.messages);
  if (is_used_ && store_.space(false).file_size > small_file)
    whole_file_.emplace(store_.settings_.directory, has_mostly_streams ? 0 : store_.settings_.read_ahead_max);
  return {};
}

// Each record that is erased may take a page for a while. So without room, all of them become pending erasures.
result<void> replica_writer::write(const filler& fill, std::optional<std::uint64_t> growth_max) {
  const auto attempt = [&](std::size_t erased_max) {
    return store_.write([&](write_transaction& txn) -> result<void> {
      const auto before = growth_max ? size_of_tables(txn.handle()) : 0;
      replica_transaction into{txn, store_.tables_, store_.erasures_, *store_.segments_, erased_max};
      if (auto r = fill(into); !r) return r;
      if (growth_max && size_of_tables(txn.handle()) > before + *growth_max)
        return overloaded("the disk is nearly full");
      return {};
    });
  };
  auto written = attempt(erased_at_once_max);
  return found_no_room(written) ? attempt(0) : written;
}

// --- changes ------------------------------------------------------------------------------------------------------

change_serial replica_writer::last_to_write(const flush_request& request, flush_report& report) const {
  if (request.due == UINT64_MAX && request.size_max == SIZE_MAX) return request.due;
  std::vector<std::pair<change_serial, std::size_t>> changes;
  std::size_t held = 0, taken = 0;
  {
    const std::lock_guard guard{mutex_};
    const bool is_crowded = waiting_size() > request.kept_max;
    for (const auto& [id, group] : groups_) {
      for (const auto& [serial, change] : group.held()) {
        if (serial > request.due && !is_crowded) break;
        changes.emplace_back(serial, change.size);
        held += change.size;
      }
    }
  }
  std::sort(changes.begin(), changes.end());
  change_serial last = 0;
  for (const auto& [serial, octets] : changes) {
    if (serial > request.due && held - taken <= request.kept_max) break;
    report.has_more = taken != 0 && taken >= request.size_max;
    if (report.has_more) break;
    taken += octets;
    last = serial;
  }
  return last;
}

std::vector<group_extract> replica_writer::extract(change_serial last, std::optional<group_id> only) const {
  std::vector<group_extract> out;
  const std::lock_guard guard{mutex_};
  for (const auto& [id, group] : groups_) {
    if (group.empty() || only.value_or(id) != id) continue;
    auto made = group.extract(id, last);
    if (made.index != group.stored_index() || !made.turns.empty() || !made.mailboxes.empty())
      out.push_back(std::move(made));
  }
  return out;
}

result<void> replica_writer::write_extracts(const std::vector<group_extract>& extracts,
                                            std::optional<std::uint64_t> growth_max) {
  if (extracts.empty()) return {};
  const auto fill = [&](replica_transaction& txn) -> result<void> {
    for (const auto& one : extracts) {
      if (auto r = txn.write(one); !r) return r;
      if (auto r = txn.write_index(one.group, one.index); !r) return r;
    }
    return {};
  };
  if (auto r = write(fill, growth_max); !r) return r;
  for (const auto& group : extracts) {
    for (const auto& one : group.mailboxes) written_count_ += one.messages.size();
  }
  std::shared_ptr<recent_actors> written;
  const std::lock_guard guard{mutex_};
  for (const auto& one : extracts) groups_.at(one.group).on_written(one);
  if (std::ranges::any_of(extracts, [](const group_extract& one) { return !one.turns.empty(); }))
    written = show_remaining_turns();
  count_waiting();
  return {};
}

result<void> replica_writer::write_if_room(const std::vector<group_extract>& extracts) {
  if (!extracts.empty() && !store_.has_room_for(growth_by(extracts)))
    return overloaded("the disk is nearly full");
  return write_extracts(extracts, {});
}

result<flush_report> replica_writer::flush(flush_request request) {
  flush_report report;
  if (gate_.is_asked()) request = {};
  auto written = write_if_room(extract(last_to_write(request, report)));
  lacked_room_ = report.lacked_room = found_no_room(written);
  if (lacked_room_) written = flush_without_room();
  if (!written && !found_no_room(written)) return written.error();
  return report;
}

// Erasures, counts and records may take all of the reserve, and turns half of it.
result<void> replica_writer::flush_without_room() {
  auto extracts = extract(0);
  if (auto written = write_extracts(extracts, store_.room_.left_for_others()); !found_no_room(written))
    return written;
  // Segments are dropped ahead of the appends that wait for their space.
  const auto drop = [&](replica_transaction& txn) -> result<void> {
    for (const auto& one : extracts) {
      if (auto r = txn.write_drops(one); !r) return r;
    }
    return {};
  };
  if (auto written = write(drop); !written && !found_no_room(written)) return written;
  if (std::erase_if(extracts, [](const group_extract& one) { return one.log_size != 0; }) != 0) {
    if (auto written = write_extracts(extracts, store_.room_.left_for_others()); !found_no_room(written))
      return written;
  }
  std::erase_if(extracts, [](const group_extract& one) { return !one.turns.empty(); });
  return write_extracts(extracts, {});
}

void replica_writer::take_room(std::uint64_t margin) {
  is_short_ = !store_.has_room_for(std::max<std::uint64_t>(margin, 2 * waiting_size())) || lacked_room_ ||
              (store_.has_segments() && store_.space(false).disk_free < margin);
}

result<void> replica_writer::serve_backups() {
  gate_.open(store_.settings_.directory);
  if (!gate_.is_asked()) return {};
  const auto report = flush();
  if (!report) return report.error();
  if (!report->lacked_room || waiting_size() == 0) gate_.answer();
  return {};
}

// --- whole groups -------------------------------------------------------------------------------------------------

result<void> replica_writer::write_slice(group_id group, std::shared_ptr<const std::string> data,
                                         std::int64_t clock_ahead) {
  is_used_ = true;
  auto slice = decode_change(std::move(data), clock_ahead);
  if (!slice) return refused(slice.error().text);
  for (const auto& batch : slice->batches) {
    for (const auto& one : batch.messages) {
      if (const auto read = envelope::read_stored(one.bytes); !read) return refused(read.error().text);
    }
  }
  const auto from = std::move(slice->slice_from), to = std::move(slice->slice_to);
  unwritten_group content;
  content.add(0, 1, std::move(*slice));
  const auto whole = content.extract(group, 1);
  // The log may still have erasures of an outbox that stood under the same id.
  if (auto r = store_.empty_log(); !r) return r;
  if (auto r = write_if_room(extract(UINT64_MAX, group)); !r) return r;
  // A slice that takes no more than it frees is written on a full disk, too.
  std::optional<std::uint64_t> growth_max;
  if (is_short_of_room() || !store_.has_room_for(growth_by({&whole, 1}))) growth_max = 0;
  if (growth_max && whole.log_size != 0) return overloaded("the disk is nearly full");
  const auto fill = [&, index = stored_index(group)](replica_transaction& txn) {
    if (auto r = erase_group_range(txn, group, from, to); !r) return r;
    if (auto r = txn.write(whole); !r) return r;
    return txn.write_index(group, index);
  };
  return write(fill, growth_max);
}

result<void> replica_writer::restart_at(group_id group, std::uint64_t index, const filler& fill) {
  is_used_ = true;
  if (auto r = write(fill); !r) return r;
  std::shared_ptr<recent_actors> erased;
  const std::lock_guard guard{mutex_};
  if (!std::exchange(groups_.try_emplace(group).first->second, unwritten_group{index}).turns().empty())
    erased = show_remaining_turns();
  count_waiting();
  return {};
}

result<std::string> replica_writer::begin_copy(group_id group, const segment_audit* audit) {
  // The check after a rebuild leaves out replicas in the middle of a copy.
  const bool is_suspect = scrub_.damaged_groups().contains(group) ||
                          (!scrub_.rebuilt_because.empty() && stored_index(group) == 0);
  const segment_audit nothing_intact;
  if (audit == nullptr && is_suspect) audit = &nothing_intact;
  const auto before = snapshot();
  if (!before) return before.error();
  std::string kept;
  const auto cleared = restart_at(group, 0, [&](replica_transaction& txn) -> result<void> {
    auto described = clear_for_copy(txn, *before, group, audit);
    if (!described) return described.error();
    kept = std::move(*described);
    return txn.write_index(group, 0);
  });
  if (!cleared) return cleared.error();
  scrub_.forget(group);
  return kept;
}

result<void> replica_writer::end_copy(group_id group, std::uint64_t index) {
  if (auto r = write_if_room(extract(UINT64_MAX, group)); !r) return r;
  return restart_at(group, index, [&](replica_transaction& txn) { return txn.write_index(group, index); });
}

result<void> replica_writer::adopt(group_id group, std::span<const mailbox_id> mailboxes,
                                   std::span<const std::string> name_ranges) {
  if (stored_index(group) != 0) return {};
  if (auto r = store_.empty_log(); !r) return r;
  return restart_at(group, 1,
                    [&](replica_transaction& txn) { return txn.adopt(group, mailboxes, name_ranges); });
}

result<void> replica_writer::erase(group_id group) {
  auto erased = restart_at(group, 0, [&](replica_transaction& txn) {
    if (auto r = erase_group_range(txn, group, {}, {}); !r) return r;
    return txn.write_index(group, 0);
  });
  if (erased) scrub_.forget(group);
  return erased;
}

result<bool> replica_writer::erase_some_actors(group_id group, std::size_t count_max) {
  std::vector<std::string> mailboxes, paths;
  {
    const auto stored = snapshot();
    if (!stored) return stored.error();
    const auto list = [&](replica_key kind, std::vector<std::string>& into) {
      return stored->read().each_member(group, kind, {}, [&](std::string_view member, auto) {
        into.emplace_back(member);
        return into.size() < count_max;
      });
    };
    if (auto r = list(replica_key::path, paths); !r) return r.error();
    if (paths.size() < count_max) return false;
    if (auto r = list(replica_key::mailbox, mailboxes); !r) return r.error();
  }
  // The mailboxes are first, so that each step changes adjacent rows.
  if (!mailboxes.empty()) paths.clear();
  const auto erased = restart_at(group, 0, [&](replica_transaction& txn) -> result<void> {
    for (const auto& key : mailboxes) {
      if (auto r = txn.erase_mailbox(group, {id_key::read(as_key(key))}); !r) return r;
    }
    for (const auto& path : paths) {
      if (auto r = txn.erase_actor(group, path); !r) return r;
    }
    return txn.write_index(group, 0);
  });
  if (!erased) return erased.error();
  return true;
}

result<void> replica_writer::write_out(group_id group) { return write_if_room(extract(UINT64_MAX, group)); }

result<void> replica_writer::copy_partition(mailbox_id from, group_id group, mailbox_id to) {
  return write([&](replica_transaction& txn) { return txn.copy_partition(from, group, to); });
}

result<bool> replica_writer::pass_on(const group_succession& plan, std::size_t count_max) {
  if (auto r = write_out(plan.from); !r) return r.error();
  bool is_done = false;
  auto written = restart_at(plan.from, 0, [&](replica_transaction& txn) -> result<void> {
    const auto passed = txn.pass_on(plan, count_max);
    if (!passed) return passed.error();
    is_done = *passed;
    return {};
  });
  if (!written) return written.error();
  if (auto r = count_successions(); !r) return r.error();
  if (!is_done) return false;
  scrub_.forget(plan.from);
  const std::lock_guard guard{mutex_};
  for (const auto& successor : plan.to.successors) groups_.insert_or_assign(successor.id, unwritten_group{1});
  return true;
}

result<void> replica_writer::relabel(std::size_t count_max) {
  if (auto r = write([count_max](replica_transaction& txn) { return txn.relabel(count_max); }); !r) return r;
  return count_successions();
}

result<void> replica_writer::dissolve() {
  const auto resolve = [this](write_transaction& txn) {
    return resolve_restored_transactions(txn, store_.tables_);
  };
  if (auto r = store_.empty_log(); !r) return r;
  if (auto r = store_.write(resolve); !r) return r;
  if (!is_used()) return renumber(std::nullopt);
  if (auto r = write([](replica_transaction& txn) { return txn.dissolve(); }); !r) return r;
  return open();
}

result<void> replica_writer::forget_receipts() {
  return store_.write([](write_transaction& txn) -> result<void> {
    table_id table = 0;
    if (auto r = check_lmdb(mdb_dbi_open(txn.handle(), "receipts", 0, &table), "opening a table"); !r)
      return r;
    auto rows = cursor::open(txn.handle(), table);
    if (!rows) return rows.error();
    auto item = rows->first();
    for (; item && *item; item = rows->next()) {
      // A queue's link parcels have nothing to do with its cluster.
      const auto one = read_receipt_record(**item);
      if (one && one->from == parcel_receipt_sender) continue;
      if (auto r = rows->erase(); !r) return r;
    }
    if (!item) return item.error();
    return {};
  });
}

}  // namespace posthorn
