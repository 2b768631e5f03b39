#include "durable/activities/activity_calls.hpp"

#include "broker/node_context.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace posthorn {

namespace {

constexpr std::chrono::milliseconds call_time_max = std::chrono::years{100};

// The value of such an entry is the sequence of the cancellation.
std::string cancellation_key(std::string_view call = {}) {
  return (actor_entry::map_tag + std::string{"cancelled"} + '\0').append(call);
}

}  // namespace

std::string name_of_call(const envelope& message) {
  return std::to_string(lasting_hash(correlation_id_of(message.properties()).value_or(""))) + '.' +
         std::to_string(lasting_hash(reply_to_of(message.properties()).value_or("")));
}

std::int64_t end_of_wait(std::int64_t cancelled_at, std::chrono::milliseconds time_limit) {
  return cancelled_at + (time_limit.count() > 0 ? time_limit : call_time_max).count();
}

std::int64_t announce_time_limit(raw_turn& turn, const requests::options& cancellation) {
  const auto deadline = end_of_wait(cancellation.cancelled_at, turn.context().kind.activity.time_limit);
  if (deadline == cancellation.deadline) return deadline;
  const auto run = turn.caller();
  const field_table headers{{std::string{requests::deadline_header}, field_value::of_long(deadline)}};
  turn.post_status(run.to, requests::pending_type, {.correlation = run.correlation, .headers = &headers});
  return deadline;
}

activity_threads::activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes)
    : node_{node},
      work_{std::move(work)},
      crashes_{std::move(crashes)},
      pool_{work_.threads},
      watcher_{[this](const std::stop_token& until) { watch(until); }} {}

void activity_threads::start(const std::shared_ptr<running_call>& call) {
  boost::asio::post(pool_, [this, weak = std::weak_ptr{call}] {
    if (const auto wanted = weak.lock()) run(wanted);
  });
}

void activity_threads::abandon(running_call& call) {
  if (call.is_decided.exchange(true)) return;
  call.failure = std::make_exception_ptr(std::runtime_error{"the call was cancelled"});
  call.has_ended = true;
  const std::lock_guard guard{mutex_};
  if (const auto found = started_.find(&call); found != started_.end()) found->second.stop_at = {};
  has_news_ = true;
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
  pool_.stop();
  pool_.join();
  watcher_ = {};
}

// The lease may have ended while the call waited for a thread. Returns false if the call must not start.
bool activity_threads::await_lease(const journal& writes, const running_call& call) {
  while (!writes.is_over() && !node_.stopping && !call.is_decided) {
    if (writes.has_lease()) return true;
    std::this_thread::sleep_for(std::chrono::milliseconds{10});
    if (const std::lock_guard guard{mutex_}; is_stopping_) break;
  }
  return false;
}

void activity_threads::run(const std::shared_ptr<running_call>& call) {
  const auto queue = call->queue.lock();
  if (!queue || !await_lease(queue->origin->journal, *call)) return;
  started_call started{call, queue->path, node_.now(), clock::now()};
  const auto begun = started.begun;
  if (work_.timeout.count() > 0) started.stop_at = begun + std::min(work_.timeout, call_time_max);
  if (call->deadline != 0) {
    const auto now = node_.clock.date();
    if (call->deadline <= now)
      return end(*call, {}, std::make_exception_ptr(std::runtime_error{"the deadline has passed"}), begun);
    started.stop_at = std::min(
        started.stop_at, begun + std::min(std::chrono::milliseconds{call->deadline - now}, call_time_max));
  }
  {
    const std::lock_guard guard{mutex_};
    if (is_stopping_ || call->is_decided) return;
    if (started.stop_at != clock::time_point::max()) {
      has_news_ = true;
      news_.notify_one();
    }
    started_[call.get()] = std::move(started);
  }
  activity_work::reply reply;
  std::exception_ptr failure;
  try {
    const auto& message = *call->request.message;
    const message_in_progress in_case_of_crash{{crashes_->file_for_signals(), queue->described, call->type,
                                                message, call->request.at, crashes_->key()}};
    reply = work_.run(call->idempotency_key, call->request.attempts, call->stop.get_token(), message.body(),
                      call->format);
  } catch (...) {
    failure = std::current_exception();
  }
  {
    const std::lock_guard guard{mutex_};
    started_.erase(call.get());
  }
  end(*call, std::move(reply), std::move(failure), begun);
}

void activity_threads::end(running_call& call, activity_work::reply reply, std::exception_ptr failure,
                           clock::time_point begun) const {
  if (call.is_decided.exchange(true)) return;
  call.reply = std::move(reply);
  call.failure = std::move(failure);
  call.took = clock::now() - begun;
  call.has_ended = true;
  if (const auto queue = call.queue.lock(); queue && !node_.stopping) queue->post(arrived{});
}

