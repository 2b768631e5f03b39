// Reads a secret from its file. What an editor has added, such as a byte order mark or a line end, is not part of it.
//
// Threads   any that may block on the disk.
// Errors    `refused`. The text names the file, and never contains a part of it.
#pragma once

#include "base/result.hpp"
#include "base/secret.hpp"

#include <cstdint>
#include <filesystem>

namespace posthorn {

enum class secret_form : std::uint8_t {
  // One line, as `password_from` takes it. A space at either end counts, and causes a warning on standard error.
  password,
  // Any bytes, without the white space around them. Other users must have no access to the file.
  key,
};

[[nodiscard]] result<secret> read_secret_file(const std::filesystem::path& file,
                                              secret_form form = secret_form::password);

// Fails if every user of the machine may read or write the open file, unless a container has it on a read-only mount.
[[nodiscard]] result<void> check_private_file(int descriptor);

}  // namespace posthorn
