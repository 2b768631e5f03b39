#include "gateway/core/awaited_replies.hpp"

#include "durable/requests/request_port.hpp"
#include "durable/turns/key_epochs.hpp"

#include <caf/action.hpp>

#include <utility>

namespace posthorn {

result<std::string> awaited_replies::add(node_context& node, std::chrono::milliseconds within, taker take) {
  const std::lock_guard guard{mutex_};
  if (is_closed_) return overloaded("the node is stopping");
  if (open_.size() >= count_max)
    return overloaded(std::to_string(count_max) + " requests are waiting for replies: try again later");
  // An answer to a question of an earlier run must not be taken for this one.
  auto id = random_id(node);
  while (id == 0 || open_.find(id) != nullptr) id = random_id(node);
  // In a cluster, the number in front says on which node the mailbox is.
  const auto place = node.others == nullptr ? "" : std::to_string(connections_of(node.number).value) + '-';
  const auto name = "clients/" + place + "http-" + std::to_string(id);
  node_ = &node;
  open_reply_mailbox(node, name, reply_thread::mailbox,
                     [weak = weak_from_this(), id](const envelope_ptr& message) {
                       if (const auto alive = weak.lock()) alive->on_answer(id, message);
                     });
  const auto now = timer_now(node);
  open_.start(id, {name, std::move(take)}, {.deadline = now + within.count() + 1}, now);
  arm();
  return name;
}

void awaited_replies::on_answer(std::uint64_t id, const envelope_ptr& message) {
  const std::lock_guard guard{mutex_};
  if (const auto step = open_.on_reply(id, message, 0)) finish(step);
}

void awaited_replies::on_timer() {
  const std::lock_guard guard{mutex_};
  if (is_closed_) return;
  open_.on_timer();
  while (const auto step = open_.next(timer_now(*node_))) finish(step);
  arm();
}

bool awaited_replies::give_up(const std::string& name) {
  const std::lock_guard guard{mutex_};
  if (!open_.reject(call_id_in(std::string_view{name}.substr(name.rfind('-') + 1)))) return false;
  close_reply_mailbox(*node_, name);
  return true;
}

void awaited_replies::close() {
  const std::lock_guard guard{mutex_};
  is_closed_ = true;
  for (const auto& named : open_.all()) close_reply_mailbox(*node_, named.second.call.address);
  open_.clear();
}

void awaited_replies::finish(const call_table<question>::step& ended) {
  ended.call->take(ended.reply);
  close_reply_mailbox(*node_, ended.call->address);
}

void awaited_replies::arm() {
  const auto delay = open_.take_timer(timer_now(*node_), 1);
  if (!delay) return;
  auto& clock = node_->system.clock();
  clock.schedule(clock.now() + std::chrono::milliseconds{*delay}, caf::make_action([weak = weak_from_this()] {
                   if (const auto alive = weak.lock()) alive->on_timer();
                 }));
}

}  // namespace posthorn
