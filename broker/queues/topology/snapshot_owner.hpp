// The way in which the owner of a published value changes it: copy, write, publish, answer.
//
//   copy      the requests that have arrived change a copy of the value: this is a step
//   write     the committer makes the step durable; requests that arrive meanwhile wait for the next step
//   publish   the copy becomes the snapshot that everybody reads
//   answer    whoever asked is answered, and finds in the snapshot what the answer says
//
// When a step cannot be made durable, its copy is dropped, and nothing has happened.
//
//   idle --begin_step--> writing --on_written--> idle
//
// When a handler throws, the snapshot is still whole, and `resume_step` goes on from it. A step that was not written is dropped,
// and its requests are tried again one by one, so that only the request that causes the failure is rejected. A step that was
// written has to be published and answered all the same.
//
// The logic of a worker (actors/worker.hpp) derives from this class, and posts requests to itself by `add`.
//
// Threads   none: it belongs to one actor.
#pragma once

#include "base/result.hpp"
#include "broker/messages.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

namespace posthorn {

template <class Request, class Step>
class snapshot_owner {
public:
  // The requests that have arrived together are one step.
  void on_idle() {
    if (!step_ && !going_on_ && !waiting_.empty()) begin_step();
  }
  void on_tick(const tick&) {
    going_on_ = false;
    on_idle();
  }

protected:
  // The number of the tick that begins the next step. An actor with timers of its own gives them other numbers.
  static constexpr std::uint64_t next_step_tick = 1;

  snapshot_owner() = default;
  ~snapshot_owner() = default;

  // A new actor works on this value. The committer answers to it what its predecessor sent.
  void take_over(worker_actor::pointer self) {
    self_ = self;
    going_on_ = false;  // a tick that the predecessor had set has ended with it
  }

  void add(Request request) { waiting_.push_back(std::move(request)); }
  // The request is the first of the next step, or of this one if it has room.
  void add_first(Request request) { waiting_.push_front(std::move(request)); }

  // The committer has written the step, or could not.
  void on_written(const std::optional<error>& failed) {
    if (!step_) return;
    if (!failed) return finish();
    phase_ = phase::unwritten;
    undo(*step_, *failed);
    step_.reset();
  }

  // Completes or drops the step in which a handler has thrown, if there is one. Without `may_retry`, the request of a step
  // that had only one is rejected.
  void resume_step(bool may_retry) {
    if (!step_ || phase_ == phase::writing) return;
    if (phase_ == phase::written) return finish();
    auto step = take_step();
    put_back(step, !may_retry && is_single_);
    single_count_ = waiting_.size();
  }

  // Begins the next step after the messages of others on this thread, or after the delay.
  void go_on(std::chrono::milliseconds delay = {}) {
    if (waiting_.empty() || std::exchange(going_on_, true)) return;
    if (delay.count() == 0) {
      self_->send(self_, tick{next_step_tick});
    } else {
      self_->delayed_send(self_, delay, tick{next_step_tick});
    }
  }

  // A step that found no room in the store is tried again after so long, if nobody else can try it.
  static constexpr std::chrono::milliseconds retry_delay{200};

  // --- the parts of the way that depend on the value, in their order ---

  // A step with a copy of the snapshot, and without requests.
  [[nodiscard]] virtual Step copy() const = 0;
  [[nodiscard]] virtual bool has_room(const Step& step) const = 0;
  // Changes the copy of the current step as the request says.
  virtual void apply(Request request) = 0;
  // Sends to the committer what has to be durable. False: nothing has to.
  virtual bool write(const Step& step) = 0;
  // These two are called again after a failure in either, and must skip what they have done.
  virtual void publish(Step& step) = 0;
  virtual void answer(Step& step) = 0;
  // Instead of the last two, when the step could not be made durable: answers that, and calls `go_on`.
  virtual void undo(Step& step, const error& why) = 0;
  // A handler has thrown before the step was written. Puts its requests at the head of the next one, or rejects them.
  virtual void put_back(Step& step, bool rejects) = 0;

  worker_actor::pointer self_ = nullptr;  // the actor that works on this value now
  std::deque<Request> waiting_;
  std::optional<Step> step_;  // the current one; nothing: idle

private:
  enum class phase : std::uint8_t { unwritten, writing, written };

  void begin_step() {
    step_.emplace(copy());
    phase_ = phase::unwritten;
    is_single_ = single_count_ != 0;
    if (is_single_) single_count_ = std::min(single_count_, waiting_.size()) - 1;
    while (!waiting_.empty() && has_room(*step_)) {
      Request request = std::move(waiting_.front());
      waiting_.pop_front();
      apply(std::move(request));
      if (is_single_) break;
    }
    if (!write(*step_)) return finish();
    phase_ = phase::writing;
  }

  void finish() {
    phase_ = phase::written;
    publish(*step_);
    answer(*step_);
    step_.reset();
    go_on();
  }

  Step take_step() {
    Step step = std::move(*step_);
    step_.reset();
    return step;
  }

  phase phase_ = phase::unwritten;  // of the current step
  std::size_t single_count_ = 0;    // the number of further steps that take only one request
  bool is_single_ = false;          // the current step does
  bool going_on_ = false;           // a tick will begin the next step
};

}  // namespace posthorn
