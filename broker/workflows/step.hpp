// The steps of a workflow, and the entries in which a run's history records them.
//
// Threads   plain values. The enumerators are stored.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::workflows {

// A flat Cap'n Proto message that is safe to read. With the type 0, the body is the text of a plain value.
struct value {
  std::uint64_t type = 0;
  std::vector<std::byte> body{};
};
using value_ptr = std::shared_ptr<const value>;

enum class step_kind : std::uint8_t {
  // These wait for an outcome.
  ask = 0,
  call = 1,
  child = 2,
  sleep = 3,
  signal = 4,
  compensate = 5,
  // These are over when they are recorded.
  send = 6,
  publish = 7,
  run = 8,
  version = 9,
  on_failure = 10,
};
[[nodiscard]] constexpr bool has_outcome(step_kind kind) noexcept { return kind <= step_kind::compensate; }
[[nodiscard]] std::string_view to_string(step_kind kind) noexcept;

struct step_spec {
  step_kind kind = step_kind::ask;
  std::string name{};  // the receiver, the exchange, the type of a signal, or the name of a value
  value_ptr input{};
  std::uint64_t result_type = 0;       // 0: any reply
  std::chrono::milliseconds limit{0};  // the length of a sleep, or a timeout; 0: none
  std::string routing_key{};
};

enum class step_end : std::uint8_t { done = 0, failed = 1, timed_out = 2, withdrawn = 3 };

struct step_outcome {
  step_end end = step_end::done;
  value_ptr result{};
  std::string reason{};
};

struct history_entry {
  enum class event : std::uint8_t { begun = 0, started = 1, ended = 2 };

  event what = event::begun;  // the first entry is `begun`, and its `spec.input` is the input of the run
  std::uint32_t step = 0;     // counted from 1
  std::int64_t at = 0;
  step_spec spec{};  // the store does not keep it for `ended`
  step_outcome outcome{};
};

}  // namespace posthorn::workflows
