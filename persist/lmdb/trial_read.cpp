#include "persist/lmdb/trial_read.hpp"

#include "persist/lmdb/environment.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/transaction.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstring>

namespace posthorn {

namespace {

// Whether LMDB lists every page from `first` to `last` as free. Nobody reads those.
bool all_free(const read_transaction& txn, std::uint64_t first, std::uint64_t last) {
  constexpr table_id free_pages = 0;  // transaction -> count and page numbers, of eight octets each
  auto c = cursor::open(txn.handle(), free_pages);
  if (!c) return false;
  std::uint64_t found = 0;
  auto item = c->first();
  for (; item && *item; item = c->next()) {
    const auto value = (*item)->value;
    for (std::size_t at = sizeof(std::uint64_t); at + sizeof(std::uint64_t) <= value.size();
         at += sizeof(std::uint64_t)) {
      std::uint64_t page = 0;
      std::memcpy(&page, value.data() + at, sizeof page);
      if (first <= page && page <= last) ++found;
    }
  }
  return item && found == last - first + 1;
}

// Walks over every table and touches every page of every value.
bool read_everything(const read_transaction& txn) {
  for (const auto* name : table_names) {
    MDB_dbi table = 0;
    const int opened = mdb_dbi_open(txn.handle(), name, 0, &table);
    if (opened == MDB_NOTFOUND) continue;
    if (opened != MDB_SUCCESS) return false;
    auto c = cursor::open(txn.handle(), table);
    if (!c) return false;
    auto item = c->first();
    constexpr std::size_t page_size = 4096;
    [[maybe_unused]] volatile std::byte touched{};
    for (; item && *item; item = c->next()) {
      const auto value = (*item)->value;
      for (std::size_t at = 0; at < value.size(); at += page_size) touched = value[at];
      if (!value.empty()) touched = value.back();
    }
    if (!item) return false;
  }
  return true;
}

// Runs in a process of its own, which may end with a signal.
bool is_readable(const std::filesystem::path& directory, std::uint64_t first_missing, std::uint64_t last) {
  const auto environment = open_to_look(directory);
  if (!environment) return false;
  const auto txn = read_transaction::begin(environment->get());
  return txn && (all_free(*txn, first_missing, last) || read_everything(*txn));
}

}  // namespace

bool readable_to_its_end(MDB_env* environment, const std::filesystem::path& directory) {
  std::error_code failed;
  const auto file_size = std::filesystem::file_size(directory / "data.mdb", failed);
  MDB_envinfo info{};
  MDB_stat stat{};
  mdb_env_info(environment, &info);
  mdb_env_stat(environment, &stat);
  if (failed) return false;
  const auto page_count = file_size / stat.ms_psize;
  if (info.me_last_pgno < page_count) return true;

  const auto child = ::fork();
  if (child < 0) return false;
  if (child == 0) {
    for (const int signal : {SIGBUS, SIGSEGV, SIGABRT}) std::signal(signal, SIG_DFL);
    ::_exit(is_readable(directory, page_count, info.me_last_pgno) ? 0 : 1);
  }
  int status = 0;
  while (::waitpid(child, &status, 0) < 0) {
    if (errno != EINTR) return false;
  }
  return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

}  // namespace posthorn
