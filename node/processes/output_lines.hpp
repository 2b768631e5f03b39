// Splits the output of a program into lines of limited size.
//
// Threads   a plain value.
#pragma once

#include "base/readable_text.hpp"

#include <cstddef>
#include <string>
#include <string_view>

namespace posthorn {

class output_lines {
public:
  // A longer line is continued in the next one.
  static constexpr std::size_t line_size_max = 4096;

  // Calls `emit` for each complete line that is not empty. A line may still contain any other bytes.
  template <class Emit>
  void add(std::string_view bytes, const Emit& emit) {
    for (const char c : bytes) {
      if (c == '\n' || c == '\r') {
        if (!open_.empty()) emit(std::string_view{open_});
        open_.clear();
        continue;
      }
      open_ += c == '\t' ? ' ' : c;
      if (open_.size() <= line_size_max) continue;
      const auto line = cut_between_characters(open_, line_size_max);
      emit(line);
      open_.erase(0, line.size());
    }
  }

private:
  std::string open_;
};

}  // namespace posthorn
