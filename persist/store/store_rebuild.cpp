#include "persist/store/store_rebuild.hpp"

#include "persist/lmdb/damage_remedy.hpp"
#include "persist/lmdb/environment.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/lmdb/page_check.hpp"
#include "persist/lmdb/store_room.hpp"
#include "persist/segments/topic_mailboxes.hpp"
#include "persist/tables/replica_tables.hpp"

#include <algorithm>
#include <optional>
#include <set>
#include <system_error>

namespace posthorn {

namespace {

constexpr const char *replaced_file = "data.mdb.damaged", *rebuild_folder = "rebuilding";

error may_be_only_copy(const std::string& table) {
  return corrupted("table " + table + " may have lost data that no other node has");
}

// Receives the records of the old file in order.
class rebuilt_file {
public:
  explicit rebuilt_file(MDB_env* environment) : environment_{environment} {}

  void add(const std::string& table, const cursor::item& item) {
    // Spans could name lost messages, and are made again.
    if (state_ && table != "stream_spans") state_ = append(table, item);
  }

  result<void> finish(const page_report& report) {
    if (!state_) return state_;
    if (auto r = begin(); !r) return r;
    if (auto r = tables_.open(*txn_); !r) return r;
    const auto missing = count_missing_messages();
    if (!missing) return missing.error();
    std::set<mailbox_id> lossy;
    for (const auto& one : report.damage) {
      if (one.table == free_list_name || one.table == "stream_spans") continue;
      // If the outlines miss as many messages as the table has lost, they name all of them.
      if (one.table == "messages" && report.lost.at(one.table) == *missing) continue;
      if (auto r = add_mailboxes(one, lossy); !r) return r;
    }
    // This record has no checksum, so every reader of the mailbox finds the damage, until the mailbox is erased.
    for (const auto id : lossy) {
      const auto key = key_under(id.value, replica_key::record, "lost");
      if (auto r = txn_->put(tables_.replica_notes, as_key(key), as_key("lost")); !r) return r;
    }
    return commit();
  }

private:
  static constexpr std::size_t transaction_size_max = std::size_t{32} << 20;
  // A longer run of mailbox ids is not examined.
  static constexpr std::uint64_t id_span_max = 10'000;

  result<void> begin() {
    if (txn_) return {};
    auto begun = write_transaction::begin(environment_);
    if (!begun) return begun.error();
    txn_.emplace(std::move(*begun));
    return {};
  }

  result<void> commit() {
    auto done = std::move(*txn_).commit();
    txn_.reset();
    size_ = 0;
    return done;
  }

  result<void> append(const std::string& table, const cursor::item& item) {
    if (auto r = begin(); !r) return r;
    if (table != table_name_) {
      const int opened = mdb_dbi_open(txn_->handle(), table.c_str(), MDB_CREATE, &table_);
      if (auto r = check_lmdb(opened, "making a table"); !r) return r;
      table_name_ = table;
    }
    if (auto r = txn_->put(table_, item.key, item.value); !r) return r;
    size_ += item.key.size() + item.value.size();
    return size_ < transaction_size_max ? result<void>{} : commit();
  }

  template <class Visit>
  result<void> each(table_id table, const Visit& visit) {
    auto c = cursor::open(txn_->handle(), table);
    if (!c) return c.error();
    auto item = c->first();
    for (; item && *item; item = c->next()) {
      if (auto r = visit(**item); !r) return r;
    }
    if (!item) return item.error();
    return {};
  }

  result<std::int64_t> count_missing_messages() {
    std::int64_t count = 0;
    const auto read = each(tables_.replica_notes, [&](const cursor::item& item) -> result<void> {
      const auto block = outline_block_in(item);
      for (const auto& one : block.outlines) {
        const auto found = find(txn_->handle(), tables_.messages, message_key{block.mailbox, one.at});
        if (!found) return found.error();
        if (!*found) ++count;
      }
      return {};
    });
    if (!read) return read.error();
    return count;
  }

  // Returns true if these ids may include a partition or coordinator that has no replicas.
  bool has_unreplicated_topic(std::uint64_t first, std::uint64_t last) {
    const auto queues = mailboxes_in(txn_->handle(), tables_.queues);
    return !queues || std::ranges::any_of(*queues, [&](mailbox_id id) {
      if (id.value < first || last < id.value) return false;
      const auto queue = stored_queue(txn_->handle(), tables_, id);
      return !queue || (*queue && is_topic_mailbox(**queue) && (*queue)->group == group_id{});
    });
  }

