// The span of one turn. When the turn is over, however it ends, the span goes to the program's `on_span` callback and to the
// node's exporter.
//
// Threads   lives on the stack of the actor that takes the turn.
// Limits    does nothing if the message has no trace, or if nobody wants the span.
#pragma once

#include "broker/telemetry/trace_context.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class envelope;
struct node_context;

class turn_span {
public:
  // `trace` is the context of the turn itself, a child of the message's. The span is named "KIND TypeName". All arguments
  // except `type_name` must outlive the span.
  turn_span(const node_context& node, const std::optional<trace_context>& trace, const envelope& message,
            const std::string& actor, const std::string& kind, std::string_view type_name)
      : node_{node}, message_{message}, actor_{actor}, kind_{kind} {
    if (trace) [[unlikely]]
      begin(*trace, type_name);
  }
  ~turn_span() {
    if (trace_ != nullptr) [[unlikely]]
      end();
  }
  turn_span(const turn_span&) = delete;
  turn_span& operator=(const turn_span&) = delete;

  // For an activity, whose call ran before the turn that ends it.
  void began_earlier(std::chrono::nanoseconds by) noexcept { began_ -= by.count(); }
  // The turn waits for a worker, and runs again.
  void discard() noexcept { trace_ = nullptr; }
  void failed(const std::string& why) {
    if (trace_ != nullptr) failure_ = why.empty() ? "the turn failed" : why;
  }

private:
  void begin(const trace_context& trace, std::string_view type_name);
  void end() noexcept;

  const node_context& node_;
  const envelope& message_;
  const std::string &actor_, &kind_;
  const trace_context* trace_ = nullptr;  // null: there is no span
  std::int64_t began_ = 0;                // nanoseconds since 1970
  std::string type_name_, failure_;
};

}  // namespace posthorn
