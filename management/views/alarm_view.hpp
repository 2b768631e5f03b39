// Why publishers have to wait, as the management API shows it.
//
// Threads   plain values; the interface is called on the HTTP server's threads, several at a time.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct alarm_summary {
  std::string resource;     // "memory" or "disk"
  bool is_low = false;      // as the node measures
  bool is_by_hand = false;  // raised by an operator
  std::uint64_t is = 0;     // bytes of memory in use, or bytes free on the disk
  std::uint64_t limit = 0;  // more memory in use, or less free on the disk, is low; 0: nothing is
};

class alarm_view {
public:
  virtual ~alarm_view() = default;

  // Empty, while the node starts.
  [[nodiscard]] virtual std::vector<alarm_summary> list_alarms() const = 0;
  // `unreachable`: there is no such resource; `overloaded`: it cannot be just now, or the alarm stays all the same.
  virtual result<void> set_alarm(std::string_view resource, bool is_raised) = 0;
};

}  // namespace posthorn::http
