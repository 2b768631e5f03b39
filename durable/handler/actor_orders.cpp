#include "durable/handler/actor_orders.hpp"

#include "broker/node_context.hpp"
#include "durable/handler/trace_erasure.hpp"
#include "durable/kinds/kept_names.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/turns/wait_checks.hpp"

#include <exception>
#include <utility>

namespace posthorn::handling {

namespace {

// Notifies everything that waits for the actor. Returns false if that takes another turn.
bool release_before_forgetting(raw_turn& turn, const wait_checker* waits) {
  const auto& in = turn.context();
  if (!in.exists || in.node.faults.in_workflows == "forget_silently") return true;
  bool has_more = false;
  if (waits != nullptr) wait_checks::try_release(turn, [&] { has_more = waits->on_forget(turn); });
  if (has_more)
    in.sent.writes.timers.push_back({{in.path, "release calls", in.when.now, 0,
                                      order_text{order_text::verb::forget}.as_message(in.name)}});
  return !has_more;
}

class order_turn {
public:
  order_turn(actor_instance& actor, request& asked, const wait_checker* checker)
      : actor_{actor}, asked_{asked}, checker_{checker} {}

  answer take(const order_text& order) {
    using verb = order_text::verb;
    if (order.what >= verb::check_queue_waits && order.what <= verb::continue_check)
      return check_waits(order);
    if (order.what >= verb::put && order.what <= verb::republish)
      return take_state_order(actor_, order.what, asked_);
    if (order.what == verb::find_family) return find_family();
    const bool has_freed_name = (order.what == verb::forget || order.what == verb::erase) && free_name();
    if (order.what == verb::erase) return erase();
    if (has_freed_name && actor_.stored.is_forgotten()) return {};
    if (order.what == verb::erase_traces) return erase_traces(actor_, asked_);
    if (order.what == verb::letters_erased)
      return end_erasing_traces(actor_, asked_, when_.erasure->position);
    if (order.what == verb::expire_outputs)
      return actor_.stored.exists() ? actor_.outside_of_turn(asked_, outputs::expire_outputs)
                                    : actor_.end_if_unborn(asked_);
    if (order.what == verb::expire_keys) {
      actor_.records.replies().erase_expired(sent_.writes, when_.now);
      return actor_.end_if_unborn(asked_);
    }
    const bool is_from_timer = order.what == verb::expire || order.what == verb::remove;
    if (is_from_timer && actor_.end.is_set(when_.now)) return without_effect();
    if (order.what == verb::remove && actor_.stored.is_forgotten()) {
      // A purge may have removed the message of that timer.
      if (has_traces_to_erase(actor_)) set_traces_timer(actor_, sent_, when_.now);
      if (actor_.records.replies().empty()) {
        actor_.end.on_forgotten(sent_.writes, when_.now, when_.now);
      } else {
        actor_.records.plan_removal(sent_, when_.now);
      }
      return {};
    }
    if (order.what == verb::forget && !actor_.stored.is_forgotten()) return forget_by_order();
    if (!actor_.stored.exists()) return is_from_timer ? actor_.end_if_unborn(asked_) : without_effect();
    if (order.what == verb::refresh) return take_state_order(actor_, order.what, asked_);
    if (order.what != verb::expire || kind_->forget_after.count() == 0) return without_effect();
    // A later release may keep its actors for longer.
    const auto left = (kind_->forget_after - order.idle_time).count();
    if (left <= 0 && !when_.others_wait) return forget_by_order();
    actor_.end.repeat(sent_.writes, when_.now + (left > 0 ? left : kind_->forget_after.count()),
                      {verb::expire, kind_->forget_after});
    return {};
  }

private:
  answer check_waits(const order_text& order) {
    using verb = order_text::verb;
    // The sweep's command bypasses the mailbox, so it must not change a state that a worker is using.
    if (order.what != verb::continue_check) {
      if (checker_ == nullptr || !actor_.stored.exists() || !checker_->may_wait(actor_.state.state))
        return without_effect();
      return actor_.only_send(asked_, [&order](raw_turn& turn) {
        wait_checks::start_later(turn, order.what == verb::check_all_waits);
      });
    }
    const auto next = wait_checks::message::in(*asked_.message.message);
    if (next && next->what == wait_checks::message::step::probe)
      return actor_.only_send(asked_,
                              [&](raw_turn& turn) { wait_checks::answer_probe(turn, checker_, *next); });
    if (!next || checker_ == nullptr || !actor_.stored.exists()) return actor_.end_if_unborn(asked_);
    return actor_.with_own_turn(asked_, [&](raw_turn& turn) {
      wait_checks::take(turn, *checker_, *next);
      actor_.derive(turn);
    });
  }

