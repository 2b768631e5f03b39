#include "persist/store.hpp"

#include "persist/lmdb/damage_remedy.hpp"
#include "persist/lmdb/environment.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/lmdb/lock_file.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/store/commit_writer.hpp"
#include "persist/store/store_file.hpp"
#include "persist/store/store_rebuild.hpp"
#include "persist/tables/actor_encryption.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/stored_keys.hpp"

#include <sys/statvfs.h>

#include <string>
#include <system_error>

namespace posthorn {

namespace {

// Address space for a store without a bound, so that it can use what its file system grows by while the node runs.
constexpr std::uint64_t open_end = std::uint64_t{1} << 40;
// How many records one transaction of `erase_unfinished` erases. A node may start with millions.
constexpr std::size_t unfinished_at_once_max = 50'000;

std::uint64_t disk_size_of(const std::filesystem::path& directory) {
  struct statvfs disk {};
  return ::statvfs(directory.c_str(), &disk) == 0 ? std::uint64_t{disk.f_blocks} * disk.f_frsize : 0;
}

// The map is address space, and takes nothing of the disk. Where the process may not have so much of it, less does, down to
// what the disk has now.
map_range map_of(const store_settings& settings) {
  constexpr std::uint64_t page = 4096;
  if (settings.map_size != 0) return {settings.map_size / page * page, settings.map_size / page * page};
  const auto least = std::max(std::uint64_t{1} << 30, disk_size_of(settings.directory)) / page * page;
  return {least, std::max(open_end, 4 * least)};
}

error with_remedy(error failure, const std::filesystem::path& directory) {
  if (failure.code == errc::corrupted) failure.text += "; " + damage_remedy(directory);
  return failure;
}

}  // namespace

result<std::unique_ptr<store>> store::open(const store_settings& settings) {
  const auto& directory = settings.directory;
  std::error_code failed;
  make_private_directory(directory, failed);
  if (failed || !std::filesystem::is_directory(directory)) {
    return refused("cannot use " + directory.string() + " as data directory: " +
                   (failed ? failed.message() : std::string{"it is not a directory"}) +
                   "; choose another data directory");
  }
  auto lock = directory_lock::take(directory);
  if (!lock) return lock.error();
  const auto ready = std::filesystem::exists(directory / "data.mdb", failed)
                         ? check_store_file(directory, settings.may_migrate)
                         : make_store_file(directory);
  if (!ready) return with_remedy(ready.error(), directory);
  const auto checked =
      check_or_rebuild(directory, is_check_requested(directory) ? UINT64_MAX : settings.read_at_start_max);
  if (!checked) return checked.error();
  if (settings.keys) {
    if (auto r = load_stored_keys(directory, *settings.keys); !r) return with_remedy(r.error(), directory);
  }

  std::unique_ptr<store> made{new store{std::move(*lock), settings}};
  wait_for_room_in_lock_file();
  const unsigned flags = MDB_NOTLS | MDB_NORDAHEAD | (settings.sync ? 0U : unsigned{MDB_NOSYNC});
  auto environment = open_environment(directory, flags, map_of(settings));
  if (!environment) return environment.error();
  made->environment_ = std::move(*environment);
  made->room_.open(made->environment_.get(), directory);
  // Without a new table or version, this leaves the file as it is.
  const auto opened = made->write([&](write_transaction& txn) -> result<void> {
    if (auto r = made->tables_.open(txn); !r) return r;
    return made->erasures_.open(txn);
  });
  if (!opened) return with_remedy(opened.error(), directory);
  made->replicas_ = std::make_shared<posthorn::replicas>(*made);
  auto& writer = made->replicas_->writer();
  if (auto r = writer.open(); !r) return with_remedy(r.error(), directory);
  if (auto r = made->open_log(); !r) return r.error();
  writer.scrub().rebuilt_because = checked->rebuilt_because;
  if (checked->is_checked && is_directory_of_member(directory)) writer.scrub().check_groups();
  end_requested_check(directory);
  return made;
}

store::store(directory_lock lock, const store_settings& settings)
    : lock_{std::move(lock)},
      settings_{settings},
      segments_{
          std::make_unique<segment_writer>(settings.directory, settings.sync, tables_, settings_.at_point)},
      recent_topics_{std::make_unique<unwritten_group>()} {}

store::~store() { files().unlink_dropped(); }

result<void> store::end_write(write_transaction txn, result<void> written) {
  if (written) written = segments_->before_commit();
  if (written) written = std::move(txn).commit();
  if (written) {
    erasures_.on_committed();
  } else {
    erasures_.on_rolled_back();
  }
  segments_->after_transaction(written.has_value());
  return with_full_disk_named(std::move(written));
}

namespace {

// An entry of the log is confirmed before the tables see it, so a later check would only fail at the next start.
void expect_valid_writes(std::span<const mailbox_write> writes) {
  for (const auto& write : writes) {
    if (write.batch == nullptr) continue;
    expects(write.batch->appends.empty() || write.mailbox != mailbox_id{},
            "a batch with messages has a mailbox");
    for (const auto& one : write.batch->appends)
      expects(one.at != sequence{} && one.message != nullptr, "a message has a sequence and content");
    for (const auto& range : write.batch->erasures)
      expects(range.first <= range.last, "an erased range does not run backwards");
  }
}

}  // namespace

result<void> store::commit(const commit_request& request) {
  expect_valid_writes(request.mailboxes);
  if (write_into_log(request)) return {};
  return commit_within({}, request);
}

result<void> store::commit_within(const commit_limits& limits, const commit_request& request) {
  for (const auto& m : request.mailboxes) {
    if (m.with == nullptr) continue;
    if (auto r = check(*m.with); !r) return r;
  }
  const auto events = with_encrypted_reasons(keys(), request.events);
  auto stored = request;
  stored.events = events;
  // The request is newer than the log, whose entries are therefore written first.
  const bool takes_log = !log_.empty();
  auto written = write([&](write_transaction& txn) -> result<void> {
    const auto size_before = limits.growth_max ? size_of_tables(txn.handle()) : 0;
    commit_writer writer{txn, tables_, erasures_, *segments_, limits.erased_max, settings_.at_point};
    if (takes_log) {
      if (auto r = write_recent(writer, txn); !r) return r;
    }
    if (auto r = writer.write(stored); !r) return r;
    if (limits.growth_max && size_of_tables(txn.handle()) > size_before + *limits.growth_max) {
      return overloaded("the disk is nearly full, and this change would use more space than it frees");
    }
    return {};
  });
  if (written && takes_log) on_log_taken_over();
  return written;
}

// A write that a nearly full disk takes only in part comes out of LMDB as an I/O error. It is one only if there was room.
result<void> store::with_full_disk_named(result<void> written) {
  if (!written && written.error().code == errc::corrupted && room_.is_full()) {
    return overloaded(written.error().text + " (the disk is full)");
  }
  return written;
}

result<void> store::erase_pending(std::size_t count_max) {
  if (erasures_.empty()) return {};
  return write([&](write_transaction& txn) { return erasures_.erase_slice(txn, tables_, count_max); });
}

result<void> store::erase_unfinished(std::span<const std::pair<mailbox_id, sequence>> messages) {
  return erase_unfinished(messages, {});
}

result<void> store::erase_unfinished(std::span<const std::pair<mailbox_id, sequence>> messages,
                                     const std::function<void()>& on_slice) {
  auto count_max = unfinished_at_once_max;
  while (!messages.empty()) {
    auto left = messages;
    const auto erased = write([&](write_transaction& txn) -> result<void> {
      auto c = cursor::open(txn.handle(), tables_.messages);
      if (!c) return c.error();
      for (auto count = count_max; !left.empty() && count > 0;) {
        const auto [mailbox, at] = left.front();
        const auto gone = erase_messages(*c, mailbox, {at, at}, count);
        if (!gone) return gone.error();
        count -= gone->count;
        if (!gone->rest) left = left.subspan(1);
      }
      return {};
    });
    if (erased) {
      messages = left;
      if (on_slice) on_slice();
      continue;
    }
    // The more it erases, the more room it takes first.
    if (erased.error().code != errc::overloaded || count_max == 1) return erased;
    count_max = std::max<std::size_t>(1, count_max / 8);
  }
  return {};
}

void store::forget_dead_readers() const noexcept {
  int dead = 0;
  (void)mdb_reader_check(environment_.get(), &dead);
}

store_space store::space(bool with_reusable) const {
  store_space out;
  struct statvfs disk {};
  if (::statvfs(settings_.directory.c_str(), &disk) == 0) {
    out.disk_free = std::uint64_t{disk.f_bavail} * disk.f_frsize;
    out.disk_size = std::uint64_t{disk.f_blocks} * disk.f_frsize;
  }
  MDB_envinfo info{};
  MDB_stat stat{};
  mdb_env_info(environment_.get(), &info);
  mdb_env_stat(environment_.get(), &stat);
  out.file_size = (info.me_last_pgno + 1) * stat.ms_psize;
  out.map_size = info.me_mapsize;
  // Without a bound, the map is larger than the disk.
  if (settings_.map_size == 0) out.map_size = std::min(out.map_size, std::max(out.disk_size, out.file_size));
  out.ahead = room_.ahead();
  out.reserve = room_.reserve();
  if (with_reusable) out.reusable = room_.free_inside();
  return out;
}

result<std::vector<seen_messages::change>> store::read_seen(mailbox_id exchange) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.seen.read(txn->handle(), exchange);
}

}  // namespace posthorn