  // Adds the mailboxes that may have lost records by this damage, or fails unless all of them are replicated.
  result<void> add_mailboxes(const page_damage& one, std::set<mailbox_id>& into) {
    const auto id_in = [](const std::optional<std::string>& key, std::uint64_t otherwise) {
      return key && key->size() >= sizeof(std::uint64_t) ? id_key::read(as_key(*key)) : otherwise;
    };
    const auto first = id_in(one.first, 0), last = id_in(one.end, UINT64_MAX);
    const bool has_only_replicas =
        (one.table == "replica_notes" || one.table == "segments") && !has_unreplicated_topic(first, last);
    if (!has_only_replicas && (one.table != "messages" || last - first > id_span_max))
      return may_be_only_copy(one.table);
    std::uint64_t count = 0;
    const auto read = each(tables_.replicas, [&](const cursor::item& item) -> result<void> {
      if (const auto r = read_replica_record("replicas", item); !r) return r.error();
      if (const auto id = id_key::read(item.key); first <= id && id <= last) {
        into.insert({id});
        ++count;
      }
      return {};
    });
    if (!read || has_only_replicas || count == last - first + 1) return read;
    return may_be_only_copy(one.table);
  }

  MDB_env* environment_;
  std::optional<write_transaction> txn_;
  result<void> state_;
  std::string table_name_;
  table_id table_ = 0;
  std::size_t size_ = 0;
  store_tables tables_;
};

result<void> copy_readable_records(MDB_env* damaged, const std::filesystem::path& into,
                                   std::uint64_t file_size) {
  const auto environment = new_environment();
  if (!environment) return environment.error();
  mdb_env_set_mapsize(environment->get(), 3 * file_size + (std::uint64_t{64} << 20));
  const int opened = mdb_env_open(environment->get(), into.c_str(), MDB_NOLOCK, 0600);
  if (auto r = check_lmdb(opened, "creating a store in " + into.string()); !r) return r;
  rebuilt_file made{environment->get()};
  return made.finish(
      check_pages(damaged, UINT64_MAX,
                  [&](const std::string& table, const cursor::item& item) { made.add(table, item); }));
}

// A crash at any point leaves either the old or the new file as data.mdb.
result<void> rebuild_file(MDB_env* damaged, const std::filesystem::path& directory) {
  namespace fs = std::filesystem;
  const auto file = directory / "data.mdb", kept = directory / replaced_file,
             aside = directory / rebuild_folder;
  std::error_code failed;
  const bool is_kept = fs::exists(kept, failed);
  if (is_kept && !fs::equivalent(file, kept, failed))
    return refused("the replicas of an earlier repair are not rebuilt yet, and " + kept.string() +
                   " is kept");
  const auto file_size = fs::file_size(file, failed);
  if (!failed) fs::remove_all(aside, failed);
  if (!failed) fs::create_directory(aside, failed);
  if (failed) return refused("cannot create " + aside.string() + ": " + failed.message());
  write_in_place(aside);
  if (auto r = copy_readable_records(damaged, aside, file_size); !r) return r;
  if (!is_kept) fs::create_hard_link(file, kept, failed);
  // LMDB's table of readers counts the transactions of the old file.
  if (!failed) fs::remove(directory / "lock.mdb", failed);
  if (!failed) fs::rename(aside / "data.mdb", file, failed);
  if (failed) return refused("cannot replace " + file.string() + ": " + failed.message());
  return sync_directory(directory);
}

}  // namespace

result<checked_file> check_or_rebuild(const std::filesystem::path& directory, std::uint64_t size_max) {
  const auto environment = open_to_look(directory);
  if (!environment) return environment.error();
  const auto report = check_pages(environment->get(), size_max);
  if (report.damage.empty()) return checked_file{report.is_checked};
  auto why = report.damage.front().text;
  if (is_directory_of_member(directory)) {
    const auto rebuilt = rebuild_file(environment->get(), directory);
    std::error_code ignored;
    std::filesystem::remove_all(directory / rebuild_folder, ignored);
    if (rebuilt) return checked_file{true, why};
    why += ". The node cannot repair this: " + rebuilt.error().text;
  }
  return corrupted("the store in " + directory.string() + " is damaged and was left as it is: " + why + "; " +
                   damage_remedy(directory));
}

void remove_damaged_file(const std::filesystem::path& directory) {
  std::error_code ignored;
  std::filesystem::remove(directory / replaced_file, ignored);
}

}  // namespace posthorn
