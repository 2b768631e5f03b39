#include "persist/lmdb/damage_remedy.hpp"

#include <fstream>
#include <system_error>

namespace posthorn {

namespace {

constexpr const char* check_request_file = "check-store";

}  // namespace

bool is_directory_of_member(const std::filesystem::path& directory) {
  std::error_code unknown;
  return std::filesystem::exists(directory / "cluster" / "member", unknown);
}

std::string damage_remedy(const std::filesystem::path& directory) {
  if (!is_directory_of_member(directory)) return "restore a copy of the directory";
  return "move the data directory away and start the node with an empty one, under the same name and with "
         "--cluster-nodes: it gets its replicas back from the other members, and loses the messages that "
         "were stored only on it";
}

bool is_failure_of_store(std::string_view fatal_error) noexcept {
  return fatal_error.starts_with("cannot ") &&
         fatal_error.substr(0, fatal_error.find(':')).ends_with(" the store");
}

std::string remedy_by_restart(const std::filesystem::path& directory) {
  if (!is_directory_of_member(directory))
    return "if `posthorn verify " + directory.string() + "` finds damage, " + damage_remedy(directory);
  // Without the file, which a full disk may refuse, a start still checks a small store.
  std::ofstream{directory / check_request_file}.flush();
  return "start the node again: it checks its store, and rebuilds damaged replicas from the other members. "
         "If it exits again, " +
         damage_remedy(directory);
}

bool is_check_requested(const std::filesystem::path& directory) {
  std::error_code unknown;
  return std::filesystem::exists(directory / check_request_file, unknown);
}

void end_requested_check(const std::filesystem::path& directory) {
  std::error_code ignored;
  std::filesystem::remove(directory / check_request_file, ignored);
}

}  // namespace posthorn
