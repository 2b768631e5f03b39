// A consumer may modify a message that it requeues or rejects [amqp10 4]. The stored message stays as it is: the
// queue keeps the modification beside the delivery count, and applies it to deliveries and dead letters.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

namespace posthorn {

struct modification {
  static constexpr std::size_t annotations_size_max = 4096;

  std::string annotations{};  // An encoded AMQP 1.0 map, or empty.
  // The message is not delivered again before this time, in milliseconds since 1970; 0 if there is no delay. In a
  // consumer's answer it is a date. A mailbox and its store use the clock for durations, as for expiry.
  std::int64_t due = 0;

  [[nodiscard]] bool empty() const noexcept { return annotations.empty() && due == 0; }
  friend bool operator==(const modification&, const modification&) = default;
};
using modification_ptr = std::shared_ptr<const modification>;

}  // namespace posthorn
