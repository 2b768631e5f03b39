// One attempt of an activity's call or of a local step, with all that its code may read and report.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "durable/calls/attempt.hpp"
#include "durable/kinds/actor_kind.hpp"

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>

namespace posthorn {

// Makes an actor check its calls, unless it has ended.
void wake_queue(const std::weak_ptr<queue_port>& queue);

struct running_call : calls::attempt, std::enable_shared_from_this<running_call> {
  struct progress {
    std::int64_t at = 0;  // by the wall clock
    std::string text{};
  };

  // Any thread may call it. Without a text, the progress stays the same.
  void on_heartbeat(std::optional<std::string_view> text);
  // Returns the last heartbeat, which then counts as stored.
  [[nodiscard]] progress take_progress(std::int64_t now);
  // Appends a JSON value to an output of the run. It blocks while many values wait for the store. Returns false after a stop.
  // Throws `permanent_failure` for a bad value or output. Any thread of the code may call it.
  bool write(std::string_view name, std::string_view json);

  // fixed before the attempt starts
  delivery request;
  body_format format = body_format::capnp;
  std::string idempotency_key, activity, type, earlier_progress, traceparent;
  std::int64_t timeout = 0, heartbeat_timeout = 0;  // in milliseconds; 0: none
  std::weak_ptr<queue_port> queue;
  // True from the end of an attempt until its queue checks its calls, so that those which end together wake it once.
  std::shared_ptr<std::atomic<bool>> is_queue_woken;
  std::function<void(std::optional<std::string_view>)> send_heartbeat;  // null for an activity in the node
  // Only the function of a step has these three. `function` then takes the place of the activity's code.
  std::function<void()> function;
  std::function<bool()> may_start;
  std::string step_key;  // of the step that it undoes

  std::stop_source stop;
  std::atomic<bool> can_notice_stop{
      false};  // The code has the stop token, or a heartbeat has returned false.
  // The carrier sets these two before it reports `done`.
  activity_work::reply reply;
  std::atomic<std::chrono::nanoseconds> took{};

  std::int64_t next_save_at = 0;  // used only by the actor
  std::atomic<std::chrono::steady_clock::time_point> alive_at{};
  std::atomic<bool> is_unsaved{false};
  std::mutex progress_mutex;  // guards the next one
  progress last_progress;
};

}  // namespace posthorn
