#include "gateway/worker/holder_guard.hpp"

#include "durable/actor_registry.hpp"
#include "durable/workers/dispatcher/calls.hpp"

namespace posthorn::worker_gateway {

holder_guard::holder_guard(gateway::connection& client, item_output& out, live::holder_ptr holder,
                           live::token_holder::slot connection)
    : client_{client},
      out_{out},
      gate_{client.server().node.context().actors->tokens()},
      holder_{std::move(holder)},
      connection_{std::move(connection)} {
  out_.filter = [this](const workers::item& next) -> std::optional<workers::item> {
    const workers::fields given{next};
    if (given.text("t") != "reply") return std::nullopt;
    release(given.number("id"));
    return live::reply_for_holder(next);
  };
  watch_expiry();
}

bool holder_guard::admit(std::int64_t id, const workers::item& call) {
  using use = live::token_holder::use;
  if (open_.contains(id)) throw workers::invalid_item{"an open call has this id"};
  const bool is_poll = live::is_poll_call(call);
  auto slot =
      gate_.admit(*holder_, is_poll ? use::poll : use::call, is_poll && workers::fields{call}.has("after"));
  if (!slot) {
    out_.send(workers::reply_item(id, workers::call_error::overloaded, live::holder_limits::reason));
    if (++refusals_in_row_ == refusals_in_row_max)
      out_.close(std::string{live::holder_limits::reason}, /*may_retry=*/true);
    return false;
  }
  refusals_in_row_ = 0;
  try {
    // A queue of the same name would get the message in place of the actor.
    if (live::is_allowed_call(gate_, *holder_, call) &&
        (is_poll || client_.session().snapshot().find_queue(workers::fields{call}.text_or("to")) == nullptr))
      return open_.emplace(id, std::move(slot)).second;
    gate_.count_forbidden();
    out_.send(workers::reply_item(id, workers::call_error::forbidden, live::not_allowed_reason));
  } catch (const workers::invalid_item& wrong) {
    out_.send(workers::reply_item(id, workers::call_error::invalid, wrong.what()));
  }
  return false;
}

void holder_guard::release(std::int64_t id) { open_.erase(id); }

void holder_guard::check_token() {
  if (!gate_.is_valid(*holder_)) out_.close(std::string{live::bad_token_reason}, /*may_retry=*/true);
}

void holder_guard::watch_expiry() {
  const auto left = holder_->token.expires_at - client_.server().node.context().clock.date();
  client_.call_after(std::chrono::milliseconds{std::max<std::int64_t>(left, 1)}, [this] {
    check_token();
    if (!client_.is_closing()) watch_expiry();
  });
}

}  // namespace posthorn::worker_gateway
