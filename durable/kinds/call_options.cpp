#include "durable/kinds/call_options.hpp"

#include "base/time_span.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

namespace posthorn {

namespace {

constexpr std::string_view call_attempts_header = "x-call-attempts";
constexpr std::pair<std::string_view, std::int64_t call_options::*> call_time_headers[] = {
    {"x-call-retry-min", &call_options::retry_min},
    {"x-call-retry-max", &call_options::retry_max},
    {"x-call-timeout", &call_options::timeout},
    {"x-call-heartbeat-timeout", &call_options::heartbeat_timeout}};
constexpr std::pair<std::string_view, std::string call_options::*> call_text_headers[] = {
    {"x-call-limit", &call_options::limit}, {"x-call-limit-key", &call_options::limit_key}};

}  // namespace

// Any client can set these headers. One of another type gets a value that `problem` reports.
call_options call_options::of(std::span<const std::byte> properties) {
  call_options out;
  if (!has_headers(properties)) return out;
  const auto headers = decode_table(headers_of(properties));
  if (!headers) return out;
  for (const auto& [name, value] : *headers) {
    const auto number =
        std::clamp<std::int64_t>(as_integer(value).value_or(-1), -1, time_span::longest.count());
    if (name == call_attempts_header)
      out.attempts =
          number < 0 || number > attempts_max ? attempts_max + 1 : static_cast<std::uint32_t>(number);
    for (const auto& [header, field] : call_time_headers) {
      if (name == header) out.*field = number;
    }
    for (const auto& [header, field] : call_text_headers) {
      if (name != header) continue;
      const auto text = as_string(value);
      out.*field = text ? std::string{*text} : std::string(text_size_max + 1, '?');
    }
  }
  return out;
}

void call_options::add_headers(field_table& to) const {
  if (attempts != 0) to.set(call_attempts_header, field_value::of_long(attempts));
  for (const auto& [header, field] : call_time_headers) {
    if (this->*field != 0) to.set(header, field_value::of_long(this->*field));
  }
  for (const auto& [header, field] : call_text_headers) {
    if (!(this->*field).empty()) to.set(header, field_value::of_string(this->*field));
  }
}

std::string call_options::problem() const {
  if (attempts > attempts_max) return "a call may have 1 to " + std::to_string(attempts_max) + " attempts";
  if (std::min({retry_min, retry_max, timeout, heartbeat_timeout}) < 0)
    return "the delays and timeouts of a call must be positive numbers of milliseconds";
  if (retry_max != 0 && retry_max < retry_min)
    return "the first delay of a call must not exceed its longest delay";
  if (std::max(limit.size(), limit_key.size()) > text_size_max)
    return "the limit of a call and its key must be strings of at most " + std::to_string(text_size_max) +
           " bytes";
  return {};
}

}  // namespace posthorn
