#include "durable/workers/worker_side/call_tasks.hpp"

#include "base/exception_text.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/outputs/attempt_output.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workers/protocol/binary_text.hpp"
#include "durable/workers/protocol/run_fields.hpp"
#include "durable/workflows/function_calls.hpp"

#include <capnp/any.h>
#include <capnp/message.h>

#include <algorithm>
#include <utility>

namespace posthorn::workers {

namespace {

// This class sends only the last heartbeat of each interval. Any thread may add one, also after `close`.
class heartbeat_sender {
public:
  heartbeat_sender(worker_task& task, std::int64_t timeout)
      : task_{&task}, interval_{timeout == 0 ? interval_max : std::min(timeout / 4, interval_max)} {}

  void add(std::optional<std::string_view> progress) {
    const std::lock_guard guard{mutex_};
    if (task_ == nullptr) return;
    if (progress) progress_ = *progress;
    const bool was_unsent = std::exchange(is_unsent_, true);
    if (next_at_ <= clock::now()) return send();
    if (!timer_.joinable())
      timer_ = std::jthread{[this](const std::stop_token& until) { send_later(until); }};
    if (!was_unsent) news_.notify_one();
  }

  // Call it before the result, so that the next attempt gets the last progress.
  void close() {
    const std::lock_guard guard{mutex_};
    send();
    task_ = nullptr;
  }

private:
  using clock = std::chrono::steady_clock;
  static constexpr std::int64_t interval_max = 200;

  // The caller holds the lock.
  void send() {
    if (!std::exchange(is_unsent_, false)) return;
    item out;
    out.head["t"] = "progress";
    if (progress_) out.head["body"] = out.add_body(std::as_bytes(std::span{*progress_}));
    progress_.reset();
    next_at_ = clock::now() + interval_;
    task_->send(std::move(out), /*is_last=*/false);
  }

  void send_later(const std::stop_token& until) {
    std::unique_lock lock{mutex_};
    while (news_.wait(lock, until, [this] { return is_unsent_; })) {
      const auto due = next_at_;
      news_.wait_until(lock, until, due, [] { return false; });
      send();
    }
  }

  std::mutex mutex_;   // guards all fields
  worker_task* task_;  // null after `close`
  const std::chrono::milliseconds interval_;
  clock::time_point next_at_{};
  std::optional<std::string> progress_;
  bool is_unsent_ = false;
  std::condition_variable_any news_;
  std::jthread timer_;
};

// This class sends what the code writes to outputs. Its thread starts with the first value.
class output_sender {
public:
  explicit output_sender(worker_task& task) : task_{task} {}
  ~output_sender() { output->close(); }
  output_sender(const output_sender&) = delete;
  output_sender& operator=(const output_sender&) = delete;

  // Call it before the result. It waits until the node has all values.
  void finish() {
    {
      const std::lock_guard guard{state_->mutex};
      state_->start = nullptr;
    }
    thread_ = {};
  }

private:
  // The code's threads may outlive the task.
  struct shared_state {
    std::mutex mutex;  // guards the rest
    std::condition_variable_any changed;
    std::function<void()> start;
    bool has_news = false;
  };

  void run(const std::stop_token& until) {
    constexpr std::chrono::milliseconds interval{50};
    for (bool is_last = false; !is_last;) {
      const auto next_at = std::chrono::steady_clock::now() + interval;
      is_last = until.stop_requested();
      send();
      std::unique_lock lock{state_->mutex};
      state_->changed.wait_until(lock, until, next_at, [] { return false; });
      if (!output->has_part())
        state_->changed.wait(lock, until, [this] { return std::exchange(state_->has_news, false); });
    }
  }

  void send() try {
    const auto part = output->take();
    if (!part) return;
    (void)task_.read({{"what", "write"}, {"values", part->json().at("values")}});
    output->on_stored();
  } catch (const task_aborted&) {
    output->close();
  } catch (const std::exception& e) {
    output->close(e.what());
  }

  [[nodiscard]] outputs::attempt_output::settings settings() {
    state_->start = [this] {
      if (!thread_.joinable()) thread_ = std::jthread{[this](const std::stop_token& until) { run(until); }};
    };
    return {.check =
                [](std::string_view name, std::string_view json) {
                  const auto why = problem_of_output_value(json);
                  return why.empty() ? why : "a value of the output '" + std::string{name} + "' " + why;
                },
            .wake =
                [state = state_] {
                  const std::lock_guard guard{state->mutex};
                  state->has_news = true;
                  if (state->start) state->start();
                  state->changed.notify_one();
                }};
  }

