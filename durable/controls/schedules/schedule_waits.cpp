#include "durable/controls/schedules/schedule_waits.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/controls/core/builtin_feature.hpp"
#include "durable/controls/schedules/schedule_state.hpp"

namespace posthorn::scheduling {
namespace {

class schedule_waits final : public wait_checker {
public:
  std::string start(raw_turn& turn, bool is_torn, const std::string& /*after*/) const override {
    if (!is_torn) return {};
    for (const auto& firing : firings_of(turn))
      wait_checks::probe(
          turn, {firing.to, requests::correlation_for(turn.self(), requests::step_prefix, firing.id)});
    return {};
  }

  // No time fires twice. A run that does not exist rejects the join, which fails the firing.
  void on_answer(raw_turn& turn, const open_wait& wait, request_state state) const override {
    if (state == request_state::present) return;
    for (const auto& firing : firings_of(turn)) {
      if (firing.id != requests::rest_of(wait.correlation, turn.self(), requests::step_prefix)) continue;
      if (firing.is_run)
        return turn.post_status(firing.to, requests::join_type,
                                {.correlation = wait.correlation, .with_reply_to = true});
      turn.reply_error({turn.self(), wait.correlation, true},
                       "a promotion, restore or recovery may have lost the message or its reply",
                       raw_turn::reply_way::deferred);
    }
  }

private:
  static std::vector<open_firing> firings_of(const raw_turn& turn) {
    return schedule_state::of(control::object_in(turn.state_bytes())).open;
  }
};

}  // namespace

std::shared_ptr<const wait_checker> make_schedule_waits() { return std::make_shared<schedule_waits>(); }

}  // namespace posthorn::scheduling
