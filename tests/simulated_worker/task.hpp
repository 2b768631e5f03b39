// One task in a simulated worker. Its thread runs only while the test's thread waits for it, so a seed repeats.
#pragma once

#include "durable/turns/turn.hpp"
#include "durable/workers/protocol/frame.hpp"
#include "durable/workers/worker_side/worker_task.hpp"

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

namespace simulated_worker {

using posthorn::workers::fields, posthorn::workers::item;

// Returns the item as the other side gets it.
inline item through_frame(const item& sent) {
  auto items = posthorn::workers::decode_frame(posthorn::workers::encode_frame({&sent, 1}));
  if (!items) throw posthorn::workers::invalid_item{items.error().text};
  return std::move(items->front());
}

class task final : public posthorn::workers::worker_task {
public:
  static inline thread_local task* current = nullptr;

  // Runs the code until it waits or ends, as do `on_value`, `on_time` and `abort`.
  task(item given, const std::function<void(task&)>& code, std::vector<item>& out)
      : given_{std::move(given)}, out_{out} {
    // Such a task never waits, and a thread would only cost time.
    if (fields{given_}.text("do") == "run" && !fields{given_}.flag("more")) {
      run(code);
      return;
    }
    std::unique_lock held{mutex_};
    thread_ = std::jthread{[this, code] {
      current = this;
      run(code);
      const std::lock_guard guard{mutex_};
      is_running_ = false;
      switched_.notify_one();
    }};
    switched_.wait(held, [this] { return !is_running_; });
  }
  ~task() override {
    is_killed_ = true;
    ignores_abort_ = false;
    abort();
  }

  [[nodiscard]] bool has_ended() const { return has_ended_; }
  // Returns the length of a sleep once, after its start.
  [[nodiscard]] std::optional<std::chrono::milliseconds> take_sleep() {
    return std::exchange(sleep_, std::nullopt);
  }
  void on_value(item value) {
    value_ = std::move(value);
    switch_threads();
  }
  void on_time() { switch_threads(); }
  void abort() {
    if (has_ended_) return;
    abort_.request_stop();
    if (!ignores_abort_) switch_threads();
  }

  // --- for the code ---

  [[nodiscard]] const item& content() const override { return given_; }
  [[nodiscard]] std::chrono::milliseconds age() const override { return slept_; }
  [[nodiscard]] std::stop_token abort_token() const override { return abort_.get_token(); }
  [[nodiscard]] item read(boost::json::object request) override {
    request["t"] = "read";
    request["id"] = ++read_count_;
    send({std::move(request)}, /*is_last=*/false);
    if (!wait()) throw posthorn::workers::task_aborted{};
    if (fields{value_}.has("error")) throw posthorn::turn_error{std::string{fields{value_}.text("error")}};
    return std::move(value_);
  }
  void send(item out, bool is_last) override {
    out.head["grant"] = given_.head.at("grant");
    if (is_last) out.head["end"] = true;
    out_.push_back(through_frame(out));
    has_sent_end_ = has_sent_end_ || is_last;
  }
  bool sleep(std::chrono::milliseconds time) {
    sleep_ = time;
    slept_ += time;
    return wait();
  }
  // Returns false if its process has ended.
  bool sleep_through(std::chrono::milliseconds time) {
    ignores_abort_ = true;
    (void)sleep(time);
    ignores_abort_ = false;
    return !is_killed_;
  }

  bool kills_worker = false;

private:
  void run(const std::function<void(task&)>& code) {
    code(*this);
    if (!has_sent_end_) send({boost::json::object{{"t", "end"}}}, /*is_last=*/false);
    has_ended_ = true;
  }

  // Returns false after an abort.
  bool wait() {
    if (!abort_.stop_requested()) switch_threads();
    return !abort_.stop_requested();
  }

  // Lets the other thread run, and blocks until that switches back.
  void switch_threads() {
    std::unique_lock held{mutex_};
    const bool own = std::exchange(is_running_, !is_running_);
    switched_.notify_one();
    switched_.wait(held, [this, own] { return is_running_ == own; });
  }

  const item given_;
  std::vector<item>& out_;
  item value_;
  std::optional<std::chrono::milliseconds> sleep_;
  std::chrono::milliseconds slept_{0};
  std::stop_source abort_;
  int read_count_ = 0;
  bool has_sent_end_ = false, has_ended_ = false, ignores_abort_ = false, is_killed_ = false;
  std::mutex mutex_;
  std::condition_variable switched_;
  bool is_running_ = true;  // the task's thread has the turn
  std::jthread thread_;
};

}  // namespace simulated_worker
