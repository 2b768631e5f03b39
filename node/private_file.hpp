// Files that commands write and read whole.
//
// Threads   any; waits for the disk.
#pragma once

#include "base/result.hpp"

#include <filesystem>
#include <string>
#include <string_view>

namespace posthorn {

// Only its owner may read the file. It is written and synced beside the name and then renamed, so that what stood there
// before stays whole until the new one is. What is no file, as a pipe, is written to as it is.
[[nodiscard]] result<void> write_private_file(const std::filesystem::path& file, std::string_view text);

// All of a file, or of standard input when the name is "-".
[[nodiscard]] result<std::string> whole_input(const std::string& name);

}  // namespace posthorn
