// Reads the lines of a file or a pipe in bounded memory. It accepts the encodings of base/saved_text.hpp, and
// LF, CRLF or CR after a line.
//
// Threads   belongs to one thread.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

struct file_closer {
  void operator()(std::FILE* file) const {
    if (file != stdin) (void)std::fclose(file);
  }
};
using open_file = std::unique_ptr<std::FILE, file_closer>;

// "-" is standard input.
[[nodiscard]] result<open_file> open_input(const std::string& path);

struct numbered_line {
  std::uint64_t number = 0;
  std::string text{};   // UTF-8, without spaces around it
  std::string fault{};  // If it is not empty, it says why there is no text.
};

class line_reader {
public:
  static constexpr std::size_t size_max = std::size_t{3} << 20U;

  explicit line_reader(std::FILE* from);
  // Skips blank lines. Returns nullopt at the end.
  [[nodiscard]] result<std::optional<numbered_line>> next();

private:
  int next_byte();
  // Returns false at the end. It keeps only the start of a line that is too long.
  bool read_raw_line(std::string& out);

  std::FILE* from_;
  std::string start_;      // the bytes that were read to find the encoding, and are not used yet
  std::string_view mark_;  // the byte order mark of the encoding, even if the file lacks it
  std::size_t unit_size_ = 1;
  bool is_big_endian_ = false, follows_return_ = false;
  std::uint64_t number_ = 0;
};

}  // namespace posthorn
