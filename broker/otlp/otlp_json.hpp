// Spans in the JSON encoding of OTLP, and the collector's responses: https://opentelemetry.io/docs/specs/otlp.
//
// Threads   pure functions.
#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn {

struct span_attribute {
  std::string_view key;  // a literal
  std::variant<std::string, std::int64_t> value;
};

struct otlp_span {
  enum class role : std::uint8_t { internal = 1, consumer = 5 };  // the numbers of OTLP's SpanKind

  std::string trace_id, span_id, parent_id;  // hexadecimal digits: 32, 16 and 16
  std::string trace_state{};
  std::string name{};
  role kind = role::internal;
  std::int64_t began = 0, ended = 0;  // nanoseconds since 1970
  std::string failure{};              // empty on success
  std::vector<span_attribute> attributes{};
};

// The time for a span: nanoseconds since 1970, by the wall clock.
[[nodiscard]] inline std::int64_t span_time() noexcept {
  using namespace std::chrono;
  return duration_cast<nanoseconds>(system_clock::now().time_since_epoch()).count();
}

// Returns the body of an export request. `resource` describes the node.
[[nodiscard]] std::string otlp_request(std::span<const span_attribute> resource,
                                       std::span<const otlp_span> spans);

// The result of one export request.
struct export_outcome {
  enum class verdict : std::uint8_t {
    accepted,  // all spans, except `rejected_count` of them
    rejected,  // the same request must not be sent again
    retry,     // it may succeed later
  };
  verdict what = verdict::accepted;
  std::string reason{};  // for the log; empty if all is well
  std::uint64_t rejected_count = 0;
  std::chrono::seconds retry_after{0};  // the least pause that the collector asks for
};

// Interprets a response. `retry_after` is the value of that header, or empty.
[[nodiscard]] export_outcome otlp_outcome(unsigned status, std::string_view retry_after,
                                          std::string_view body);

}  // namespace posthorn
