// The events of an output, and access to the stored ones without a client. See docs/services/live.md.
//
//   auto parts = posthorn::stored_outputs{node}.values("answer/1", text).value();
//
// Ownership   `stored_outputs` is a value that must not outlive its node, test node or test cluster.
// Threads     any but an actor's, because the calls block.
// Errors      `corrupted` if a value does not have the type of the handle.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/output.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace posthorn {

// Says what a reader does with an event.
enum class output_event_type : std::uint8_t {
  value,    // Append the value.
  retract,  // Remove all values of this attempt, which has failed.
  reset,    // Remove all values. The oldest kept value follows.
  end,      // The run has ended. This is the last event.
};

// A value as a reader gets it: a std::string, or a reader that owns its bytes.
template <class Value>
using output_value = std::conditional_t<std::is_same_v<Value, std::string>, std::string, client_reply<Value>>;

// One event of an output.
template <class Value>
struct output_event {
  output_event_type type = output_event_type::value;  // See the enum.
  std::string cursor{};                               // A read after it continues with the next event.
  std::uint64_t attempt = 0;                          // It is 0 for the values of turns and of a run's code.
  std::optional<output_value<Value>> value{};         // Only a `value` has it.
  std::string state{};  // Only an `end` has it: completed, failed, cancelled or terminated.
};

namespace detail {

// Its value is JSON.
using json_output_event = output_event<std::string>;

// Reads a JSON array of events.
[[nodiscard]] result<std::vector<json_output_event>> output_events_in(std::string_view json);
[[nodiscard]] result<std::string> output_text_in(std::string_view json);
// Returns a flat message that is safe to read.
[[nodiscard]] result<std::vector<std::byte>> output_struct_in(capnp::StructSchema schema,
                                                              std::string_view json);

template <class Value>
[[nodiscard]] result<output_event<Value>> typed_event(const json_output_event& given) {
  output_event<Value> out{given.type, given.cursor, given.attempt, std::nullopt, given.state};
  if (!given.value) return out;
  if constexpr (std::is_same_v<Value, std::string>) {
    auto text = output_text_in(*given.value);
    if (!text) return text.error();
    out.value = std::move(*text);
  } else {
    const auto flat = output_struct_in(capnp::Schema::from<Value>(), *given.value);
    if (!flat) return flat.error();
    out.value.emplace(answer_of<Value>{*flat}.get());
  }
  return out;
}

}  // namespace detail

// The outputs of a node, a test node or a test cluster. Its calls do not wait for new events.
class stored_outputs {
public:
  // `of` is a `node`, a `test_node` or a `test_cluster`.
  template <class Node>
  requires requires(Node& one) { one.control("", ""); }
  explicit stored_outputs(Node& of)
      : call_{[&of](std::string_view operation, std::string_view arguments) {
          return of.control(operation, arguments);
        }} {}

  // Returns the next events of "kind/id" after a cursor, or its first ones. It is empty if there are no more.
  template <class Value>
  [[nodiscard]] result<std::vector<output_event<Value>>> read(std::string_view name,
                                                              output_handle<Value> output,
                                                              std::string_view after = "") const {
    return typed<Value>(page(name, output.name(), after));
  }
  // Returns the values that a new reader has after it has applied all events.
  template <class Value>
  [[nodiscard]] result<std::vector<output_value<Value>>> values(std::string_view name,
                                                                output_handle<Value> output) const {
    auto events = typed<Value>(kept_values(name, output.name()));
    if (!events) return events.error();
    std::vector<output_value<Value>> out;
    for (auto& one : *events) out.push_back(std::move(*one.value));
    return out;
  }

private:
  using json_events = result<std::vector<detail::json_output_event>>;

  template <class Value>
  static result<std::vector<output_event<Value>>> typed(const json_events& given) {
    if (!given) return given.error();
    std::vector<output_event<Value>> out;
    for (const auto& one : *given) {
      auto event = detail::typed_event<Value>(one);
      if (!event) return event.error();
      out.push_back(std::move(*event));
    }
    return out;
  }
  [[nodiscard]] json_events page(std::string_view name, std::string_view output,
                                 std::string_view after) const;
  [[nodiscard]] json_events kept_values(std::string_view name, std::string_view output) const;

  std::function<result<std::string>(std::string_view, std::string_view)> call_;
};

}  // namespace posthorn
