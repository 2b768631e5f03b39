// The options of one call of an activity or a function. They travel in the headers of its request.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

namespace posthorn {

class field_table;

// A field that is 0 or empty leaves the activity's setting in force.
struct call_options {
  static constexpr std::size_t text_size_max = 200;
  static constexpr std::uint32_t attempts_max = 65535;

  std::uint32_t attempts = 0;
  std::int64_t retry_min = 0, retry_max = 0;
  std::int64_t timeout = 0;  // of one attempt
  std::int64_t heartbeat_timeout = 0;
  std::string limit{}, limit_key{};

  friend bool operator==(const call_options&, const call_options&) = default;

  [[nodiscard]] static call_options of(std::span<const std::byte> properties);
  void add_headers(field_table& to) const;
  // Returns why the options are invalid, or an empty text.
  [[nodiscard]] std::string problem() const;
  // Returns the name of the limit, given that of the activity or the step.
  [[nodiscard]] const std::string& limit_or(const std::string& name) const {
    return limit.empty() ? name : limit;
  }
};

}  // namespace posthorn
