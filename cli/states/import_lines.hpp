// Reads the lines of an import in batches, and keeps them in a temporary file if they are needed twice.
//
// Threads   belongs to one thread.
#pragma once

#include "cli/states/line_reader.hpp"

#include <map>
#include <vector>

namespace posthorn {

// It fits into one call. It has each actor once, because a retry would reorder two lines of one actor.
struct import_batch {
  std::vector<numbered_line> lines;
  std::map<std::string, std::size_t> actors;  // the index of each one's line
};

class import_lines {
public:
  explicit import_lines(std::FILE* from) : reader_{from} {}

  // Call it before the first batch.
  [[nodiscard]] result<void> keep_for_rewind();
  [[nodiscard]] result<void> rewind();
  // Returns an empty batch at the end. Refuses a file that is not JSON Lines at all.
  [[nodiscard]] result<import_batch> next_batch();

private:
  result<std::optional<numbered_line>> next_line();

  line_reader reader_;
  std::optional<numbered_line> held_;  // It did not fit into the previous batch.
  open_file kept_;
  bool has_begun_ = false, is_rewound_ = false;
};

}  // namespace posthorn
