#include "durable/activities/activity_threads.hpp"

#include "base/exception_text.hpp"
#include "broker/node_context.hpp"
#include "durable/activities/stored_calls.hpp"
#include "durable/calls/call_heartbeat.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/turns/turn.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <utility>

namespace posthorn {

// The exception stays on this thread, because KJ aborts if another thread destroys one of its own.
calls::attempt_end run_attempt(running_call& call, const activity_work& work, const queue_port& queue,
                               const crash_log& crashes) {
  using type = calls::attempt_end::type;
  try {
    const auto& message = *call.request.message;
    const message_in_progress in_case_of_crash{
        {crashes.file_for_signals(), queue.described, call.type, message, call.request.at, crashes.key()}};
    if (call.function) {
      call.function();
    } else {
      call.reply = work.run(call, message.body(), call.format);
    }
    return {type::done};
  } catch (const unreadable_message& thrown) {
    return {type::rejected, thrown.what()};
  } catch (const permanent_failure& thrown) {
    return {type::rejected, thrown.what()};
  } catch (const std::exception& thrown) {
    return {type::failed, exception_text(thrown), 0, &typeid(thrown), retryable_failure::delay_of(thrown)};
  } catch (...) {
    return {type::failed,
            current_exception_text("a handler threw an exception that is not a std::exception")};
  }
}

activity_threads::clock::time_point activity_threads::started_call::due() const {
  return heartbeat_timeout.count() == 0 ? stop_at
                                        : std::min(stop_at, call->alive_at.load() + heartbeat_timeout);
}

activity_threads::activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes)
    : node_{node}, work_{std::move(work)}, crashes_{std::move(crashes)} {}

void activity_threads::start_threads() {
  const std::lock_guard guard{mutex_};
  if (is_stopping_) return;
  if (!pool_) pool_.emplace(work_.threads);
  if (!watcher_.joinable()) watcher_ = std::jthread{[this](const std::stop_token& until) { watch(until); }};
}

void activity_threads::start(const std::shared_ptr<running_call>& call) {
  std::unique_lock lock{mutex_};
  waiting_.push_back(call);
  wake_thread(lock);
}

// Threads wake one at a time, so short calls share one. A wake-up for each call took 3 % of the CPU time of a run.
void activity_threads::wake_thread(std::unique_lock<std::mutex>& lock) {
  const bool wakes = !waiting_.empty() && !is_stopping_ && !std::exchange(is_waking_, true);
  lock.unlock();
  if (wakes) boost::asio::post(*pool_, [this] { run_waiting(); });
}

void activity_threads::run_waiting() {
  std::unique_lock lock{mutex_};
  is_waking_ = false;
  while (!waiting_.empty() && !is_stopping_) {
    const auto next = std::move(waiting_.front());
    waiting_.pop_front();
    // This call may block, so the others need another thread.
    wake_thread(lock);
    if (const auto wanted = next.lock()) run(wanted);
    lock.lock();
  }
}

void activity_threads::ask_to_stop(const calls::attempt& which) {
  const std::lock_guard guard{mutex_};
  const auto found = started_.find(&which);
  if (found == started_.end()) return;
  found->second.stop_at = {};
  found->second.is_unwanted = has_news_ = true;
  news_.notify_one();
}

void activity_threads::stop() {
  std::vector<std::shared_ptr<running_call>> running;
  {
    const std::lock_guard guard{mutex_};
    is_stopping_ = true;
    for (const auto& [address, started] : started_) running.push_back(started.call);
  }
  for (const auto& call : running) call->stop.request_stop();
  if (pool_) {
    pool_->stop();
    pool_->join();
  }
  watcher_ = {};
}

// The lease may have ended while the call waited for a thread. Returns false if the call must not start.
bool activity_threads::await_lease(journal& writes, const running_call& call) {
  bool has_asked = false;
  while (!writes.is_over() && !node_.stopping && call.end() == nullptr) {
    if (writes.has_lease()) return true;
    // A quiet node renews its lease only on request.
    if (!std::exchange(has_asked, true)) writes.when_leading([] {});
    std::this_thread::sleep_for(std::chrono::milliseconds{10});
    if (const std::lock_guard guard{mutex_}; is_stopping_) break;
  }
  return false;
}

