#include "persist/lmdb/spill_map.hpp"

#include "persist/lmdb/descriptor.hpp"
#include "persist/lmdb/transaction.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <stdexcept>
#include <utility>

namespace posthorn {

namespace {

constexpr std::string_view spilling = "using the temporary file of sleeping actors";
// This is address space, and holds about 300 million actors.
constexpr std::size_t spill_size_max = std::size_t{64} << 30U;

MDB_val spill_value(std::string_view text) noexcept { return {text.size(), const_cast<char*>(text.data())}; }
std::string_view spill_text(const MDB_val& value) noexcept {
  return {static_cast<const char*>(value.mv_data), value.mv_size};
}

// Returns false if there is no such record.
bool is_found(int answer) {
  if (answer == MDB_NOTFOUND) return false;
  if (const auto checked = check_lmdb(answer, spilling); !checked)
    throw std::runtime_error{checked.error().text};
  return true;
}

}  // namespace

// LMDB takes no locks here. A write reuses no page of the last commit, which is the only one that `snapshot` reads.
struct spill_map::file {
  std::unique_ptr<MDB_env, decltype(&mdb_env_close)> environment{nullptr, mdb_env_close};
  std::unique_ptr<MDB_txn, decltype(&mdb_txn_abort)> snapshot{nullptr, mdb_txn_abort};
  MDB_dbi table = 0;

  int open(const std::filesystem::path& directory) {
    auto path = (directory / "sleeping-XXXXXX").string();
    if (const descriptor made{::mkostemp(path.data(), O_CLOEXEC)}; made.get() < 0) return errno;
    MDB_env* made = nullptr;
    int answer = mdb_env_create(&made);
    environment.reset(made);
    if (answer == 0) answer = mdb_env_set_mapsize(made, spill_size_max);
    if (answer == 0)
      answer = mdb_env_open(made, path.c_str(), MDB_NOSUBDIR | MDB_NOLOCK | MDB_NOSYNC | MDB_NOTLS, 0600);
    ::unlink(path.c_str());
    // A worker process would otherwise keep the file's space.
    if (int number = -1; answer == 0 && mdb_env_get_fd(made, &number) == 0)
      ::fcntl(number, F_SETFD, FD_CLOEXEC);
    return answer;
  }

  int write(const layer& changes) {
    MDB_txn* begun = nullptr;
    if (const int answer = mdb_txn_begin(environment.get(), nullptr, 0, &begun); answer != 0) return answer;
    std::unique_ptr<MDB_txn, decltype(&mdb_txn_abort)> txn{begun, mdb_txn_abort};
    MDB_dbi main = 0;
    if (const int answer = mdb_dbi_open(begun, nullptr, 0, &main); answer != 0) return answer;
    for (const auto& [name, one] : changes) {
      auto key = spill_value(name);
      auto value = spill_value(one.value ? std::string_view{*one.value} : "");
      const int answer =
          one.value ? mdb_put(begun, main, &key, &value, 0) : mdb_del(begun, main, &key, nullptr);
      if (answer != 0) return answer;
    }
    return mdb_txn_commit(txn.release());
  }

  void renew_snapshot() {
    snapshot.reset();
    MDB_txn* begun = nullptr;
    is_found(mdb_txn_begin(environment.get(), nullptr, MDB_RDONLY, &begun));
    snapshot.reset(begun);
    is_found(mdb_dbi_open(begun, nullptr, 0, &table));
  }
};

spill_map::spill_map(std::filesystem::path directory, std::size_t buffered_max)
    : directory_{std::move(directory)}, buffered_max_{buffered_max} {}
spill_map::~spill_map() = default;

void spill_map::insert(std::string key, std::string value) {
  auto& entry = changes_[std::move(key)];
  expects(!entry.value, "a key is inserted only while it is absent");
  entry.value = std::move(value);
}

void spill_map::erase(std::string key) {
  const auto [at, is_new] = changes_.try_emplace(std::move(key), change{std::nullopt, true});
  expects(is_new || at->second.value, "only a key that is present is erased");
  at->second.value.reset();
  if (!at->second.replaces) changes_.erase(at);
}

bool spill_map::clear() {
  if (is_flushing_) return false;
  changes_.clear();
  flushed_.clear();
  file_.reset();
  return true;
}

std::optional<std::string> spill_map::find(std::string_view key) const {
  for (const auto* const changes : {&changes_, &flushed_}) {
    if (const auto found = changes->find(key); found != changes->end()) return found->second.value;
  }
  MDB_val wanted = spill_value(key), value{};
  if (!file_ || !is_found(mdb_get(file_->snapshot.get(), file_->table, &wanted, &value))) return std::nullopt;
  return std::string{spill_text(value)};
}

void spill_map::each(std::string_view prefix, std::string_view from, const visitor& visit) const {
  from = std::max(prefix, from);
  std::unique_ptr<MDB_cursor, decltype(&mdb_cursor_close)> stored{nullptr, mdb_cursor_close};
  MDB_val key = spill_value(from), value{};
  if (MDB_cursor* opened = nullptr;
      file_ && is_found(mdb_cursor_open(file_->snapshot.get(), file_->table, &opened)))
    stored.reset(opened);
  bool has_stored = stored && is_found(mdb_cursor_get(stored.get(), &key, &value,
                                                      from.empty() ? MDB_FIRST : MDB_SET_RANGE));
  for (auto newer = changes_.lower_bound(from), older = flushed_.lower_bound(from);;) {
    // Of equal keys, the newest layer counts.
    std::optional<std::string_view> next, content;
    const auto consider = [&](std::string_view name, std::optional<std::string_view> text) {
      if (next && *next <= name) return;
      next = name;
      content = text;
    };
    if (newer != changes_.end()) consider(newer->first, newer->second.value);
    if (older != flushed_.end()) consider(older->first, older->second.value);
    if (has_stored) consider(spill_text(key), spill_text(value));
    if (!next || !next->starts_with(prefix) || (content && !visit(*next, *content))) return;
    if (newer != changes_.end() && newer->first == *next) ++newer;
    if (older != flushed_.end() && older->first == *next) ++older;
    if (has_stored && spill_text(key) == *next)
      has_stored = is_found(mdb_cursor_get(stored.get(), &key, &value, MDB_NEXT));
  }
}

bool spill_map::wants_flush() const noexcept {
  return !directory_.empty() && !is_flushing_ && buffered_count() >= buffered_max_;
}

// After a failed flush, the same changes are written again.
void spill_map::begin_flush() {
  expects(!is_flushing_ && !directory_.empty(), "one flush at a time writes to the directory");
  is_flushing_ = true;
  if (flushed_.empty()) flushed_.swap(changes_);
}

result<void> spill_map::write_flush() {
  if (file_) return check_lmdb(file_->write(flushed_), spilling);
  new_file_ = std::make_unique<file>();
  const int answer = new_file_->open(directory_);
  return check_lmdb(answer != 0 ? answer : new_file_->write(flushed_), spilling);
}

void spill_map::end_flush(bool is_written) {
  is_flushing_ = false;
  auto made = std::move(new_file_);
  if (!is_written) return;
  if (made) file_ = std::move(made);
  file_->renew_snapshot();
  flushed_.clear();
}

}  // namespace posthorn
