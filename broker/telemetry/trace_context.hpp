// Distributed tracing across actors, following https://www.w3.org/TR/trace-context. If a message has the
// header `traceparent`, its turn becomes a span of that trace, and the parent of the messages that the turn
// sends.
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

// The span of one turn or one activity.
struct trace_span {
  std::string trace_id, span_id, parent_id;  // hexadecimal digits: 32, 16 and 16
  std::string name;                          // the kind and what it handled: "order Place"
  std::string actor;                         // "order/7"
  std::int64_t began = 0, ended = 0;         // nanoseconds since 1970
  std::string failure;                       // empty on success
};

class trace_context {
public:
  // Reads the trace context from the properties of a message; returns nullopt if it has none.
  [[nodiscard]] static std::optional<trace_context> of(std::span<const std::byte> properties);

  // Returns nullopt if `parent` is not a valid traceparent.
  [[nodiscard]] static std::optional<trace_context> of(std::string parent, std::string state);

  // Returns the context of a child span whose id is derived from `seed`. The same seed gives the same span
  // id.
  [[nodiscard]] trace_context child(std::string_view seed) const;
  // Adds the trace headers to an outgoing message.
  void add_to(field_table& headers) const;

  [[nodiscard]] const std::string& traceparent() const noexcept { return parent_; }
  [[nodiscard]] std::string trace_id() const { return parent_.substr(3, 32); }
  [[nodiscard]] std::string span_id() const { return parent_.substr(36, 16); }
  // Whether the caller records this trace: the lowest bit of the flags.
  [[nodiscard]] bool is_sampled() const noexcept {
    return std::string_view{"13579bdf"}.find(parent_.back()) != std::string_view::npos;
  }
  // The `tracestate` header; may be empty.
  [[nodiscard]] const std::string& state() const noexcept { return state_; }

private:
  std::string parent_;  // "00-TRACE-SPAN-FLAGS"
  std::string state_;   // the `tracestate` header; may be empty
};

}  // namespace posthorn
