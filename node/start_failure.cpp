#include "node/start_failure.hpp"

#include "base/master_keys.hpp"
#include "node/first_start.hpp"
#include "persist/lmdb/file_system.hpp"

#include <unistd.h>

#include <iostream>

namespace posthorn {

exit_code exit_code_of(const error& failure) {
  if (is_master_key_error(failure)) return exit_code::bad_config;
  switch (failure.code) {
    case errc::corrupted: return exit_code::data_damaged;
    case errc::overloaded: return exit_code::no_room;
    case errc::refused:
    case errc::unreachable: break;
  }
  return exit_code::unavailable;
}

exit_code exit_code_of_port(const error& failure) {
  return failure.code == errc::refused ? exit_code::no_permission : exit_code_of(failure);
}

void report_failure(const settings& chosen, node_log& log, const std::string& text) {
  if (chosen.format == log_format::json)
    log.write(log_level::error, text);
  else
    std::cerr << chosen.program_name << ": " << text << '\n';
}

std::optional<start_failure> prepare_data_directory(const std::filesystem::path& directory) {
  std::error_code failure;
  make_private_directory(directory, failure);
  if (!failure && !std::filesystem::is_directory(directory, failure) && !failure) {
    failure = std::make_error_code(std::errc::not_a_directory);
  }
  const bool is_forbidden =
      failure == std::errc::permission_denied || failure == std::errc::operation_not_permitted;
  if (failure) {
    const bool is_full = failure == std::errc::no_space_on_device;
    return start_failure{is_forbidden ? exit_code::no_permission
                         : is_full    ? exit_code::no_room
                                      : exit_code::cannot_create,
                         "cannot create the data directory " + directory.string() + ": " + failure.message() +
                             "; choose another with --data-dir"};
  }
  if (::access(directory.c_str(), R_OK | W_OK | X_OK) != 0) {
    return start_failure{exit_code::no_permission, "the data directory " + directory.string() +
                                                       " is not readable and writable by this user: change "
                                                       "its owner, or choose another with --data-dir"};
  }
  if (const auto whose = foreign_store(directory)) return start_failure{exit_code::no_permission, *whose};
  return std::nullopt;
}

}  // namespace posthorn
