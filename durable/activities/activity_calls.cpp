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

std::exception_ptr describe_current_exception() {
  try {
    throw;
  } catch (const unreadable_message& thrown) {
    return std::make_exception_ptr(unreadable_message{thrown.what()});
  } catch (const permanent_failure& thrown) {
    return std::make_exception_ptr(permanent_failure{thrown.what()});
  } catch (const std::exception& thrown) {
    return std::make_exception_ptr(attempt_failure{thrown.what(), &typeid(thrown)});
  } catch (...) {
    return std::make_exception_ptr(
        attempt_failure{"a handler threw an exception that is not a std::exception", nullptr});
  }
}

}  // namespace

std::string name_of_call(const envelope& message) {
  return name_of_call(reply_to_of(message.properties()).value_or(""),
                      correlation_id_of(message.properties()).value_or(""));
}

std::string name_of_call(std::string_view caller, std::string_view correlation) {
  return std::to_string(lasting_hash(correlation)) + '.' + std::to_string(lasting_hash(caller));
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

void wake_queue(const std::weak_ptr<queue_port>& queue) {
  if (const auto port = queue.lock(); port && !port->origin->node.stopping && !port->is_closed())
    port->post(arrived{});
}

void running_call::on_heartbeat(std::optional<std::string_view> text) {
  if (send_heartbeat) return send_heartbeat(text);
  const auto port = is_decided ? nullptr : queue.lock();
  if (!port) return;
  alive_at = std::chrono::steady_clock::now();
  {
    const std::lock_guard guard{progress_mutex};
    last_progress.at = port->origin->node.clock.date();
    if (text) last_progress.text = *text;
    if (is_unsaved.exchange(true)) return;
  }
  wake_queue(queue);
}

running_call::progress running_call::take_progress(std::int64_t now) {
  next_save_at = now + call_heartbeat::interval;
  const std::lock_guard guard{progress_mutex};
  is_unsaved = false;
  return last_progress;
}

activity_threads::clock::time_point activity_threads::started_call::due() const {
  return heartbeat_timeout.count() == 0 ? stop_at
                                        : std::min(stop_at, call->alive_at.load() + heartbeat_timeout);
}

activity_threads::activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes)
    : node_{node},
      work_{std::move(work)},
      crashes_{std::move(crashes)},
      pool_{work_.threads},
      watcher_{[this](const std::stop_token& until) { watch(until); }} {}

void activity_threads::start(const std::shared_ptr<running_call>& call) {
  std::unique_lock lock{mutex_};
  waiting_.push_back(call);
  wake_thread(lock);
}

