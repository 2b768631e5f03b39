#include "durable/workers/node_side/served_queries.hpp"

#include "broker/node_context.hpp"
#include "durable/workers/node_side/actor_items.hpp"

namespace posthorn::workers {

std::uint64_t served_queries::add(envelope_ptr message) {
  query next{++last_number_, std::move(message), channel_.actor.node.now()};
  if (next.message) next.failure = why_too_large(*next.message);
  auto& list = next.failure.empty() ? waiting_ : ended_;
  list.push_back(std::move(next));
  return last_number_;
}

void served_queries::add_check(std::shared_ptr<const actor_state> candidate) {
  add(nullptr);
  waiting_.back().candidate = std::move(candidate);
}

void served_queries::start_waiting() {
  for (; !waiting_.empty() && open_.size() < open_max; waiting_.pop_front()) {
    auto& next = waiting_.front();
    auto spec = channel_.new_spec(lane::queries);
    spec.isolated = isolation_after(next.losses);
    spec.patience = spec.timeout - std::chrono::milliseconds{channel_.actor.node.now() - next.asked_at};
    if (spec.patience.count() <= 0) {
      fail_without_answer(next);
      ended_.push_back(std::move(next));
      continue;
    }
    std::vector<turn_request> requests;
    if (next.message) {
      const auto trace = trace_context::of(next.message->properties());
      requests.push_back(
          {.message = {.message = next.message}, .traceparent = trace ? trace->traceparent() : ""});
    }
    const auto grant = next.candidate ? submit_check(channel_, std::move(spec), *next.candidate)
                                      : submit_with_state(channel_, std::move(spec),
                                                          next.message ? "query" : "index", requests);
    open_.emplace(grant, std::move(next));
  }
}

void served_queries::fail_waiting(const std::string& why) {
  for (auto& one : waiting_) {
    one.failure = why;
    if (why.empty()) fail_without_answer(one);
  }
  ended_.splice(ended_.end(), waiting_);
}

bool served_queries::on_event(task_event& event) {
  const auto found = open_.find(event.grant);
  if (found == open_.end()) return false;
  if (is_item(event, "read")) {
    channel_.answer(event, [&](item& value) { read_map(channel_.actor, fields{event.content}, value); });
    return true;
  }
  auto& list = settle(found->second, event) ? ended_ : waiting_;
  list.push_back(std::move(found->second));
  open_.erase(found);
  channel_.finish(event.grant);
  return true;
}

bool served_queries::settle(query& one, task_event& event) {
  using type = task_event::type;
  if (event.what == type::item) {
    one.result = std::move(event.content);
    try {
      if (const fields result{one.result}; result.text("verdict") != "done") one.failure = reason_in(result);
    } catch (const invalid_item& invalid) {
      one.failure = invalid_result(invalid);
    }
    return true;
  }
  if (!is_last(event.what)) fail_without_answer(one);
  if (event.what == type::timed_out) one.has_timed_out = true;
  if (event.what == type::lost && ++one.losses == losses_max) one.failure = channel_.report_poison();
  return !one.failure.empty();
}

void served_queries::fail_without_answer(query& one) const {
  one.is_unanswered = !one.has_timed_out;
  one.failure = "no worker of the service '" + channel_.kind().service + "' has answered within " +
                std::to_string(channel_.kind().manifest.timeout) + " ms";
}

std::optional<served_queries::query> served_queries::take_ended() {
  if (ended_.empty()) return std::nullopt;
  auto out = std::move(ended_.front());
  ended_.pop_front();
  return out;
}

void served_queries::restart() {
  for (auto& one : std::exchange(open_, {})) {
    auto grant = one.first;
    channel_.finish(grant);
    waiting_.push_front(std::move(one.second));
  }
}

void served_queries::clear() {
  restart();
  waiting_.clear();
  ended_.clear();
}

}  // namespace posthorn::workers
