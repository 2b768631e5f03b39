// Traces across actors, as https://www.w3.org/TR/trace-context has them: a message with the header `traceparent` makes its turn a
// part of that trace, and what the turn sends has the turn as its parent.
//
// Threads   plain values.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

class field_table;

// One turn, or one activity, as tracers know it.
struct trace_span {
  std::string trace_id, span_id, parent_id;  // hexadecimal digits: 32, 16 and 16
  std::string name;                          // the kind and what it handled: "order Place"
  std::string actor;                         // "order/7"
  std::int64_t began = 0, ended = 0;         // nanoseconds since 1970
  std::string failure;                       // empty: it went well
};

class trace_context {
public:
  // Reads the trace from the properties of a message; returns nothing if it has none.
  [[nodiscard]] static std::optional<trace_context> of(std::span<const std::byte> properties);

  // The same trace, with the part `seed` of it as the parent of what follows. The same seed gives the same part.
  [[nodiscard]] trace_context child(std::string_view seed) const;
  // For a message that is sent.
  void add_to(field_table& headers) const;

  [[nodiscard]] std::string trace_id() const { return parent_.substr(3, 32); }
  [[nodiscard]] std::string span_id() const { return parent_.substr(36, 16); }

private:
  std::string parent_;  // "00-TRACE-SPAN-FLAGS"
  std::string state_;   // of the tracers; may be empty
};

}  // namespace posthorn
