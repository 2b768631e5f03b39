#include "gateway/worker/polling.hpp"

#include "broker/publishing/hidden_failures.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/dispatcher/calls.hpp"
#include "gateway/worker/effect_rights.hpp"

namespace posthorn::worker_gateway {

bool polling::check_rights(std::int64_t id, const entry& of) {
  auto& session = client_.session();
  const auto& may = session.permissions();
  const control::caller by{std::shared_ptr<const user>{std::shared_ptr<void>{}, may.who()}, may->shared()};
  if (may.who() != nullptr && (may_send_to_actor(may, client_.server().node.context(), of.actor) ||
                               (of.is_read && by.may(permission::read, of.actor))))
    return true;
  out_.send(workers::reply_item(id, workers::call_error::forbidden,
                                missing_right(of.is_read ? "read" : "write", of.actor, session.user()).text));
  return false;
}

void polling::start(std::int64_t id, const workers::item& call, std::string_view user_text) {
  auto asked = live::poll_of_call(call, user_text);
  if (asked.actor.size() > envelope::name_size_max)
    throw workers::invalid_item{"the field 'to' exceeds 255 bytes"};
  if (open_.contains(id)) throw workers::invalid_item{"an open watch or read has this id"};
  if (open_.size() >= count_max || size_ >= size_max)
    return out_.send(workers::reply_item(id, workers::call_error::overloaded,
                                         "this connection has too many watches and reads"));
  entry next{asked.actor, asked.what == live::poll::verb::read, asked.input.size(), ++last_number_};
  if (!check_rights(id, next)) return;
  size_ += next.size;
  auto& own = open_.emplace(id, std::move(next)).first->second;
  own.handle = client_.server().node.context().actors->watches().start(
      std::move(asked), [this, id, number = own.number, to = client_.handle()](const auto& answer) {
        to.post([this, id, number, answer] {
          const auto found = open_.find(id);
          if (found == open_.end() || found->second.number != number) return;
          found->second.answer = answer;
          answered_.push_back(id);
          write_waiting();
        });
      });
}

bool polling::cancel(std::int64_t id) {
  const auto found = open_.extract(id);
  if (!found) return false;
  size_ -= found.mapped().size;
  if (found.mapped().answer) std::erase(answered_, id);
  return true;
}

void polling::enforce_rights() {
  for (auto one = open_.begin(); one != open_.end();) {
    const auto& [id, own] = *one++;
    if (!check_rights(id, own)) cancel(id);
  }
}

// The polls of a group share one answer, so those that wait here need no copy.
void polling::write_waiting() {
  std::size_t count = 0;
  for (; count < answered_.size() && !client_.is_congested(); ++count) {
    const auto id = answered_[count];
    const auto ended = open_.extract(id);
    size_ -= ended.mapped().size;
    // The user may have lost the right while the poll was open.
    if (!check_rights(id, ended.mapped())) continue;
    auto answer = *ended.mapped().answer;
    const auto& may = client_.session().permissions();
    answer.reply =
        show_failure(client_.server().node.context(), hide_failure(answer.reply, ended.mapped().actor),
                     may.who(), may->permissions());
    out_.send(live::poll_reply_item(id, answer));
  }
  answered_.erase(answered_.begin(), answered_.begin() + static_cast<std::ptrdiff_t>(count));
}

}  // namespace posthorn::worker_gateway
