// One attempt of an activity's call, or of a local step.
//
// Threads   any.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/turn.hpp"

#include <cstdint>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

struct running_call;

// Gives an activity or a local step information about its current call.
class activity_call {
public:
  // Called by the code that runs the activity.
  explicit activity_call(const raw_turn& of);
  // The same.
  explicit activity_call(running_call& of);
  // The same.
  activity_call(std::string key, std::uint32_t failures, std::stop_token stop = {})
      : key_{std::move(key)}, attempts_{failures}, stop_{std::move(stop)} {}
  // A key that is unique to this call and the same for each attempt. Pass it to external systems that must
  // not act twice.
  [[nodiscard]] std::string idempotency_key() const { return key_; }
  // In the undo of a local step, this is the idempotency key of that step. Otherwise it is empty.
  [[nodiscard]] const std::string& step_key() const noexcept { return step_key_; }
  // The number of earlier failed attempts.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return attempts_; }
  // A stop is requested when the attempt times out, its workflow cancels it, another node takes over, or this node
  // stops. The activity should then return soon, and its result is ignored.
  [[nodiscard]] const std::stop_token& stop_token() const noexcept;
  // Says that the attempt is alive. It does not block, and any thread may call it as often as it likes. Returns false
  // if a stop is requested.
  bool heartbeat();
  // The same with the progress for operators and for the next attempt. Throws `permanent_failure` beyond 4,096 bytes.
  bool heartbeat(std::string_view progress);
  // The last progress that earlier attempts have stored, or an empty string. See docs/services/activities.md.
  [[nodiscard]] const std::string& last_progress() const noexcept { return last_progress_; }
  // Appends a value to an output of the run that has made this call. `value` is a text, or the `fill` of a struct. The
  // values are retracted unless this attempt succeeds. It blocks while 256 KiB wait for the node. Returns false if a stop
  // is requested. Throws `permanent_failure` for an invalid value or output, and if the caller is not a run.
  template <class Value, class Given>
  bool write(output_handle<Value> output, Given&& value) {
    std::string json;
    try {
      json = detail::output_json<Value>(value);
    } catch (const turn_error& why) {
      throw permanent_failure{why.what()};
    }
    return write_json(output.name(), json);
  }

private:
  bool write_json(std::string_view output, std::string_view json);
  [[nodiscard]] bool goes_on() const noexcept;

  std::string key_;
  std::uint32_t attempts_;
  std::stop_token stop_;
  std::string last_progress_;
  std::string step_key_;
  std::weak_ptr<running_call> running_;
};

}  // namespace posthorn
