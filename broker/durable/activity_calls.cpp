#include "broker/durable/activity_calls.hpp"

#include "broker/durable/crash_log.hpp"
#include "broker/node_context.hpp"

#include <boost/asio/post.hpp>

#include <utility>

namespace posthorn {

activity_threads::activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes)
    : node_{node}, work_{std::move(work)}, crashes_{std::move(crashes)}, pool_{work_.threads} {}

void activity_threads::start(const std::shared_ptr<running_call>& call) {
  boost::asio::post(pool_, [this, weak = std::weak_ptr{call}] {
    if (const auto wanted = weak.lock()) run(*wanted);
  });
}

void activity_threads::stop() {
  pool_.stop();
  pool_.join();
}

void activity_threads::run(running_call& call) {
  const auto queue = call.queue.lock();
  if (!queue || queue->origin->journal.is_over() || node_.stopping) return;
  {
    const std::lock_guard guard{mutex_};
    started_[&call] = {queue->path, node_.now()};
  }
  const auto begun = std::chrono::steady_clock::now();
  try {
    const auto& message = *call.request.message;
    const message_in_progress in_case_of_crash{
        {crashes_->file_for_signals(), queue->described, call.type, message, call.request.at}};
    call.reply = work_.run(call.idempotency_key, call.request.attempts, message.body(), call.format);
  } catch (...) {
    call.failure = std::current_exception();
  }
  call.took = std::chrono::steady_clock::now() - begun;
  {
    const std::lock_guard guard{mutex_};
    started_.erase(&call);
  }
  call.has_ended = true;
  if (!node_.stopping) queue->post(arrived{});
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

}  // namespace posthorn