  worker_task& task_;
  const std::shared_ptr<shared_state> state_ = std::make_shared<shared_state>();
  std::jthread thread_;

public:
  const std::shared_ptr<outputs::attempt_output> output =
      std::make_shared<outputs::attempt_output>(settings());
};

std::shared_ptr<running_call> running_call_in(const fields& task) {
  auto call = std::make_shared<running_call>();
  call->request.attempts = static_cast<std::uint16_t>(task.number_or("attempts"));
  call->idempotency_key = task.text("key");
  call->traceparent = task.text_or("traceparent");
  if (task.has("progress")) {
    const auto progress = task.body("progress");
    call->earlier_progress.assign(reinterpret_cast<const char*>(progress.data()), progress.size());
  }
  return call;
}

// The function has had its effect, so another attempt would only repeat it.
item final_call_failure(const std::string& why) {
  auto out = result_with_reason("failed", why);
  out.head["final"] = true;
  return out;
}

item result_of_returned_call(capnp::MessageBuilder& made) try {
  // The copy below is recursive, so the depth is checked first.
  if (const auto checked = check_tree(flat_bytes(made)); !checked)
    return final_call_failure("the result " + checked.error().text);
  capnp::MallocMessageBuilder compact;
  compact.setRoot(made.getRoot<capnp::AnyPointer>().asReader());
  const auto flat = flat_bytes(compact);
  if (flat.size() > body_size_max) {
    return final_call_failure("the result has " + std::to_string(flat.size()) +
                              " bytes, and a worker may send at most " + std::to_string(body_size_max));
  }
  item out{.head = {{"t", "result"}, {"verdict", "done"}}};
  out.head["body"] = out.add_body(flat);
  return out;
} catch (...) {
  return final_call_failure("the result cannot be stored: " + current_exception_text());
}

item result_of_function(const workflows::value_ptr& result) {
  item out{.head = {{"t", "result"}, {"verdict", "done"}}};
  if (!result) return out;
  if (result->body.size() > body_size_max) {
    return final_call_failure("the result has " + std::to_string(result->body.size()) +
                              " bytes, and a worker may send at most " + std::to_string(body_size_max));
  }
  out.head["typeId"] = std::to_string(result->type);
  out.head["body"] = out.add_body(result->body);
  return out;
}

item result_of_code(const std::function<item()>& code) {
  try {
    return code();
  } catch (const unreadable_message& unreadable) {
    return result_with_reason("rejected", unreadable.what());
  } catch (const permanent_failure& failure) {
    return result_with_reason("rejected", failure.what());
  } catch (const retryable_failure& failure) {
    return with_retry_delay(result_with_reason("failed", exception_text(failure)), failure);
  } catch (...) {
    return result_with_reason("failed", current_exception_text());
  }
}

// Returns nullopt if the task was aborted before the start.
std::optional<item> run_with_heartbeats(worker_task& task, running_call& call,
                                        const std::function<item()>& code) {
  const auto heartbeats =
      std::make_shared<heartbeat_sender>(task, fields{task.content()}.number_or("heartbeatTimeout"));
  call.send_heartbeat = [heartbeats](std::optional<std::string_view> progress) { heartbeats->add(progress); };
  const std::stop_callback on_abort{task.abort_token(), [&call] { call.stop.request_stop(); }};
  if (call.stop.stop_requested()) return std::nullopt;
  output_sender values{task};
  call.output = values.output;
  auto result = result_of_code(code);
  values.finish();
  heartbeats->close();
  return result;
}

}  // namespace

void run_call_task(const actor_kind& kind, worker_task& task) {
  const fields given{task.content()};
  if (!kind.activity.compute || kind.find_handler(given.text("type")) == nullptr)
    throw invalid_item{"its activity '" + kind.name + "' has no function for this type of request"};
  const auto call = running_call_in(given);
  call->request.message = make_envelope("", given.text("actor"), given.body("properties"),
                                        /*persistent=*/true, given.body("body"));
  call->format = body_format_of(*call->request.message);
  auto result = run_with_heartbeats(task, *call, [&] {
    capnp::MallocMessageBuilder made;
    kind.activity.compute(*call, call->request.message->body(), call->format, made);
    return result_of_returned_call(made);
  });
  // A function that was asked to stop may return before its work is complete.
  if (result && !call->stop.stop_requested()) task.send(std::move(*result), /*is_last=*/true);
}

void run_function(const workflows::local_function& function, worker_task& task) {
  const fields given{task.content()};
  const auto call = running_call_in(given);
  call->step_key = given.text_or("stepKey");
  const auto undone =
      given.has("stepResult") ? recorded_value_in(given, "stepResult", "stepResultTypeId") : nullptr;
  task.allow_blocking();
  auto result = run_with_heartbeats(
      task, *call, [&] { return result_of_function(workflows::call_function(function, *call, undone)); });
  if (result) task.send(std::move(*result), /*is_last=*/true);
}

}  // namespace posthorn::workers
