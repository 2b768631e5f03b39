// The part of a durable actor that forgets it, and follows the orders of its node.
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/state/history.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/turns/derived_data.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/turns/wait_checks.hpp"

#include <algorithm>
#include <exception>

namespace posthorn {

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

}  // namespace

// The question is answered, and its time is no longer watched.
timer_write actor_handler::no_deadline(std::string_view question) const {
  timer_write deadline;
  deadline.timer.path = state_.path;
  deadline.timer.name = question;
  deadline.cancel = true;
  return deadline;
}

// The mailbox stays, so that waiting messages go to a fresh actor, and duplicates are still recognised. The
// numbers of turns and events go on, because the same batch may contain turns of that actor.
message_handler::answer actor_handler::forget(outgoing& sent, const occasion& when, bool has_asked,
                                              std::optional<sequence> last_message) {
  const bool awaits_replies = has_asked || !state_.questions.empty();
  if (exists()) figures_.on_forgotten();
  const std::string revision_key{actor_entry::revision_tag};
  auto revision = kind_->changes.name.empty() ? std::nullopt : entries_.get(revision_key);
  // The removal erases the revision, so the clock has to pass it first.
  const std::int64_t retention_min = revision ? 1000 : 0;
  entries_.discard_turn();
  if (revision) entries_.set(revision_key, std::move(revision));
  entries_.erase_prefix({actor_entry::index_tag});
  if (!kind_->is_workflow) entries_.erase_prefix({actor_entry::row_tag});
  entries_.erase_prefix({actor_entry::map_tag});
  // A release may have removed the kind's outputs.
  if (!kind_->outputs.empty() || !entries_.page({actor_entry::output_tag}, {}, 1).empty())
    entries_.erase_prefix({actor_entry::output_tag});
  if (!kind_->is_workflow) entries_.erase_prefix({reminder_marks::entry_tag});
  entries_.commit_turn(sent.writes);
  // Nothing would erase these replies once the actor has no more turns.
  move_to_entries(recent_.take_all(), sent, when.now);
  if (last_message) begin_erasing_traces(sent, when, *last_message);
  sent.writes.timers.assign({no_deadline({})});
  if (has_traces_to_erase()) set_traces_timer(sent, when.now);
  replies_.set_timer(sent.writes, when.now);
  if (last_event_ != 0) sent.writes.prune_events.emplace_back(state_.path, last_event_);
  state_.state = {};
  state_.questions.clear();
  callers_.clear();
  memory_.reset();
  if (remote_) remote_->expect_events(0);
  state_.life = actor_life::forgotten;
  ++state_.turn;
  changed_ = to_be_written_ = recovered_ = true;
  is_indexed_ = false;
  // A late reply must not create a fresh actor.
  plan_removal(sent, when.now, awaits_replies ? known_senders::silence_max : retention_min);
  answer out;
  out.is_forgotten = true;
  return out;
}

void actor_handler::plan_removal(outgoing& sent, std::int64_t now, std::int64_t retention) {
  if (port_.is_replicated()) retention = std::max(retention, forget_timer::replicated_retention.count());
  // The removal would erase the recorded replies.
  if (!replies_.empty())
    retention = std::max(retention, std::chrono::milliseconds{requests::key_retention}.count());
  end_.on_forgotten(sent.writes, now, std::max(now + retention, senders_.needed_until()));
}

// A message that changes nothing must not leave an actor behind.
message_handler::answer actor_handler::end_if_unborn(outgoing& sent, const occasion& when) {
  if (exists() || state_.life == actor_life::forgotten) return {};
  auto out = forget(sent, when);
  out.is_forgotten = false;
  return out;
}

message_handler::answer actor_handler::take_order(const order_text& order, const delivery& message,
                                                  outgoing& sent, const occasion& when) {
  using verb = order_text::verb;
  if (order.what >= verb::check_queue_waits && order.what <= verb::continue_check)
    return check_waits(order, message, sent, when);
  if (order.what == verb::put) return put_state({message, sent, when});
  if (order.what == verb::migrate) return migrate({message, sent, when});
  if (order.what == verb::republish) return republish({message, sent, when});
  if (order.what == verb::find_family) return find_family({message, sent, when});
  if (order.what == verb::erase) return erase({message, sent, when});
  if (order.what == verb::erase_traces) return erase_traces(sent, when);
  if (order.what == verb::letters_erased) return end_erasing_traces(when.erasure->position, sent);
  if (order.what == verb::expire_outputs)
    return exists() ? outside_of_turn({message, sent, when}, outputs::expire_outputs)
                    : end_if_unborn(sent, when);
  if (order.what == verb::expire_keys) {
    replies_.erase_expired(sent.writes, when.now);
    return end_if_unborn(sent, when);
  }
  const bool is_from_timer = order.what == verb::expire || order.what == verb::remove;
  if (is_from_timer && end_.is_set(when.now)) return without_effect();
  if (order.what == verb::remove && state_.life == actor_life::forgotten) {
    // A purge may have removed the message of that timer.
    if (has_traces_to_erase()) set_traces_timer(sent, when.now);
    if (replies_.empty()) {
      end_.on_forgotten(sent.writes, when.now, when.now);
    } else {
      plan_removal(sent, when.now);
    }
    return {};
  }
  if (order.what == verb::forget && state_.life != actor_life::forgotten)
    return forget_by_order(message, sent, when);
  if (!exists()) return is_from_timer ? end_if_unborn(sent, when) : without_effect();
  if (order.what == verb::refresh) {
    auto out = refresh(sent, when);
    if (out.what != verdict::failed || out.is_postponed || kind_->is_workflow) return out;
    // Its entries may be wrong by now, so searches must omit it. The reason still makes the command fail.
    entries_.discard_turn();
    for (const char tag : {actor_entry::index_tag, actor_entry::row_tag}) {
      for (auto& one : entries_.page({tag}, {}, SIZE_MAX)) entries_.set(std::move(one.key), std::nullopt);
    }
    entries_.commit_turn(sent.writes);
    is_indexed_ = false;
    return {.why = std::move(out.why), .changed = !sent.empty()};
  }
  if (order.what != verb::expire || kind_->forget_after.count() == 0) return without_effect();
  // A later release may keep its actors for longer.
  const auto left = (kind_->forget_after - order.idle_time).count();
  if (left <= 0 && !when.others_wait) return forget_by_order(message, sent, when);
  end_.repeat(sent.writes, when.now + (left > 0 ? left : kind_->forget_after.count()),
              {verb::expire, kind_->forget_after});
  return {};
}

