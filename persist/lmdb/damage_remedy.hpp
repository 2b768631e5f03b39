// These functions tell an operator, and the next start, how to deal with a damaged store.
//
// Threads   any.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace posthorn {

// Returns true if the data directory belongs to a member of a cluster.
[[nodiscard]] bool is_directory_of_member(const std::filesystem::path& directory);

// Returns the advice that ends an error message. A member must not be restored from a copy of its directory:
// it would forget its votes, and entries that it has acknowledged.
[[nodiscard]] std::string damage_remedy(const std::filesystem::path& directory);

// Returns true for the fatal errors of the form "cannot ... the store: ...".
[[nodiscard]] bool is_failure_of_store(std::string_view fatal_error) noexcept;
// Call this when a running node must exit because of its store. On a member, it makes the next start check
// the whole store, however large it is. Returns the advice that ends the error message.
[[nodiscard]] std::string remedy_by_restart(const std::filesystem::path& directory);
[[nodiscard]] bool is_check_requested(const std::filesystem::path& directory);
void end_requested_check(const std::filesystem::path& directory);

}  // namespace posthorn
