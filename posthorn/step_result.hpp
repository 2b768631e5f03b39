// The result of a workflow step, and the recording of its values.
//
// Ownership   a result is cheap to copy, and copies refer to the same message.
// Threads     the handler's.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/encoding/flat_records.hpp"
#include "durable/workflows/waits.hpp"
#include "posthorn/turn.hpp"

#include <array>
#include <charconv>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace posthorn {

namespace detail {

struct parsed_value {
  explicit parsed_value(workflows::value_ptr of)
      : value{std::move(of)}, reader{workflows::words_in(value->body), workflows::record_options()} {}

  const workflows::value_ptr value;
  capnp::FlatArrayMessageReader reader;
  bool is_kept = false;
};

[[nodiscard]] std::optional<calling_user> sender_of_step(const workflows::step_outcome& how);

}  // namespace detail

// The result of a step, or the reason why there is none. Reading a missing result throws `workflow_failure`, which
// fails the run. A failed call, ask or child whose result the code never tests or reads stops the run.
template <class Message>
class step_result {
public:
  // Called by the steps.
  explicit step_result(workflows::step_outcome how, std::shared_ptr<workflows::unread_failure> failure = {})
      : how_{std::move(how)}, failure_{std::move(failure)} {
    if (size_of_error_info(how_.reason) != 0) parts_ = read_reason(how_.reason);
    if (how_.end != workflows::step_end::done) return;
    message_ = std::make_shared<detail::parsed_value>(how_.result);
    reader_ = message_->reader.getRoot<Message>();
  }

  // Returns true if there is a result.
  explicit operator bool() const noexcept { return raw().end == workflows::step_end::done; }
  // In a workflow's code, the reader stays valid as long as the run's coroutines.
  [[nodiscard]] typename Message::Reader operator*() const { return *operator->(); }
  // The same.
  [[nodiscard]] const typename Message::Reader* operator->() const {
    if (!*this) throw workflow_failure{how_.reason};
    if (!std::exchange(message_->is_kept, true)) workflows::keep_for_run(message_);
    return &reader_;
  }
  // Says why there is no result.
  [[nodiscard]] const std::string& reason() const noexcept {
    const auto& whole = raw().reason;
    return parts_.info ? parts_.text : whole;
  }
  // Returns the code and data of the failure, or nullopt if it has none.
  [[nodiscard]] const std::optional<error_info>& info() const noexcept {
    (void)raw();
    return parts_.info;
  }
  // Returns true if the time was up. The receiver may still have handled the request.
  [[nodiscard]] bool timed_out() const noexcept { return raw().end == workflows::step_end::timed_out; }
  // Returns the user who has sent this signal or update, as `turn::user` does. It is nullopt for other steps.
  [[nodiscard]] std::optional<calling_user> user() const { return detail::sender_of_step(how_); }
  // The untyped outcome.
  [[nodiscard]] const workflows::step_outcome& raw() const noexcept {
    if (failure_) failure_->mark_read();
    return how_;
  }

private:
  workflows::step_outcome how_;
  reason_parts parts_;
  std::shared_ptr<workflows::unread_failure> failure_;
  std::shared_ptr<detail::parsed_value> message_;
  typename Message::Reader reader_{};
};

namespace detail {

// Throws `turn_error` if the message is nested too deeply.
[[nodiscard]] workflows::value_ptr value_from(std::uint64_t type, capnp::MessageBuilder& message);

template <class Message, class Fill>
[[nodiscard]] workflows::value_ptr value_of(Fill&& fill) {
  (void)is_registered<Message>;
  detail::local_builder builder;
  build_root<Message>(builder, fill);
  return value_from(capnp::typeId<Message>(), builder);
}

// Returns false if the number was recorded as a wider integer.
template <class Value, class Number>
[[nodiscard]] bool fits(Number number) {
  if constexpr (std::is_integral_v<Value>) {
    return +static_cast<Value>(number) == number;
  } else {
    return true;
  }
}

[[nodiscard]] workflows::value_ptr plain_value(std::string_view text);
// Throws `turn_error` if the JSON is too large or too deep for an output.
[[nodiscard]] workflows::value_ptr written_value(std::string_view json);

// `value` is a number or a text.
template <class Value>
[[nodiscard]] workflows::value_ptr plain_value_of(const Value& value) {
  if constexpr (std::is_arithmetic_v<Value>) {
    std::array<char, 64> text{};
    return plain_value({text.data(), std::to_chars(text.data(), text.data() + text.size(), +value).ptr});
  } else {
    return plain_value(value);
  }
}

// `Value` is a number or a std::string. Returns nullopt if the recorded value has another type.
template <class Value>
[[nodiscard]] std::optional<Value> plain_value_in(const workflows::value& recorded) {
  const std::string_view text{reinterpret_cast<const char*>(recorded.body.data()), recorded.body.size()};
  if constexpr (std::is_arithmetic_v<Value>) {
    decltype(+Value{}) number{};
    const auto read = std::from_chars(text.data(), text.data() + text.size(), number);
    if (read.ec != std::errc{} || read.ptr != text.data() + text.size() || !fits<Value>(number))
      return std::nullopt;
    return static_cast<Value>(number);
  } else {
    return Value{text};
  }
}

}  // namespace detail

}  // namespace posthorn
