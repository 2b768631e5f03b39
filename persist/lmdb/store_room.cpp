#include "persist/lmdb/store_room.hpp"

#include "persist/lmdb/transaction.hpp"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstddef>
#include <cstring>
#include <span>
#include <string_view>
#include <vector>

namespace posthorn {

namespace {

constexpr std::uint64_t mebibyte = std::uint64_t{1} << 20;
constexpr std::uint64_t reserve_max = 8 * mebibyte;
// Blocks are taken so far ahead of the need, so that few commits have to ask for some.
constexpr std::uint64_t allocated_ahead_max = 16 * mebibyte;
// One request to the file system; what a failed one has taken is not known.
constexpr std::uint64_t blocks_at_once = mebibyte;
// With less than this, a write may have found no room.
constexpr std::uint64_t nearly_full = 64 * mebibyte;
// The number of btrfs is not in linux/magic.h.
constexpr std::uint64_t zfs_magic = 0x2fc12fc1, bcachefs_magic = 0xca451a4e;

bool writes_in_place(int file) noexcept {
  struct statfs about {};
  if (::fstatfs(file, &about) != 0) return true;
  const auto kind = static_cast<std::uint64_t>(about.f_type) & 0xffffffffU;
  if (kind == zfs_magic || kind == bcachefs_magic) return false;
  if (kind != BTRFS_SUPER_MAGIC) return true;
  int flags = 0;
  return ::ioctl(file, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_NOCOW_FL) != 0;
}

// LMDB tells of its readers in lines for people: process, thread, and the transaction that it reads, or a dash.
int note_reader(const char* line, void* oldest) {
  const std::string_view text{line};
  const auto last = text.substr(text.find_last_of(' ') + 1);
  std::uint64_t transaction = 0;
  if (std::from_chars(last.data(), last.data() + last.size(), transaction).ec == std::errc{}) {
    auto& least = *static_cast<std::uint64_t*>(oldest);
    least = std::min(least, transaction);
  }
  return 0;
}

// Octets of free pages inside the file that the next transaction may use, or the one after it: what a transaction frees, its
// successor leaves alone.
enum class user : std::uint8_t { next, after_next };
std::uint64_t free_pages(MDB_env* environment, std::uint64_t page_size, user who) {
  MDB_envinfo info{};
  mdb_env_info(environment, &info);
  // They wait until nobody reads what was before it, too.
  std::uint64_t oldest = info.me_last_txnid + (who == user::after_next ? 1U : 0U);
  mdb_reader_list(environment, note_reader, &oldest);
  const auto txn = read_transaction::begin(environment);
  if (!txn) return 0;
  constexpr table_id list = 0;  // LMDB's own: transaction -> count and page numbers
  auto c = cursor::open(txn->handle(), list);
  if (!c) return 0;
  std::uint64_t pages = 0;
  for (auto item = c->first(); item && *item; item = c->next()) {
    std::uint64_t transaction = 0, count = 0;
    if ((*item)->key.size() < sizeof transaction || (*item)->value.size() < sizeof count) break;
    std::memcpy(&transaction, (*item)->key.data(), sizeof transaction);
    if (transaction >= oldest) break;
    std::memcpy(&count, (*item)->value.data(), sizeof count);
    pages += count;
  }
  return pages * page_size;
}

// A transaction that changes nothing but LMDB's count of them.
bool count_one_more(MDB_env* environment) {
  auto txn = write_transaction::begin(environment);
  if (!txn) return false;
  MDB_dbi meta = 0;
  if (mdb_dbi_open(txn->handle(), "meta", 0, &meta) != MDB_SUCCESS) return false;
  constexpr std::string_view name = "version";
  const auto key = std::as_bytes(std::span{name});
  const auto version = find(txn->handle(), meta, key);
  if (!version || !*version) return false;
  const std::vector<std::byte> same{(*version)->begin(), (*version)->end()};
  return txn->put(meta, key, same) && std::move(*txn).commit();
}

}  // namespace

void store_room::open(MDB_env* environment, const std::filesystem::path& directory) {
  environment_ = environment;
  directory_ = directory;
  MDB_stat stat{};
  mdb_env_stat(environment, &stat);
  page_size_ = stat.ms_psize;
  MDB_envinfo info{};
  mdb_env_info(environment, &info);
  struct statvfs disk {};
  std::uint64_t disk_size = UINT64_MAX;
  if (::statvfs(directory.c_str(), &disk) == 0) disk_size = std::uint64_t{disk.f_blocks} * disk.f_frsize;
  reserve_ =
      std::min({reserve_max, disk_size / 20, std::uint64_t{info.me_mapsize} / 20}) / page_size_ * page_size_;
  int file = -1;
  mdb_env_get_fd(environment, &file);
  in_place_ = writes_in_place(file);
  // The blocks of an earlier run are still there, also on a disk that is full now.
  take_blocks(end() + reserve_);
}

std::uint64_t store_room::end() const noexcept {
  MDB_envinfo info{};
  mdb_env_info(environment_, &info);
  return (std::uint64_t{info.me_last_pgno} + 1) * page_size_;
}

std::uint64_t store_room::size_of_copies(std::uint64_t page_count) const noexcept {
  return std::min(page_count * page_size_, end());
}

std::uint64_t store_room::map_left() const noexcept {
  MDB_envinfo info{};
  mdb_env_info(environment_, &info);
  const auto used = (std::uint64_t{info.me_last_pgno} + 1) * page_size_;
  return info.me_mapsize - std::min<std::uint64_t>(info.me_mapsize, used);
}

std::uint64_t store_room::disk_free() const noexcept {
  struct statvfs disk {};
  if (::statvfs(directory_.c_str(), &disk) != 0) return 0;
  return std::uint64_t{disk.f_bavail} * disk.f_frsize;
}

std::uint64_t store_room::ahead() const noexcept {
  const auto up_to = blocks_up_to_.load(std::memory_order_relaxed);
  return up_to - std::min(up_to, end());
}

std::uint64_t store_room::ahead_in_map() const noexcept {
  return std::min(gives_blocks_ ? ahead() : disk_free(), map_left());
}

void store_room::take_blocks(std::uint64_t up_to) {
  int file = -1;
  if (!gives_blocks_ || mdb_env_get_fd(environment_, &file) != 0) return;
  auto at = std::max(blocks_up_to_.load(std::memory_order_relaxed), end());
  while (at < up_to) {
    const auto size = std::min(blocks_at_once, up_to - at);
    if (::fallocate(file, FALLOC_FL_KEEP_SIZE, static_cast<off_t>(at), static_cast<off_t>(size)) != 0) {
      if (errno == EINTR) continue;
      gives_blocks_ = errno == ENOSPC || errno == EDQUOT;
      break;
    }
    at += size;
  }
  blocks_up_to_.store(at, std::memory_order_relaxed);
}

bool store_room::make(std::uint64_t growth) {
  const auto wanted = growth + reserve_;
  auto outside = ahead_in_map();
  const auto fits = [&] {
    if (outside >= wanted) return true;
    if (outside + counted_inside_ < wanted) return false;
    counted_inside_ -= std::min(counted_inside_, growth);
    return true;
  };
  if (fits()) return true;
  // A file system that is asked for more than it has tries hard first, and that takes its time.
  if (const auto free = disk_free(); gives_blocks_ && free >= blocks_at_once) {
    const auto from = std::max(blocks_up_to_.load(std::memory_order_relaxed), end());
    take_blocks(std::min(end() + wanted + std::min(allocated_ahead_max, free / 16), from + free));
    outside = ahead_in_map();
    if (outside >= wanted) return true;
  }
  counted_inside_ = overwritable();
  if (fits()) return true;
  // The last transaction may have freed all that is missing. When everybody waits for room, nobody writes the next one.
  if (outside + free_pages(environment_, page_size_, user::after_next) < wanted) return false;
  if (!count_one_more(environment_)) return false;
  outside = ahead_in_map();
  counted_inside_ = overwritable();
  return fits();
}

std::uint64_t store_room::left_for_others() {
  const auto all = ahead_in_map() + overwritable();
  return all - std::min(all, reserve_ / 2);
}

bool store_room::is_full() {
  if (disk_free() < nearly_full) return true;
  // A quota is not in the free space.
  const auto wanted = std::max(blocks_up_to_.load(std::memory_order_relaxed), end()) + blocks_at_once;
  take_blocks(wanted);
  return gives_blocks_ && blocks_up_to_.load(std::memory_order_relaxed) < wanted;
}

// Where a page that is written again takes a new block, free pages are as good as the room for one transaction.
std::uint64_t store_room::overwritable() const {
  return in_place_ || disk_free() >= reserve_ ? free_pages(environment_, page_size_, user::next) : 0;
}

std::uint64_t store_room::free_inside() const {
  return free_pages(environment_, page_size_, user::after_next);
}

void write_in_place(const std::filesystem::path& path) noexcept {
  const int opened = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (opened < 0) return;
  struct statfs about {};
  int flags = 0;
  if (::fstatfs(opened, &about) == 0 &&
      (static_cast<std::uint64_t>(about.f_type) & 0xffffffffU) == BTRFS_SUPER_MAGIC &&
      ::ioctl(opened, FS_IOC_GETFLAGS, &flags) == 0) {
    flags |= FS_NOCOW_FL;
    (void)::ioctl(opened, FS_IOC_SETFLAGS, &flags);
  }
  ::close(opened);
}

}  // namespace posthorn