void activity_threads::run(const std::shared_ptr<running_call>& call) {
  const auto queue = call->queue.lock();
  if (!queue || !await_lease(queue->origin->journal, *call)) return;
  const auto begun = clock::now();
  // Its actor is falling asleep.
  if (call->may_start && !call->may_start())
    return report(*call, {calls::attempt_end::type::unstarted}, calls::attempt::code_state::ended, begun);
  started_call started{call, queue->path, begun};
  if (call->timeout > 0) started.stop_at = begun + std::chrono::milliseconds{call->timeout};
  started.heartbeat_timeout = std::chrono::milliseconds{call->heartbeat_timeout};
  call->alive_at = begun;
  {
    const std::lock_guard guard{mutex_};
    if (is_stopping_ || !call->begin(node_.now())) return;
    if (started.due() != clock::time_point::max()) {
      has_news_ = true;
      news_.notify_one();
    }
    started_[call.get()] = std::move(started);
  }
  auto how = run_attempt(*call, work_, *queue, *crashes_);
  {
    const std::lock_guard guard{mutex_};
    started_.erase(call.get());
  }
  report(*call, std::move(how), calls::attempt::code_state::ended, begun);
}

void activity_threads::report(running_call& call, calls::attempt_end how, calls::attempt::code_state code,
                              clock::time_point begun) const {
  call.took = clock::now() - begun;
  call.finish(std::move(how), code);
  if (call.is_queue_woken->exchange(true)) return;
  if (const auto queue = call.queue.lock(); queue && !node_.stopping) queue->post(arrived{});
}

void activity_threads::time_out(const started_call& started, clock::time_point now) const {
  auto& call = *started.call;
  const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(now - started.begun).count();
  if (!started.is_unwanted) {
    auto why = started.stop_at <= now ? "the call timed out after " + std::to_string(took) + " ms"
                                      : report_missed_heartbeat(node_, call.activity, call.heartbeat_timeout);
    report(call, {calls::attempt_end::type::failed, std::move(why)}, calls::attempt::code_state::running,
           started.begun);
  }
  call.stop.request_stop();
}

void activity_threads::watch(const std::stop_token& until) {
  std::unique_lock lock{mutex_};
  while (!until.stop_requested()) {
    has_news_ = false;
    const auto now = clock::now();
    auto next = now + std::chrono::hours{1};
    std::vector<started_call> due;
    for (auto& [address, started] : started_) {
      if (started.due() <= now) {
        due.push_back(started);
        started.stop_at = clock::time_point::max();
        started.heartbeat_timeout = {};
      }
      next = std::min(next, started.due());
    }
    lock.unlock();
    for (const auto& one : std::exchange(due, {})) time_out(one, now);
    lock.lock();
    news_.wait_until(lock, until, next, [this] { return has_news_; });
  }
}

bool activity_threads::is_running(const std::string& call) const {
  const std::lock_guard guard{mutex_};
  return std::ranges::any_of(
      started_, [&](const auto& one) { return name_of_call(*one.second.call->request.message) == call; });
}

std::vector<problem> activity_threads::overdue(std::int64_t now) const {
  constexpr std::int64_t silence_max = 60'000;
  std::vector<problem> out;
  const std::lock_guard guard{mutex_};
  std::int64_t last_alive_at = 0;
  for (const auto& [address, started] : started_) {
    const auto& call = *started.call;
    // The time counts from the last heartbeat.
    const auto alive_for =
        std::chrono::duration_cast<std::chrono::milliseconds>(call.alive_at.load() - started.begun);
    const auto alive_at = call.begun_at().value_or(0) + alive_for.count();
    last_alive_at = std::max(last_alive_at, alive_at);
    const auto due = alive_at + work_.time_limit.count();
    if (work_.time_limit.count() == 0 || now <= due) continue;
    out.push_back({problem_kind::handler_stuck, started.path,
                   "a call of type '" + call.type + "' has run for more than " +
                       std::to_string(work_.time_limit.count()) + " ms",
                   node_.clock.date_of(due)});
  }
  if (waiting_.empty() || started_.empty() || started_.size() < work_.threads ||
      now <= last_alive_at + silence_max)
    return out;
  if (const auto& any = started_.begin()->second; any.call->function) {
    out.push_back({problem_kind::handler_stuck, any.path,
                   "local steps such as '" + any.call->type + "' have held all " +
                       std::to_string(work_.threads) +
                       " threads of their workflow for over a minute, and other steps wait. Give them a "
                       "timeout, or raise `steps_at_once`",
                   node_.clock.date_of(last_alive_at + silence_max)});
  }
  return out;
}

}  // namespace posthorn