message_handler::answer actor_handler::check_waits(const order_text& order, const delivery& message,
                                                   outgoing& sent, const occasion& when) {
  using verb = order_text::verb;
  const auto* const checker = checker_of_waits();
  request asked{message, sent, when};
  // The sweep's command bypasses the mailbox, so it must not change a state that a worker is using.
  if (order.what != verb::continue_check) {
    if (checker == nullptr || !exists() || !checker->may_wait(state_.state)) return without_effect();
    return only_send(asked, [&order](raw_turn& turn) {
      wait_checks::start_later(turn, order.what == verb::check_all_waits);
    });
  }
  const auto next = wait_checks::message::in(*message.message);
  if (next && next->what == wait_checks::message::step::probe)
    return only_send(asked, [&](raw_turn& turn) { wait_checks::answer_probe(turn, checker, *next); });
  if (!next || checker == nullptr || !exists()) return end_if_unborn(sent, when);
  return with_own_turn(asked, [&](raw_turn& turn) {
    wait_checks::take(turn, *checker, *next);
    derive(turn);
  });
}

message_handler::answer actor_handler::forget_by_order(const delivery& message, outgoing& sent,
                                                       const occasion& when) {
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return of(verdict::failed, "the node is stopping");
  if (!recovered_) {
    const auto last = last_event_of(node_, name_, last_event_);
    if (!last) return of(verdict::failed, last.error().text);
    last_event_ = *last;
  }
  const auto where = vhost->snapshot();
  node_turn turn{parts_for(*where, message, sent, when)};
  if (!release_before_forgetting(turn, checker_of_waits()))
    return commit({message, sent, when}, turn, /*has_changed_directly=*/false);
  try {
    turn.forget();
    derive(turn);
  } catch (const std::exception& e) {
    return of(verdict::failed, e.what());
  }
  // The command `erase` removes all traces itself, and counts them.
  auto out = forget(sent, when, /*has_asked=*/false,
                    when.erasure == nullptr ? std::optional{message.at} : std::nullopt);
  out.retries_unknown = kind_->is_workflow;
  return out;
}

message_handler::answer actor_handler::find_family(const request& asked) {
  expects(asked.when.erasure != nullptr, "the command has a place for its results");
  const auto* const checker = checker_of_waits();
  if (checker == nullptr || !exists()) return without_effect();
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return {.what = verdict::failed, .why = "the node is stopping", .is_postponed = true};
  const auto where = vhost->snapshot();
  node_turn turn{parts_for(*where, asked.message, asked.sent, asked.when)};
  wait_checks::try_release(turn, [&] { checker->find_family(turn, *asked.when.erasure); });
  return without_effect();
}

// The mailbox has removed its messages.
message_handler::answer actor_handler::erase(request asked) {
  expects(asked.when.erasure != nullptr, "the command has a place for its results");
  auto& erasure = *asked.when.erasure;
  answer out;
  out.is_forgotten = erasure.position.empty();
  if (erasure.position.empty() && state_.life != actor_life::forgotten) {
    erasure.existed = exists();
    out = find_family(asked);
    if (out.what == verdict::done) out = forget_by_order(asked.message, asked.sent, asked.when);
    if (out.what != verdict::done) return out;
  }
  const auto redacted = replies_.redact(erasure.position, asked.sent.writes, asked.when.now);
  erasure.reply_count = redacted.size();
  // The actor has changed, so this turn must not fail any more.
  (void)only_send(asked, [&redacted](raw_turn& turn) {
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

message_handler::answer actor_handler::refresh(outgoing& sent, const occasion& when) {
  if (!recovered_) return cannot_start();
  const bool needs_values = state_owner() == nullptr || (!is_indexed_ && !kind_->indexes.empty());
  if (remote_ && needs_values) {
    // After a rollback, no worker would ever answer.
    if ((!state_.state.empty() || remote_->lacks_events()) && state_.schema_version > kind_->schema_version)
      return of(verdict::failed, port_.described + " has a state of version " +
                                     std::to_string(state_.schema_version) +
                                     ", which is newer than its kind");
    const auto values = remote_->prepare_indexes();
    if (values.is != remote_turns::readiness::state::ready) return not_ready(values);
  }
  try {
    erase_former_indexes(*kind_, entries_);
    if (needs_values) update_indexes(*kind_, state_.state, entries_, state_owner());
    if (kind_->is_workflow) update_run_index(facts_of_run(state_.state), entries_);
  } catch (const std::exception& e) {
    return of(verdict::failed, port_.described + ": " + e.what());
  }
  entries_.commit_turn(sent.writes);
  if (kind_->forget_after.count() != 0 && !end_.is_set(when.now))
    end_.on_turn(sent.writes, when.now, kind_->forget_after);
  return sent.empty() ? without_effect() : answer{};
}

}  // namespace posthorn