  // Returns true if an earlier run had left the name behind.
  bool free_name() {
    if (!kind_->is_workflow) return false;
    const kept_names names{actor_.node, *kind_, actor_.port.group};
    const bool was_stored = names.erase(actor_.name, sent_.writes);
    if (actor_.entries.kept_name.empty()) return was_stored;
    names.erase_entry(std::exchange(actor_.entries.kept_name, {}), sent_.writes);
    return true;
  }

  answer forget_by_order() {
    const auto where = actor_.routes();
    if (!where) return failed(node_stops);
    if (const auto found = actor_.stored.find_last_event(actor_.node, actor_.name); !found)
      return failed(found.error().text);
    node_turn turn{actor_.parts_for(*where, asked_.message, sent_, when_)};
    if (!release_before_forgetting(turn, checker_))
      return actor_.commit(asked_, turn, /*has_changed_directly=*/false);
    try {
      turn.forget();
      actor_.derive(turn);
    } catch (const std::exception& e) {
      return failed(e.what());
    }
    // The command `erase` removes all traces itself, and counts them.
    auto out = actor_.forget(asked_, /*has_asked=*/false,
                             when_.erasure == nullptr ? std::optional{asked_.message.at} : std::nullopt);
    out.retries_unknown = kind_->is_workflow;
    return out;
  }

  answer find_family() {
    expects(asked_.when.erasure != nullptr, "the command has a place for its results");
    if (checker_ == nullptr || !actor_.stored.exists()) return without_effect();
    const auto where = actor_.routes();
    if (!where) return postponed(node_stops);
    node_turn turn{actor_.parts_for(*where, asked_.message, sent_, when_)};
    wait_checks::try_release(turn, [&] { checker_->find_family(turn, *when_.erasure); });
    return without_effect();
  }

  // The mailbox has removed its messages.
  answer erase() {
    expects(asked_.when.erasure != nullptr, "the command has a place for its results");
    auto& erasure = *when_.erasure;
    answer out;
    out.is_forgotten = erasure.position.empty();
    if (erasure.position.empty() && !actor_.stored.is_forgotten()) {
      erasure.existed = actor_.stored.exists();
      out = find_family();
      if (out.what == verdict::done) out = forget_by_order();
      if (out.what != verdict::done) return out;
    }
    const auto redacted = actor_.records.replies().redact(erasure.position, sent_.writes, when_.now);
    erasure.reply_count = redacted.size();
    // The actor has changed, so this turn must not fail any more.
    (void)actor_.only_send(asked_, [&redacted](raw_turn& turn) {
      for (const auto& record : redacted) {
        for (const auto& caller : record.waiting) {
          wait_checks::try_release(turn, [&] {
            turn.reply_error(caller, recorded_replies::redacted_reason, raw_turn::reply_way::deferred);
          });
        }
      }
    });
    return out;
  }

  actor_instance& actor_;
  request& asked_;
  const wait_checker* const checker_;
  const std::shared_ptr<const actor_kind>& kind_ = actor_.kind;
  outgoing& sent_ = asked_.sent;
  const occasion& when_ = asked_.when;
};

}  // namespace

answer take_order(actor_instance& actor, const order_text& order, request asked,
                  const wait_checker* checker) {
  return order_turn{actor, asked, checker}.take(order);
}

}  // namespace posthorn::handling
