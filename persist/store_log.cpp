// The store's log: small commits go there, and what is left of them comes into the tables with the next large one.
#include "mailbox/queue/transaction_records.hpp"
#include "persist/lmdb/damage_remedy.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/store.hpp"
#include "persist/store/commit_writer.hpp"
#include "persist/store/turn_admission.hpp"
#include "persist/tables/replica_tables.hpp"

#include <sys/statvfs.h>

#include <algorithm>
#include <random>
#include <string>

namespace posthorn {

namespace {

constexpr std::uint64_t log_size_max = std::uint64_t{16} << 20;
// Smaller, it would be full too soon.
constexpr std::uint64_t log_size_min = std::uint64_t{256} << 10;

// A commit with more than this costs less in the tables: what it has is copied once, and not twice.
constexpr std::size_t logged_size_max = std::size_t{256} << 10, logged_count_max = 512;
// So much may wait for the tables, in octets of messages. It is what one commit then has to do more.
constexpr std::size_t recent_size_max = std::size_t{1} << 20;
// In the tables, each mailbox of a commit costs a page of its own. So a commit of many goes into the log whatever its size, as
// long as they have less than a page each; and more of that may wait, so that most of it is acknowledged meanwhile (ADR 10).
constexpr std::size_t spread_count_min = 16, spread_size_each = 4096;
constexpr std::size_t recent_spread_min = 512, recent_spread_size_max = std::size_t{4} << 20;
constexpr std::size_t recent_mailbox_count_max = 16'384;
// A small commit between the large ones of one busy mailbox would be written twice, since the next one takes it over. So a few
// behind a large one go into the tables, too. That saves a fifth of the processor time at a confirm window of 1,000.
constexpr std::size_t flood_append_min = 64;
constexpr unsigned flood_commit_count = 4;

bool is_flood(const commit_request& request) noexcept {
  const auto* const batch = request.mailboxes.size() == 1 ? request.mailboxes.front().batch : nullptr;
  return batch != nullptr && batch->appends.size() > flood_append_min;
}

// A small part of the disk and of the map.
std::uint64_t log_size_for(const store_settings& settings) {
  if (settings.log_size) return *settings.log_size;
  auto size = log_size_max;
  struct statvfs disk {};
  if (::statvfs(settings.directory.c_str(), &disk) == 0)
    size = std::min(size, std::uint64_t{disk.f_blocks} * disk.f_frsize / 64);
  if (settings.map_size != 0) size = std::min(size, settings.map_size / 256);
  return size < log_size_min ? 0 : size;
}

// The log takes the records of actors, and messages for other mailboxes. The tables report an invalid turn.
bool is_turn_for_log(const atomic_writes& turn) {
  return turn.seen.empty() && turn.binned.empty() && turn.unbinned.empty() && turn.receipts.empty() &&
         turn.records.empty() && turn.logs.empty() && check(turn);
}

// It also takes the batch of a partition or coordinator, unless that drops segments. The records of a journal
// itself are read from the tables, except those of transactions.
bool is_topic_write_for_log(const mailbox_write& write) {
  const auto& with = *write.with;
  const auto drops = [](const kafka::log_write& log) { return !log.dropped.empty(); };
  const auto is_of_journal = [](const mailbox_record& one) {
    return source_of(one.of) == id_source::outbox && !is_transaction_key(one.key);
  };
  return (!with.logs.empty() || !with.records.empty()) && write.log_checksums.empty() && !write.is_removed &&
         !with.changes_actors() && with.seen.empty() && with.binned.empty() && with.unbinned.empty() &&
         with.receipts.empty() && std::ranges::none_of(with.logs, drops) &&
         std::ranges::none_of(with.records, is_of_journal) && check(with);
}

// Returns `logged_batches::topics`, or nullopt if the commit has to go to the tables. The appends go into their files
// now, unsynced, so that a full disk cannot keep the log from being emptied later.
std::optional<std::string> prepare_topics(const store& in, std::span<const mailbox_write> mailboxes) {
  const auto has_any = [](const mailbox_write& m) {
    return m.with != nullptr && (!m.with->logs.empty() || !m.with->records.empty());
  };
  if (std::ranges::none_of(mailboxes, has_any)) return std::string{};
  atomic_writes all;
  for (const auto& m : mailboxes) {
    if (!has_any(m)) continue;
    all.logs.insert(all.logs.end(), m.with->logs.begin(), m.with->logs.end());
    all.records.insert(all.records.end(), m.with->records.begin(), m.with->records.end());
  }
  segment_output output{in.files(), segment_output::durability::cached};
  const auto checksums = in.write_ahead(all.logs, output);
  if (!checksums || !output.finish() || std::ranges::count(*checksums, 0U) != 0) return std::nullopt;
  const mailbox_write write{{}, nullptr, &all};
  return encoded({.mailboxes = {&write, 1}});
}

// Whether the log knows all that the request has, and it costs less there than in the tables. It adds
// the request's turns to `turns`.
bool is_for_log(const commit_request& request, const recent_changes& recent, turn_cost& turns) {
  if (!request.topologies.empty() || !request.events.empty() || !request.parts.empty() ||
      !request.access.empty())
    return false;
  const bool is_spread = request.mailboxes.size() >= spread_count_min;
  const auto size_max =
      std::max(logged_size_max, is_spread ? request.mailboxes.size() * spread_size_each : 0);
  std::size_t size = 0, count = 0;
  for (const auto& m : request.mailboxes) {
    if (m.batch == nullptr ||
        (m.with != nullptr && !is_turn_for_log(*m.with) && !is_topic_write_for_log(m)) || m.parts_are_there ||
        m.without_appends || m.batch->deliveries || !m.batch->counts.empty()) {
      return false;
    }
    if (m.with != nullptr) {
      count += m.with->transfers.size();
      size += appended_size(m.with->logs);
      const auto before = turns.size;
      turns.add(*m.with);
      size += turns.size - before;
      for (const auto& one : m.with->records) size += one.key.size() + one.value.size();
      for (const auto& sent : m.with->transfers) size += sent.message->bytes().size();
      if (size > size_max || std::ranges::any_of(m.with->transfers, &transfer::transient)) return false;
    }
    count += m.batch->appends.size() + m.batch->erasures.size();
    if (count > logged_count_max && !is_spread) return false;
    for (const auto& a : m.batch->appends) {
      size += a.message->bytes().size();
      if (a.transient || size > size_max) return false;
    }
    for (const auto& range : m.batch->erasures) {
      if (range.last.value - range.first.value >= wide_erasure_min) return false;
    }
  }
  const bool waits_spread = is_spread || recent.mailbox_count() >= recent_spread_min;
  return recent.size() <= (waits_spread ? recent_spread_size_max : recent_size_max) &&
         recent.mailbox_count() <= recent_mailbox_count_max;
}

// No two are ever the same, also not in a store that went on from a copy.
std::uint64_t new_epoch() {
  thread_local std::random_device random;
  return (std::uint64_t{random()} << 32U) | random();
}

std::span<const std::byte> as_octets(const std::uint64_t& number) noexcept {
  return std::as_bytes(std::span{&number, 1});
}

error unusable_log(const std::filesystem::path& directory, const error& why) {
  return corrupted("the store in " + directory.string() + " is damaged and was left as it is: " + why.text +
                   "; " + damage_remedy(directory) + ", or delete " + commit_log::file_name +
                   " and continue without the most recent writes");
}

}  // namespace

result<void> store::open_log() {
  std::uint64_t epoch = 0;
  {
    auto txn = read_transaction::begin(environment_.get());
    if (!txn) return txn.error();
    const auto stored = read_log_epoch(txn->handle(), tables_.meta);
    if (!stored) return stored.error();
    epoch = *stored;
  }
  next_epoch_ = new_epoch();
  bool has_entries = false;
  if (epoch != 0) {
    const auto content = log_content(settings_.directory);
    if (!content) return content.error();
    const auto entries = read_log(*content, epoch);
    if (!entries) return unusable_log(settings_.directory, entries.error());
    has_entries = !entries->empty();
    for (const auto& batches : *entries) {
      for (const auto& [mailbox, batch] : batches) recent_.add(mailbox, batch);
      for (const auto& turn : batches.turns) add_recent_turn(turn, epoch);
      if (auto r = add_recent_topics(batches.topics); !r) return r;
    }
  }
  const auto size = log_size_for(settings_);
  // The entries come into the tables now, and with them the number by which the next ones count.
  if (has_entries || (epoch == 0 && size != 0)) {
    const auto taken = write([&](write_transaction& txn) -> result<void> {
      commit_writer writer{txn, tables_, erasures_, *segments_, erased_at_once_max, settings_.at_point};
      return write_recent(writer, txn);
    });
    if (!taken && has_entries && taken.error().code == errc::corrupted)
      return unusable_log(settings_.directory, taken.error());
    if (!taken) return taken;
    epoch = next_epoch_;
    on_log_taken_over();
  }
  if (size == 0) return {};
  // Without a log, every commit goes into the tables: slower, and as durable.
  if (const auto made = log_.open(settings_.directory, size, epoch, settings_.sync); !made)
    log_fault_ = made.error().text;
  return {};
}

bool store::write_into_log(const commit_request& request) {
  if (!log_.is_open() || recent_topics_->size() > recent_spread_size_max) return false;
  turn_cost turns;
  if (!is_for_log(request, recent_, turns)) {
    if (is_flood(request)) flood_commits_left_ = flood_commit_count;
    return false;
  }
  if (flood_commits_left_ != 0) {
    --flood_commits_left_;
    if (request.mailboxes.size() == 1) return false;
  }
  if (turns.page_count != 0 && !admits_turns(request.mailboxes, turns)) return false;
  // Tests of programs crash a turn at these points, and expect that nothing of it is kept.
  if (settings_.at_point &&
      std::ranges::any_of(request.mailboxes, [](const auto& m) { return m.with != nullptr; })) {
    for (const auto* point : {"commit.topology_written", "commit.messages_written", "commit.actors_written",
                              "commit.all_written"})
      settings_.at_point(point);
  }
  auto topics = prepare_topics(*this, request.mailboxes);
  if (!topics) return false;
  const bool is_written = log_.write(request.mailboxes, settings_.at_point, *topics);
  const std::lock_guard guard{recent_mutex_};
  if (!is_written) {
    if (!log_.is_open()) log_fault_ = "the disk failed to write it";
    return false;
  }
  ++logged_commits_;
  for (const auto& m : request.mailboxes) {
    recent_.add(m.mailbox, *m.batch);
    if (m.with != nullptr) add_recent_turn(*m.with, log_.epoch());
  }
  expects(add_recent_topics(std::move(*topics)).has_value(), "the store can read what it has logged");
  return true;
}

bool store::admits_turns(std::span<const mailbox_write> mailboxes, const turn_cost& cost) {
  // A reader adds either the turns of the log or those of the replicas. A node has no actors of its own beside replicas.
  if (replicas_->writer().is_used()) return false;
  if (recent_actors_ &&
      (recent_actors_->cost().size > recent_spread_size_max || recent_actors_->is_crowded()))
    return false;
  // A full disk must not keep the log from being emptied later.
  if (!room_.make(recent_growth(cost))) return false;
  turn_admission admission{readers_, tables_.actors, recent_actors_.get()};
  return std::ranges::all_of(mailboxes,
                             [&](const auto& m) { return m.with == nullptr || admission.accepts(*m.with); });
}

void store::add_recent_turn(const atomic_writes& turn, std::uint64_t epoch) {
  recent_.add(turn);
  if (!turn.changes_actors()) return;
  if (!recent_actors_) recent_actors_ = std::make_shared<recent_actors>(epoch, last_actor_count_);
  recent_actors_->add(turn);
}

result<void> store::add_recent_topics(std::string change) {
  if (change.empty()) return {};
  auto decoded = decode_change(std::make_shared<const std::string>(std::move(change)), 0);
  if (!decoded) return decoded.error();
  recent_topics_->add(0, 1, std::move(*decoded));
  return {};
}

result<void> store::write_recent(commit_writer& writer, write_transaction& txn) {
  auto batches = recent_.batches();
  std::vector<mailbox_write> writes;
  writes.reserve(batches.size() + 1);
  for (auto& [mailbox, batch] : batches) writes.push_back({mailbox, &batch});
  if (recent_actors_) writes.push_back({{}, nullptr, &recent_actors_->removals()});
  if (auto r = writer.write({.mailboxes = writes}); !r) return r;
  if (auto r = recent_actors_ ? recent_actors_->write(txn, tables_.actors) : result<void>{}; !r) return r;
  for (const auto& [id, its] : recent_topics_->mailboxes()) {
    for (const auto& log : its.delta.logs) {
      if (auto r = segments_->apply(txn, *log); !r) return r;
    }
    for (const auto& [key, value] : its.delta.records) {
      if (auto r = put_mailbox_record(txn, tables_, {id, key, value}); !r) return r;
    }
  }
  return txn.put(tables_.meta, as_key(log_epoch_key), as_octets(next_epoch_));
}

void store::on_log_taken_over() {
  log_.restart(std::exchange(next_epoch_, new_epoch()));
  std::shared_ptr<recent_actors> written;  // It is freed outside the lock.
  const std::lock_guard guard{recent_mutex_};
  written.swap(recent_actors_);
  last_actor_count_ = written ? written->all().size() : 0;
  recent_.clear();
  if (!recent_topics_->empty()) *recent_topics_ = unwritten_group{};
}

// No page is less than half full, and a transaction copies no page twice.
std::uint64_t store::recent_growth(turn_cost added) const {
  const auto others = recent_.growth() + 2 * (recent_topics_->size() - recent_topics_->log_size());
  if (recent_actors_) {
    added.size += recent_actors_->cost().size;
    added.page_count += recent_actors_->cost().page_count;
  }
  if (added.page_count == 0) return others;
  return others + 2 * added.size + room_.size_of_copies(added.page_count);
}

bool store::has_room_for(std::uint64_t growth) {
  if (room_.make(growth + recent_growth({}))) return true;
  // Turns mostly need far less than their estimate, which alone must not block publishers.
  return recent_actors_ && empty_log() && room_.make(growth);
}

log_figures store::figures_of_log() const {
  const std::lock_guard guard{recent_mutex_};
  const auto turns_size = recent_actors_ ? recent_actors_->cost().size : 0;
  return {logged_commits_, recent_.size() + turns_size + recent_topics_->size(), log_fault_};
}

result<void> store::empty_log() {
  if (!log_.empty() && (!recent_.empty() || recent_actors_ || !recent_topics_->empty()))
    return commit_within({}, {});
  const std::lock_guard guard{recent_mutex_};
  if (recent_.empty()) recent_.clear();
  return {};
}

}  // namespace posthorn
