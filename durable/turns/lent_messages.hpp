// The messages that a turn or a test node has handed out. It keeps them, so that their readers stay valid.
//
// Threads   its owner's.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

namespace posthorn {

struct parsed_message;

class lent_messages {
public:
  using message_ptr = std::shared_ptr<parsed_message>;

  // A scan may read a map that is larger than the memory. So the values of pages are kept only up to this size.
  static constexpr std::size_t scanned_size_max = std::size_t{64} << 20U;

  // Returns the kept message with the same bytes. So a loop that reads one value needs no further memory.
  [[nodiscard]] message_ptr keep(message_ptr message);
  // Does nothing beyond `scanned_size_max`.
  void keep_scanned(const message_ptr& message);

private:
  std::map<std::string_view, message_ptr> by_bytes_;  // The keys point into the values.
  std::vector<message_ptr> scanned_;
  std::size_t scanned_size_ = 0;
};

}  // namespace posthorn
