#include "persist/lmdb/transaction.hpp"

#include "persist/lmdb/disk_write.hpp"
#include "persist/lmdb/page_layout.hpp"

#include <unistd.h>

#include <bit>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <string>
#include <thread>

namespace posthorn {

namespace {

using namespace std::chrono_literals;

constexpr auto reader_timeout = 60s;
constexpr auto pause_between_readers = 100us;

MDB_val as_val(std::span<const std::byte> bytes) noexcept {
  return {bytes.size(), const_cast<std::byte*>(bytes.data())};
}

std::span<const std::byte> as_bytes(const MDB_val& value) noexcept {
  return {static_cast<const std::byte*>(value.mv_data), value.mv_size};
}

}  // namespace

result<void> check_lmdb(int answer, std::string_view doing) {
  if (answer == MDB_SUCCESS) return {};
  const std::string text = std::string{doing} + ": " + mdb_strerror(answer);
  switch (answer) {
    case ENOSPC:
    case EDQUOT:
    case ENOMEM:
    case EMFILE:
    case ENFILE:
    case MDB_READERS_FULL:
    case MDB_MAP_FULL: return overloaded(text);
    case EACCES:
    case EPERM:
    case EROFS:
    case ENOENT:
    case MDB_BAD_VALSIZE: return refused(text);
    default: return corrupted(text);
  }
}

result<environment_ptr> new_environment() {
  MDB_env* made = nullptr;
  if (auto r = check_lmdb(mdb_env_create(&made), "creating an environment"); !r) return r.error();
  environment_ptr environment{made, mdb_env_close};
  mdb_env_set_maxdbs(made, 32);
  mdb_env_set_maxreaders(made, readers_max);
  // A damaged file breaks LMDB's own assertions. It would print where in its source; a damage_guard says what to do.
  mdb_env_set_assert(made, [](MDB_env*, const char*) { std::abort(); });
  return environment;
}

std::size_t checked_page_size(MDB_env* environment) noexcept {
  static const auto size_max = [] {
    int major = 0, minor = 0, patch = 0;
    mdb_version(&major, &minor, &patch);
    // The previews of LMDB 1.0 call themselves 0.9.70 and above.
    const bool is_known = major == 0 && minor == 9 && patch < 70 && sizeof(std::size_t) == 8 &&
                          std::endian::native == std::endian::little;
    // A larger page need not begin at a multiple of its size in memory.
    return is_known ? static_cast<std::size_t>(::sysconf(_SC_PAGESIZE)) : 0;
  }();
  MDB_stat stat{};
  mdb_env_stat(environment, &stat);
  return stat.ms_psize >= 512 && stat.ms_psize <= size_max && std::has_single_bit(stat.ms_psize)
             ? stat.ms_psize
             : 0;
}

result<read_transaction> read_transaction::begin(MDB_env* environment) {
  MDB_txn* txn = nullptr;
  int answer = mdb_txn_begin(environment, nullptr, MDB_RDONLY, &txn);
  if (answer == MDB_READERS_FULL) {
    // Reads are short, and those of processes that were killed are forgotten now.
    const auto give_up_at = std::chrono::steady_clock::now() + reader_timeout;
    (void)mdb_reader_check(environment, nullptr);
    while ((answer = mdb_txn_begin(environment, nullptr, MDB_RDONLY, &txn)) == MDB_READERS_FULL &&
           std::chrono::steady_clock::now() < give_up_at) {
      std::this_thread::sleep_for(pause_between_readers);
    }
  }
  if (auto r = check_lmdb(answer, "beginning to read"); !r) return r.error();
  return read_transaction{txn};
}

result<write_transaction> write_transaction::begin(MDB_env* environment) {
  MDB_txn* txn = nullptr;
  if (auto r = check_lmdb(mdb_txn_begin(environment, nullptr, 0, &txn), "beginning to write"); !r)
    return r.error();
  return write_transaction{txn};
}

result<void> write_transaction::commit() && {
  const char* path = nullptr;
  (void)mdb_env_get_path(mdb_txn_env(txn_), &path);
  const disk_write watched{path};
  return check_lmdb(mdb_txn_commit(std::exchange(txn_, nullptr)), "committing");
}

result<void> write_transaction::put(table_id table, std::span<const std::byte> key,
                                    std::span<const std::byte> value) {
  auto k = as_val(key);
  auto v = as_val(value);
  return check_lmdb(mdb_put(txn_, table, &k, &v, 0), "writing a record");
}

result<void> write_transaction::put_if_absent(table_id table, std::span<const std::byte> key,
                                              std::span<const std::byte> value) {
  auto k = as_val(key);
  auto v = as_val(value);
  const int answer = mdb_put(txn_, table, &k, &v, MDB_NOOVERWRITE);
  if (answer == MDB_KEYEXIST) return {};
  return check_lmdb(answer, "writing a record");
}

result<std::span<std::byte>> write_transaction::reserve(table_id table, std::span<const std::byte> key,
                                                        std::size_t size) {
  auto k = as_val(key);
  MDB_val v{size, nullptr};
  if (auto r = check_lmdb(mdb_put(txn_, table, &k, &v, MDB_RESERVE), "writing a record"); !r)
    return r.error();
  return std::span<std::byte>{static_cast<std::byte*>(v.mv_data), v.mv_size};
}

result<void> write_transaction::erase(table_id table, std::span<const std::byte> key) {
  auto k = as_val(key);
  const int answer = mdb_del(txn_, table, &k, nullptr);
  if (answer == MDB_NOTFOUND) return {};
  return check_lmdb(answer, "erasing a record");
}

result<std::optional<std::span<const std::byte>>> find(MDB_txn* txn, table_id table,
                                                       std::span<const std::byte> key) {
  auto k = as_val(key);
  MDB_val v{};
  const int answer = mdb_get(txn, table, &k, &v);
  if (answer == MDB_NOTFOUND) {
    auto c = cursor::open(txn, table);
    if (!c) return c.error();
    if (auto r = c->visit_pages_around(key); !r) return r.error();
    return std::optional<std::span<const std::byte>>{};
  }
  if (auto r = check_lmdb(answer, "reading a record"); !r) return r.error();
  return std::optional{as_bytes(v)};
}

bool lacks_key(MDB_txn* txn, table_id table, std::span<const std::byte> key) noexcept {
  auto k = as_val(key);
  MDB_val v{};
  return mdb_get(txn, table, &k, &v) == MDB_NOTFOUND;
}

result<cursor> cursor::open(MDB_txn* txn, table_id table) {
  MDB_cursor* c = nullptr;
  if (auto r = check_lmdb(mdb_cursor_open(txn, table, &c), "opening a table"); !r) return r.error();
  cursor made{c};
  // A cursor without a position erases nothing, and its error says whether the transaction is read-only. The pages of a write
  // transaction may be copies on the heap. Table 0 is the list of free pages.
  if (table != 0 && mdb_cursor_del(c, 0) == EACCES) made.page_size_ = checked_page_size(mdb_txn_env(txn));
  return made;
}

result<void> cursor::check_page_of(const MDB_val& key) {
  const auto* const inside = static_cast<const std::byte*>(key.mv_data);
  const auto* const begin = inside - reinterpret_cast<std::uintptr_t>(inside) % page_size_;
  if (begin == checked_page_) return {};
  const page_layout page{{begin, page_size_}};
  if (const auto* const fault = page.fault()) {
    return error{errc::corrupted,
                 std::string{page_damage_words} + ": page " + std::to_string(page.number()) + ": " + fault,
                 error_detail::damaged_page};
  }
  checked_page_ = begin;
  return {};
}

// A key that LMDB did not find may be hidden in the page of the next key, or at the end of the page before it.
result<void> cursor::check_pages_around(std::span<const std::byte> absent) {
  auto other = sibling();
  if (!other) return other.error();
  other->checked_page_ = checked_page_;
  return other->visit_pages_around(absent);
}

result<void> cursor::visit_pages_around(std::span<const std::byte> absent) {
  if (page_size_ == 0) return {};
  auto k = as_val(absent);
  MDB_val v{};
  const bool has_next = mdb_cursor_get(cursor_, &k, &v, MDB_SET_RANGE) == MDB_SUCCESS;
  if (auto r = has_next ? check_page_of(k) : result<void>{}; !r) return r;
  if (mdb_cursor_get(cursor_, &k, &v, has_next ? MDB_PREV : MDB_LAST) != MDB_SUCCESS) return {};
  return check_page_of(k);
}

result<std::optional<cursor::item>> cursor::move(std::span<const std::byte> key, MDB_cursor_op how) {
  auto k = as_val(key);
  MDB_val v{};
  const int answer = mdb_cursor_get(cursor_, &k, &v, how);
  const bool is_found = answer != MDB_NOTFOUND;
  if (auto r = is_found ? check_lmdb(answer, "reading a table") : result<void>{}; !r) return r.error();
  if (page_size_ != 0) {
    if (auto r = is_found ? check_page_of(k) : result<void>{}; !r) return r.error();
    const bool has_missed = !key.empty() && (!is_found || is_key_before(key, as_bytes(k)));
    if (auto r = has_missed ? check_pages_around(key) : result<void>{}; !r) return r.error();
  }
  if (!is_found) return std::optional<item>{};
  return std::optional<item>{item{as_bytes(k), as_bytes(v)}};
}

result<std::span<std::byte>> cursor::reserve(std::span<const std::byte> key, std::size_t size) {
  auto k = as_val(key);
  MDB_val v{size, nullptr};
  if (auto r = check_lmdb(mdb_cursor_put(cursor_, &k, &v, MDB_RESERVE), "writing a record"); !r)
    return r.error();
  return std::span<std::byte>{static_cast<std::byte*>(v.mv_data), v.mv_size};
}

result<void> cursor::erase() { return check_lmdb(mdb_cursor_del(cursor_, 0), "erasing a record"); }

}  // namespace posthorn