void activity_threads::watch(const std::stop_token& until) {
  std::unique_lock lock{mutex_};
  while (!until.stop_requested()) {
    has_news_ = false;
    const auto now = clock::now();
    auto next = now + std::chrono::hours{1};
    std::vector<started_call> due;
    for (auto& [address, started] : started_) {
      if (started.stop_at <= now) {
        due.push_back(started);
        started.stop_at = clock::time_point::max();
      }
      next = std::min(next, started.stop_at);
    }
    lock.unlock();
    for (const auto& one : std::exchange(due, {})) {
      const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(now - one.begun).count();
      const std::runtime_error why{"the call timed out after " + std::to_string(took) + " ms"};
      end(*one.call, {}, std::make_exception_ptr(why), one.begun);
      one.call->stop.request_stop();
    }
    lock.lock();
    news_.wait_until(lock, until, next, [this] { return has_news_; });
  }
}

bool activity_threads::is_running(const std::string& call) const {
  const std::lock_guard guard{mutex_};
  return std::ranges::any_of(
      started_, [&](const auto& one) { return name_of_call(*one.first->request.message) == call; });
}

std::vector<problem> activity_threads::overdue() const {
  std::vector<problem> out;
  const std::lock_guard guard{mutex_};
  for (const auto& [call, started] : started_) {
    const auto due = started.at + work_.time_limit.count();
    if (work_.time_limit.count() == 0 || node_.now() <= due) continue;
    out.push_back({problem_kind::handler_stuck, started.path,
                   "a call of type '" + call->type + "' has run for more than " +
                       std::to_string(work_.time_limit.count()) + " ms",
                   node_.clock.date_of(due)});
  }
  return out;
}

// Another node, or this one after a rebuild, runs the calls again.
queue_calls::~queue_calls() {
  for (const auto& [at, call] : calls_) threads_->abandon(*call);
}

running_call* queue_calls::find(sequence at) const {
  const auto found = calls_.find(at);
  return found == calls_.end() ? nullptr : found->second.get();
}

void queue_calls::start(std::shared_ptr<running_call> call) {
  threads_->start(call);
  const auto at = call->request.at;
  calls_[at] = std::move(call);
}

std::chrono::nanoseconds queue_calls::erase(sequence at) {
  const auto call = calls_.extract(at);
  return call ? call.mapped()->took : std::chrono::nanoseconds{0};
}

bool queue_calls::cancel(const envelope& order) {
  auto name = name_of_call(order);
  bool was_running = false;
  for (const auto& [at, call] : calls_) {
    if (name_of_call(*call->request.message) != name) continue;
    threads_->abandon(*call);
    was_running = true;
  }
  cancelled_.insert(std::move(name));
  return was_running;
}

void queue_calls::record_cancellation(const delivery& order, const mailbox& box) {
  const auto key = cancellation_key(name_of_call(*order.message));
  // The mailbox may never become empty. A call is older than its cancellation, so records before the oldest message
  // are stale. Keys are hashes, and so each sweep begins at another one.
  constexpr std::size_t sweep_interval = 64;
  if (++recorded_count_ % sweep_interval == 0) {
    const auto oldest = box.oldest();
    for (const auto& from : {std::string{}, key}) {
      for (auto& one : entries_.page(cancellation_key(), from, 2 * sweep_interval)) {
        expects(one.value.size() == sizeof(std::uint64_t), "a cancellation is stored as its sequence");
        if (big_endian::load<std::uint64_t>(one.value.data()) < oldest.value)
          entries_.set(std::move(one.key), std::nullopt);
      }
    }
  }
  std::string at;
  big_endian::append(at, order.at.value);
  const auto bytes = std::as_bytes(std::span{at});
  entries_.set(key, actor_entries::value{bytes.begin(), bytes.end()});
  has_records_ = true;
}

bool queue_calls::erase_cancellations() {
  if (!has_records()) return false;
  entries_.erase_prefix(cancellation_key());
  has_records_ = false;
  return true;
}

bool queue_calls::has_records() const {
  if (!has_records_) has_records_ = !entries_.page(cancellation_key(), {}, 1).empty();
  return *has_records_;
}

bool queue_calls::is_cancelled(const envelope& request) const {
  if (cancelled_.empty() && !has_records()) return false;
  const auto name = name_of_call(request);
  return cancelled_.contains(name) || entries_.get(cancellation_key(name));
}

}  // namespace posthorn
