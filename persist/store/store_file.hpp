// The file of a store before it is opened for writing: whether it can be opened, and how a new one is made.
#pragma once

#include "base/result.hpp"

#include <filesystem>
#include <functional>

namespace posthorn {

// Looks at a store without touching it: no lock file, no map for writing, no table made. `corrupted`: it is damaged.
// `refused`: a newer program has written it. If it has an older format, `may_migrate` decides, unless that is null.
[[nodiscard]] result<void> check_store_file(const std::filesystem::path& directory,
                                            const std::function<result<void>()>& may_migrate);

// Makes an empty store. After a crash at any moment, there is a whole one or none.
[[nodiscard]] result<void> make_store_file(const std::filesystem::path& directory);

}  // namespace posthorn