// Threads wake one at a time, so short calls share one. A wake-up for each call took 3 % of the CPU time of a run.
void activity_threads::wake_thread(std::unique_lock<std::mutex>& lock) {
  const bool wakes = !waiting_.empty() && !std::exchange(is_waking_, true);
  lock.unlock();
  if (wakes) boost::asio::post(pool_, [this] { run_waiting(); });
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

bool activity_threads::abandon(running_call& call) {
  if (call.is_decided.exchange(true)) return false;
  call.failure = std::make_exception_ptr(std::runtime_error{"the call was cancelled"});
  call.has_ended = true;
  const std::lock_guard guard{mutex_};
  if (const auto found = started_.find(&call); found != started_.end()) found->second.stop_at = {};
  has_news_ = true;
  news_.notify_one();
  return true;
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
bool activity_threads::await_lease(journal& writes, const running_call& call) {
  bool has_asked = false;
  while (!writes.is_over() && !node_.stopping && !call.is_decided) {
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
  started_call started{call, queue->path, node_.now(), clock::now()};
  const auto begun = started.begun;
  const auto own_or = [](std::int64_t own, std::chrono::milliseconds otherwise) {
    return std::min(own != 0 ? std::chrono::milliseconds{own} : otherwise, call_time_max);
  };
  if (const auto timeout = own_or(call->options.timeout, work_.timeout); timeout.count() > 0)
    started.stop_at = begun + timeout;
  started.heartbeat_timeout = own_or(call->options.heartbeat_timeout, work_.heartbeat_timeout);
  call->alive_at = begun;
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
    if (started.due() != clock::time_point::max()) {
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
    reply = work_.run(*call, message.body(), call->format);
  } catch (...) {
    failure = describe_current_exception();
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
  if (call.is_queue_woken && call.is_queue_woken->exchange(true)) return;
  if (const auto queue = call.queue.lock(); queue && !node_.stopping) queue->post(arrived{});
}

void activity_threads::time_out(const started_call& started, clock::time_point now) const {
  auto& call = *started.call;
  const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(now - started.begun).count();
  const std::runtime_error why{
      started.stop_at <= now
          ? "the call timed out after " + std::to_string(took) + " ms"
          : report_missed_heartbeat(node_, call.activity, started.heartbeat_timeout.count())};
  end(call, {}, std::make_exception_ptr(why), started.begun);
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
      started_, [&](const auto& one) { return name_of_call(*one.first->request.message) == call; });
}

std::vector<problem> activity_threads::overdue() const {
  std::vector<problem> out;
  const std::lock_guard guard{mutex_};
  for (const auto& [call, started] : started_) {
    // The time counts from the last heartbeat.
    const auto alive_for =
        std::chrono::duration_cast<std::chrono::milliseconds>(call->alive_at.load() - started.begun);
    const auto due = started.at + alive_for.count() + work_.time_limit.count();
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
  if (remote_) return;
  for (const auto& [at, call] : calls_) abandon(*call);
}

running_call* queue_calls::find(sequence at) const {
  const auto found = calls_.find(at);
  return found == calls_.end() ? nullptr : found->second.get();
}

std::shared_ptr<running_call> queue_calls::take(sequence at) {
  const auto call = calls_.extract(at);
  return call ? std::move(call.mapped()) : nullptr;
}

void queue_calls::start(running_call& call, std::uint64_t kinds_version) {
  // The last heartbeat from a lost worker may not be stored yet.
  if (!call.is_unsaved) call.last_progress.text = stored.progress_of(call.idempotency_key);
  call.earlier_progress = call.last_progress.text;
  if (remote_) return remote_->start(call, kinds_version);
  call.is_queue_woken = is_woken;
  if (threads_) threads_->start(call.shared_from_this());
}

void queue_calls::withdraw_all() {
  for (const auto& [at, call] : calls_) remote_->withdraw(*call);
}

bool queue_calls::withdraw(sequence at) {
  auto* const call = find(at);
  if (call != nullptr && call->is != running_call::stage::undecided && !remote_->withdraw(*call))
    return false;
  calls_.erase(at);
  return true;
}

bool queue_calls::abandon(running_call& call) {
  if (remote_) return remote_->abandon(call);
  return threads_ && call.is == running_call::stage::started && threads_->abandon(call);
}

void queue_calls::keep_progress(std::shared_ptr<running_call> call) {
  if (call->is_unsaved) ended_unsaved_.push_back(std::move(call));
}

std::shared_ptr<running_call> queue_calls::next_unsaved(std::int64_t now) {
  if (!ended_unsaved_.empty()) {
    auto call = std::move(ended_unsaved_.back());
    ended_unsaved_.pop_back();
    return call;
  }
  for (const auto& [at, call] : calls_) {
    if (call->is_unsaved && call->next_save_at <= now) return call;
  }
  return nullptr;
}

std::optional<std::int64_t> queue_calls::next_due() const {
  auto first = remote_ ? remote_->next_due() : std::nullopt;
  for (const auto& [at, call] : calls_) {
    if (call->is_unsaved) first = std::min(first.value_or(INT64_MAX), call->next_save_at);
  }
  return first;
}

std::size_t queue_calls::long_call_count() const {
  return static_cast<std::size_t>(std::ranges::count_if(
      calls_, [](const auto& one) { return one.second->next_save_at != 0 && !one.second->has_ended; }));
}

bool queue_calls::cancel(const envelope& order) {
  auto name = name_of_call(order);
  bool was_running = false;
  for (const auto& [at, call] : calls_) {
    if (name_of_call(*call->request.message) != name) continue;
    was_running = was_running || runs_outside_turns() || call->is == running_call::stage::undecided;
    abandon(*call);
    if (!call->ticket.empty()) call->is = running_call::stage::dropped;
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
