// Hashes that change whenever the code of this program changes.
//
// Threads   any.
#pragma once

#include <cstdint>
#include <optional>

namespace posthorn {

// Returns nullopt if the file cannot be read.
[[nodiscard]] std::optional<std::uint64_t> hash_of_file(const char* path);

// Hashes the build ids of the program and of the libraries that are loaded at the first call. It reads a file only if
// that has no build id.
[[nodiscard]] std::uint64_t hash_of_loaded_code();

}  // namespace posthorn
