// The clients whose reply address an actor has taken with `turn.reply_to()`. A later `turn.send` to such an
// address is a reply: it has the format of the request, and does not fail if the client has gone.
//
// Threads   a plain value.
#pragma once

#include "mailbox/message/reply_address.hpp"

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class known_callers {
public:
  // Beyond this, the oldest is evicted.
  static constexpr std::size_t count_max = 256;

  // Removes its own lines from those that are stored with an actor's state, and leaves the others.
  explicit known_callers(std::vector<std::string>& lines);
  void append_to(std::vector<std::string>& lines) const;

  // Returns null if the address is not recorded. The correlation id of the result is empty.
  [[nodiscard]] const reply_address* find(std::string_view address) const;
  // These two return true if something has changed.
  bool add(const reply_address& caller);
  bool erase(std::string_view address);
  void clear() noexcept { callers_.clear(); }

private:
  std::vector<reply_address> callers_;  // the oldest first
};

}  // namespace posthorn
