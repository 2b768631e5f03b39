#include "broker/telemetry/trace_context.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <cstdio>

namespace posthorn {

namespace {

constexpr std::string_view parent_header = "traceparent", state_header = "tracestate";
constexpr std::size_t parent_size = 55, state_size_max = 512;

bool is_hexadecimal(std::string_view text) {
  return std::all_of(text.begin(), text.end(),
                     [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); });
}

bool is_parent(std::string_view text) {
  if (text.size() != parent_size || text[2] != '-' || text[35] != '-' || text[52] != '-') return false;
  const auto trace = text.substr(3, 32), span = text.substr(36, 16);
  const auto is_zero = [](std::string_view id) {
    return id.find_first_not_of('0') == std::string_view::npos;
  };
  return text.starts_with("00") && is_hexadecimal(trace) && is_hexadecimal(span) &&
         is_hexadecimal(text.substr(53)) && !is_zero(trace) && !is_zero(span);
}

std::string text_at(const field_table& headers, std::string_view name) {
  const auto* found = headers.find(name);
  return std::string{found == nullptr ? std::string_view{} : as_string(*found).value_or("")};
}

}  // namespace

std::optional<trace_context> trace_context::of(std::span<const std::byte> properties) {
  const auto bytes = headers_of(properties);
  // Most messages have no trace, and a search costs less than decoding their headers.
  const std::string_view raw{reinterpret_cast<const char*>(bytes.data()), bytes.size()};
  if (raw.find(parent_header) == std::string_view::npos) return std::nullopt;
  const auto headers = decode_table(bytes);
  if (!headers) return std::nullopt;
  return of(text_at(*headers, parent_header), text_at(*headers, state_header));
}

std::optional<trace_context> trace_context::of(std::string parent, std::string state) {
  if (!is_parent(parent)) return std::nullopt;
  trace_context out;
  out.parent_ = std::move(parent);
  if (state.size() <= state_size_max) out.state_ = std::move(state);
  return out;
}

// FNV-1a: a name for each part is all that is asked for.
trace_context trace_context::child(std::string_view seed) const {
  std::uint64_t hash = 0xcbf29ce484222325U;
  const auto add = [&](std::string_view text) {
    for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3U;
  };
  add(parent_);
  add(seed);
  char span[17];
  std::snprintf(span, sizeof span, "%016llx", static_cast<unsigned long long>(hash == 0 ? 1 : hash));
  auto out = *this;
  out.parent_.replace(36, 16, span);
  return out;
}

void trace_context::add_to(field_table& headers) const {
  headers.add(std::string{parent_header}, field_value::of_string(parent_));
  if (!state_.empty()) headers.add(std::string{state_header}, field_value::of_string(state_));
}

}  // namespace posthorn
