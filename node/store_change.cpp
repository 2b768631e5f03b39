#include "node/store_change.hpp"

#include "access/access_record.hpp"
#include "base/saved_text.hpp"
#include "node/private_file.hpp"
#include "persist/lmdb/directory_lock.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/segments/segment_files.hpp"
#include "persist/store.hpp"
#include "persist/store/commit_log.hpp"

#include <algorithm>
#include <charconv>
#include <sstream>

namespace posthorn {
namespace {

namespace fs = std::filesystem;

constexpr const char *next_store = "next-store", *former_within = "former";
constexpr std::string_view former_prefix = "former-store-";
// All else in a data directory stays where it is: an operator may keep the secret or the settings there.
constexpr const char* parts_of_store[] = {"data.mdb",       "lock.mdb",    commit_log::file_name,
                                          "cluster",        "first-start", cluster_choice::file_name,
                                          partitions_folder};

error cannot_change(const fs::path& what, const std::error_code& why) {
  auto text = "the node cannot change its store: " + what.string() + ": " + why.message();
  return why == std::errc::no_space_on_device ? overloaded(std::move(text)) : refused(std::move(text));
}

bool is_on_disk(const fs::path& name) {
  std::error_code ignored;
  return fs::exists(fs::symlink_status(name, ignored));
}

result<void> rename_durably(const fs::path& from, const fs::path& to) {
  std::error_code failure;
  fs::rename(from, to, failure);
  if (failure) return cannot_change(from, failure);
  if (auto synced = sync_directory(to.parent_path()); !synced) return synced;
  return sync_directory(from.parent_path());
}

result<void> move_store(const fs::path& from, const fs::path& to) {
  for (const char* name : parts_of_store) {
    if (!is_on_disk(from / name)) continue;
    if (is_on_disk(to / name)) return cannot_change(to / name, std::make_error_code(std::errc::file_exists));
    if (auto moved = rename_durably(from / name, to / name); !moved) return moved;
  }
  return {};
}

// With 0 for `further`, this is the newest of the former stores.
fs::path former_store(const fs::path& directory, std::uint64_t further) {
  std::uint64_t highest = 0;
  std::error_code failure;
  for (fs::directory_iterator at{directory, failure}, end; at != end; at.increment(failure)) {
    const auto name = at->path().filename().string();
    if (!name.starts_with(former_prefix)) continue;
    std::uint32_t number = 0;
    std::from_chars(name.data() + former_prefix.size(), name.data() + name.size(), number);
    highest = std::max<std::uint64_t>(highest, number);
  }
  return directory / (std::string{former_prefix} + std::to_string(highest + further));
}

result<void> make_store_with(const access_registry& access, const fs::path& directory) {
  std::vector<access_record> records;
  for (const auto& name : access.record_names()) {
    if (name.front() != record_kind::node && name.front() != record_kind::group && !is_service_record(name) &&
        name.front() != record_kind::builtin)
      records.push_back({name, access.record(name)});
  }
  const auto made = store::open({.directory = directory, .log_size = 0});
  if (!made) return made.error();
  if (const auto recovered = (*made)->recover(); !recovered) return recovered.error();
  return (*made)->commit({.access = records});
}

result<void> make_next(const fs::path& folder) {
  std::error_code failure;
  fs::create_directory(folder / former_within, failure);
  if (failure) return cannot_change(folder, failure);
  if (auto synced = sync_directory(folder); !synced) return synced;
  return rename_durably(folder, folder.parent_path() / next_store);
}

result<fs::path> make_draft(const fs::path& directory) {
  auto draft = directory / "next-store.draft";
  std::error_code failure;
  fs::remove_all(draft, failure);
  if (!failure) fs::create_directory(draft, failure);
  if (failure) return cannot_change(draft, failure);
  return draft;
}

result<void> write_choice(const fs::path& folder, const std::optional<cluster_choice>& choice) {
  const auto file = folder / cluster_choice::file_name;
  if (!choice) {
    std::error_code failure;
    fs::remove(file, failure);
    return failure ? cannot_change(file, failure) : result<void>{};
  }
  if (choice->joins.empty())
    return write_private_file(file, choice->is_forgotten ? "forgotten\n" : "alone\n");
  return write_private_file(file, (choice->ends_standby ? "serve " : "join ") + choice->joins +
                                      (choice->was_empty ? " empty\n" : "\n"));
}

}  // namespace

result<std::optional<cluster_choice>> read_cluster_choice(const fs::path& directory) {
  const auto file = directory / cluster_choice::file_name;
  if (!is_on_disk(file)) return std::optional<cluster_choice>{};
  const auto octets = whole_input(file.string());
  if (!octets) return octets.error();
  const auto text = saved_text(*octets);
  std::string verb, before;
  cluster_choice out;
  std::istringstream{text ? *text : ""} >> verb >> out.joins >> before;
  out.was_empty = before == "empty";
  out.ends_standby = verb == "serve" && !out.joins.empty();
  out.is_forgotten = verb == "forgotten" && out.joins.empty();
  if (!out.ends_standby && !out.is_forgotten && verb != (out.joins.empty() ? "alone" : "join"))
    return refused(file.string() +
                   R"( must contain "alone" or "join HOST:PORT"; without this file, cluster.nodes applies)");
  return std::optional{out};
}

fs::path place_for_former_store(const fs::path& directory) { return former_store(directory, 1); }

result<void> decide_store_change(const fs::path& directory, const cluster_choice& choice,
                                 const access_registry& access) {
  const auto draft = make_draft(directory);
  if (!draft) return draft.error();
  if (choice.joins.empty()) {
    if (auto made = make_store_with(access, *draft); !made) return made;
  }
  if (auto written = write_choice(*draft, choice); !written) return written;
  return make_next(*draft);
}

result<std::optional<fs::path>> put_store_aside(const fs::path& directory,
                                                const std::optional<cluster_choice>& choice) {
  if (const auto earlier = complete_store_change(directory); !earlier) return earlier.error();
  {
    const auto lock = directory_lock::take(directory);
    if (!lock) return lock.error();
    const bool has_store = is_on_disk(directory / "data.mdb");
    const auto folder = has_store ? make_draft(directory) : result<fs::path>{directory};
    if (!folder) return folder.error();
    if (const auto written = write_choice(*folder, choice); !written) return written.error();
    if (const auto decided = has_store ? make_next(*folder) : sync_directory(directory); !decided)
      return decided.error();
  }
  return complete_store_change(directory);
}

result<void> decide_store_return(const fs::path& directory) {
  const auto lock = directory_lock::take(directory);
  if (!lock) return lock.error();
  return make_next(former_store(directory, 0));
}

result<std::optional<fs::path>> complete_store_change(const fs::path& directory) {
  const auto next = directory / next_store;
  std::optional<fs::path> former;
  if (!is_on_disk(next)) return former;
  const auto lock = directory_lock::take(directory);
  if (!lock) return lock.error();
  if (is_on_disk(next / former_within)) {
    former = place_for_former_store(directory);
    if (const auto moved = move_store(directory, next / former_within); !moved) return moved.error();
    if (const auto named = rename_durably(next / former_within, *former); !named) return named.error();
  }
  if (const auto moved = move_store(next, directory); !moved) return moved.error();
  std::error_code failure;
  fs::remove(next / "node.lock", failure);
  if (!failure) fs::remove(next, failure);
  if (failure) return cannot_change(next, failure);
  return former;
}

}  // namespace posthorn
