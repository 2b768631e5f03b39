#include "persist/store/store_file.hpp"

#include "persist/lmdb/environment.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/store_room.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/lmdb/trial_read.hpp"
#include "persist/tables/store_tables.hpp"

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace posthorn {

namespace {

std::string sentence_on(const std::filesystem::path& directory, std::string_view what) {
  return "the store in " + directory.string() + " " + std::string{what};
}

}  // namespace

result<void> check_store_file(const std::filesystem::path& directory,
                              const std::function<result<void>()>& may_migrate) {
  const auto environment = open_to_look(directory);
  if (!environment) return environment.error();
  auto* env = environment->get();
  if (!readable_to_its_end(env, directory)) {
    return corrupted(sentence_on(directory, "is damaged: its file is shorter than its content"));
  }
  auto txn = read_transaction::begin(env);
  if (!txn) return txn.error();
  MDB_dbi meta = 0;
  const int found = mdb_dbi_open(txn->handle(), "meta", 0, &meta);
  if (found == MDB_NOTFOUND) return {};
  if (auto r = check_lmdb(found, "reading the version"); !r) return r;
  MDB_val key{7, const_cast<char*>("version")}, value{};
  const int got = mdb_get(txn->handle(), meta, &key, &value);
  if (got == MDB_NOTFOUND) return {};
  if (auto r = check_lmdb(got, "reading the version"); !r) return r;
  std::uint32_t stored = 0;
  if (value.mv_size != sizeof stored)
    return corrupted(sentence_on(directory, "is damaged: it has no valid version"));
  std::memcpy(&stored, value.mv_data, sizeof stored);
  if (stored > store_version) {
    return refused(sentence_on(directory, "has version " + std::to_string(stored) +
                                              ", newer than this program, which knows versions up to " +
                                              std::to_string(store_version) +
                                              "; start a newer Posthorn, or another data directory"));
  }
  return stored < store_version && may_migrate ? may_migrate() : result<void>{};
}

// A store that was cut off while LMDB made its first pages looks like a damaged one. So a new one is made aside, and
// gets its name when it is whole and on disk.
result<void> make_store_file(const std::filesystem::path& directory) {
  const auto aside = directory / "new";
  std::error_code failed;
  std::filesystem::remove_all(aside, failed);
  if (!failed) std::filesystem::create_directory(aside, failed);
  if (failed) {
    auto text = "cannot create a store in " + directory.string() + ": " + failed.message();
    return failed == std::errc::no_space_on_device ? overloaded(std::move(text)) : refused(std::move(text));
  }
  write_in_place(aside);
  {
    auto environment = new_environment();
    if (!environment) return environment.error();
    // Nobody else knows of it.
    const int opened = mdb_env_open(environment->get(), aside.c_str(), MDB_NOLOCK, 0600);
    if (auto r = check_lmdb(opened, "creating a store in " + directory.string()); !r) return r;
    auto txn = write_transaction::begin(environment->get());
    if (!txn) return txn.error();
    MDB_dbi meta = 0;
    if (auto r = check_lmdb(mdb_dbi_open(txn->handle(), "meta", MDB_CREATE, &meta), "making a table"); !r)
      return r;
    if (auto r = put_store_version(*txn, meta); !r) return r;
    if (auto r = std::move(*txn).commit(); !r) return r;
  }
  if (auto r = sync_directory(aside); !r) return r;
  std::filesystem::rename(aside / "data.mdb", directory / "data.mdb", failed);
  if (failed) return refused("cannot create a store in " + directory.string() + ": " + failed.message());
  std::filesystem::remove_all(aside, failed);
  if (auto r = sync_directory(directory); !r) return r;
  return sync_way_to(directory);
}

}  // namespace posthorn
