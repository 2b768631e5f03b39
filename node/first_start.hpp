// The first start of a node: its first user, by the settings, and who may read the store.
//
// Threads   plain functions; the password's file is read when it is asked for.
#pragma once

#include "base/result.hpp"
#include "broker/broker.hpp"
#include "node/config/settings.hpp"

#include <filesystem>
#include <optional>
#include <string>

namespace posthorn {

// guest, unless the settings name somebody. Nobody has a name, as long as a file of definitions may bring users.
[[nodiscard]] result<first_user> first_user_of(const settings& chosen);

// A store that is there, and that this user may not read and write: a sentence that says whose it is, and what to do.
[[nodiscard]] std::optional<std::string> foreign_store(const std::filesystem::path& directory);

}  // namespace posthorn
