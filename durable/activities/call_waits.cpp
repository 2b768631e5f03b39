#include "durable/activities/call_waits.hpp"

#include "durable/activities/stored_calls.hpp"
#include "durable/calls/call_replies.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/kinds/call_options.hpp"

namespace posthorn {
namespace {

class call_waits final : public wait_checker {
public:
  std::string start(raw_turn& turn, bool is_torn, const std::string& after) const override {
    if (!is_torn) return {};
    // A call may be large, so they are read one by one.
    auto last = after;
    for (std::size_t count = 0; count < page_size; ++count) {
      const auto call = calls_of(turn).first_after(last);
      if (!call) return {};
      wait_checks::probe(turn, {permits::actor_of_limit(limit_of(turn, *call)), call->ticket});
      last = call->ticket;
    }
    return last;
  }

  [[nodiscard]] request_state find(raw_turn& turn, const open_wait& wait) const override {
    return calls_of(turn).find_named(name_of_call(wait.peer, wait.correlation)) ? request_state::present
                                                                                : request_state::absent;
  }

  void on_answer(raw_turn& turn, const open_wait& wait, request_state state) const override {
    if (state == request_state::present) return;
    const auto call = calls_of(turn).find(wait.correlation);
    if (!call) return;
    const auto options = call_options::of(call->request.message->properties());
    permits::wait(turn, options.limit_or(turn.context().kind.name), options.limit_key, call->ticket);
  }

  bool on_forget(raw_turn& turn) const override {
    std::string last;
    for (std::size_t count = 0; count < page_size; ++count) {
      const auto call = calls_of(turn).first_after(last);
      if (!call) return false;
      permits::leave(turn, limit_of(turn, *call), call->ticket);
      calls::reply_forgotten(turn, later_caller_of(turn.self(), *call->request.message, {}));
      calls_of(turn).erase(call->ticket, call->idempotency_key);
      last = call->ticket;
    }
    return true;
  }

private:
  static stored_calls calls_of(const raw_turn& turn) { return stored_calls{*turn.context().entries}; }
  static std::string limit_of(const raw_turn& turn, const limited_call& call) {
    return call_options::of(call.request.message->properties()).limit_or(turn.context().kind.name);
  }
};

}  // namespace

const wait_checker& call_wait_checker() {
  static const call_waits checker{};
  return checker;
}

}  // namespace posthorn
