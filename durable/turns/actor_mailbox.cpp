#include "durable/turns/actor_mailbox.hpp"

#include "base/stack_trace.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/queues/mailbox_actor.hpp"
#include "durable/kinds/actor_host.hpp"
#include "durable/kinds/change_filter.hpp"
#include "durable/kinds/kind_share.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/timers/reminders.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/pending_replies.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "durable/turns/remote_turns.hpp"
#include "durable/turns/turn_runner.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"

#include <caf/detail/scope_guard.hpp>

#include <algorithm>
#include <string>
#include <thread>
#include <utility>

namespace posthorn {

namespace {

// An actor with more messages stays awake, because each wake counts them all.
constexpr std::uint64_t sleeping_depth_max = 1024;
// A message waits this many milliseconds for the result of its worker before it is written. One sync then serves both.
constexpr std::int64_t write_hold_max = 10;
// A caller waits for the turn anyway. In a cluster, the worker may be connected to another node.
constexpr std::int64_t replicated_call_hold_max = 100;

class actor_mailbox final : public mailbox_actor {
public:
  actor_mailbox(queue_port& port, const recovered_mailbox& recovered, const backoff& pause,
                std::unique_ptr<message_handler> handler)
      : mailbox_actor{port, recovered, /*may_end_node=*/!handler->uses_workers()},
        turns_{node_, port_, box_, pause, std::move(handler)} {
    // Nobody consumes here who might be lost; and each watch would stay with the watched connection when the actor has long
    // fallen asleep.
    watches_peers_ = false;
    // The next leader gives a message another idempotency key unless it was committed. A worker has to ask for that key, and
    // gets it after the commit. So its turn can share one round of replication with its message.
    if (!origin_.journal.hands_out_unwritten() && turns_.remote() == nullptr) box_.hand_out_written_only();
    box_.restore_delays(reader(), node_.now());
  }

  void begin(worker_actor::pointer self, bool) override {
    if (!begin_work(self)) return;
    noted_.give_all_back(box_);  // messages that were set aside come again, and may stand before them
    const auto slept = scheduled_ != nullptr ? std::move(scheduled_->slept) : nullptr;
    if (slept) resume(*slept);
    if (!std::exchange(has_begun_, true) && box_.delayed_count() != 0) turns_.restore_lines(reader());
    turns_.begin(self_, fx());
    // At this time, no message has expired and no retry is due.
    if (slept && slept->has_held) dispatch(/*now=*/1);
    is_outdated_ = turns_.handler().is_outdated();
    run();
  }

  void on(queue_message& message) override {
    std::visit([this](auto& m) { handle(m); }, message);
  }
  void on_tick(const tick& t) override {
    switch (t.number) {
      case batch_writer::retry_tick: writer_.on_tick(); break;
      case expiry_tick: on_expiry_tick(); break;
      case turn_runner::timer_tick: turns_.on_timer_tick(); break;
      default: break;  // the next turn
    }
    run();
    report();
  }
  void on_down(const caf::down_msg&) override {}
  void on_idle() override { report(); }

  [[nodiscard]] bool awaits_foreign_erasures() const override { return turns_.awaits_foreign_erasures(); }
  void salvage(salvaged_state& into) override {
    mailbox_actor::salvage(into);
    port_.in_turn = nullptr;
    replies_.reject_all();
    turns_.cancel_offers();
    close_remote();
    end_problems();
  }

private:
  using mailbox_actor::handle;
  using mailbox_actor::run;

  void take_effects(std::int64_t now) override {
    const auto before = turns_.count();
    if (is_outdated_) [[unlikely]]
      replace_handler(now);
    if (turns_.remote() != nullptr || turns_.has_calls_in_workers()) [[unlikely]]
      poll_workers(now);
    if (turns_.poll_functions(fx())) [[unlikely]] {
      dispatch(now);
      hold_back_noted();
    }
    turns_.settle_offers(fx(), next_, now);
    share_.watch(fx().deliveries, arrivals_, now);
    // A handler that never returns must show in the age of its message.
    if (!fx().deliveries.empty() && port_.head_since.load(std::memory_order_relaxed) == 0)
      port_.head_since.store(now, std::memory_order_relaxed);
    if (may_hold_back_ && !fx().deliveries.empty()) {
      may_hold_back_ = false;
      turns_.hold_back(!scheduled_->has_caller && scheduled_->is_crowded());
    }
    is_creation_due_ ? take_first_turns(now) : void(turns_.take(fx(), next_, now));
    if (writer_.is_finishing()) turns_.settle_offers(fx(), next_, INT64_MAX);
    share_.on_turns(turns_.count() - before, turns_.has_failed(), box_);
    if (turns_.count() != before) last_turn_in_ = batches_taken_ + 1;
    if (const auto done = turns_.count() - before; done != 0) {
      port_.figures().add(queue_event::delivered, done);
      port_.figures().add(queue_event::acknowledged, done);
    }
    if (turns_.take_has_given_back() || turns_.has_failed()) noted_.give_all_back(box_);
    if (turns_.remote() != nullptr) [[unlikely]]
      after_remote_turns(now);
    (void)turns_.poll_functions(fx());
    if (is_run_ && !writer_.is_finishing() && turns_.handler().store_outputs(next_, now)) [[unlikely]] {
      box_.demand_batch();
      last_turn_in_ = batches_taken_ + 1;  // A reader may see these values.
      port_.write_due = held_until_ = 0;
      is_write_held_ = false;
    }
    dispatch(now);  // dead letters, and messages for the next turns
    take_urgent(now);
    hold_back_noted();
    share_.watch(fx().deliveries, arrivals_, now);
    turns_.keep(fx());
    for (auto& d : fx().dead_letters) give_up(d, now);
    turns_.update_lines(fx());
  }

  // --- workers ---

  void poll_workers(std::int64_t now) {
    if (!(turns_.remote() != nullptr ? turns_.poll_workers(fx()) : turns_.poll_calls(fx()))) return;
    dispatch(now);
    hold_back_noted();
  }

  void after_remote_turns(std::int64_t now) {
    (void)turns_.poll_workers(fx());
    for (auto& order : std::exchange(pending_orders_, {})) take_order(std::move(order), now);
    const bool may_hold = !is_outdated_ && node_.simulated == nullptr && !writer_.is_finishing() &&
                          next_.empty() && box_.first_unwritten() <= turns_.pending();
    if (!may_hold) {
      port_.write_due = held_until_ = 0;
    } else if (held_until_ == 0) {
      const bool is_called = records_ && scheduled_->has_caller;
      port_.write_due = held_until_ = now + (is_called ? replicated_call_hold_max : write_hold_max);
      node_.deferred.add(port_, held_until_);
    }
    is_write_held_ = now < held_until_;
  }

  // The new handler reads the store, so it waits until that has all turns of the old one.
  void replace_handler(std::int64_t now) {
    if (!origin_.journal.hands_out_unwritten()) {
      box_.hand_out_written_only();
      if (!last_handed_out_) last_handed_out_ = sequence{port_.last_sequence.load(std::memory_order_relaxed)};
      if (box_.first_unwritten() <= *last_handed_out_) return;
    }
    if (writer_.is_writing() || !next_.empty()) return;
    is_outdated_ = false;
    auto next = host_of(node_).make_handler(port_);
    if (!next || next->uses_workers()) return;
    auto orders = std::exchange(pending_orders_, {});
    close_remote();
    replies_.recall_from_workers();
    noted_.give_all_back(box_);
    turns_.replace_handler(std::move(next), fx());
    port_.write_due = held_until_ = 0;
    is_write_held_ = false;
    for (auto& order : orders) take_order(std::move(order), now);
    dispatch(now);
    hold_back_noted();
  }

  void close_remote() {
    pending_orders_.clear();
    if (turns_.remote() != nullptr) turns_.remote()->close();
    turns_.close_calls();
  }

  // --- turns ---

  void take_first_turns(std::int64_t now) {
    port_.creator = std::this_thread::get_id();
    const auto at_end = caf::detail::make_scope_guard([this] { port_.creator = std::thread::id{}; });
    (void)turns_.take(fx(), next_, now);
  }

  void take_urgent(std::int64_t now) {
    while (turns_.fetch_urgent(fx(), now) || fx().load) {
      if (fx().load) load();
    }
  }

  void give_up(dead_letter& dead, std::int64_t now) {
    using fate = message_handler::letter_fate;
    if (!dead.message) dead.message = std::move(writer_.load({{dead.at, dead.at}, 1, 0}).front().message);
    const auto how = turns_.handler().mark_letter(dead);
    if (how != fate::dropped && !dead_letters_.send(dead, *rules_, next_, fx(), now)) return;
    if (how == fate::dropped && dead.waits()) box_.on_dead_letter_routed(dead.at, fx(), departure::handled);
    if (const auto* figures = turns_.handler().figures()) figures->on_death(dead.why);
    if (how == fate::unhandled) turns_.tell_of_death(dead, *rules_);
    turns_.reply_to_dead(dead, fx(), next_, now);
    last_turn_in_ = batches_taken_ + 1;  // A poll may see that reply.
  }

  void end_run(std::int64_t now) override {
    if (is_creation_due_ && !is_write_held_) create_now();
    const auto depth = box_.ready_count() + box_.held_count() + box_.delayed_count();
    share_.report(port_, depth);
    port_.head_since.store(depth == 0 ? 0 : oldest_arrival(), std::memory_order_relaxed);
    const bool some_wait = depth != 0;
    const bool has_moved = std::exchange(turns_seen_, turns_.count()) != turns_.count();
    if (!some_wait) {
      port_.stands_since.store(0, std::memory_order_relaxed);
      if (scheduled_ != nullptr) scheduled_->has_caller = false;
    } else if (has_moved || port_.stands_since.load(std::memory_order_relaxed) == 0) {
      port_.stands_since.store(now, std::memory_order_relaxed);
    }
    const auto next_try =
        std::max(turns_.pause_end(), box_.delayed_count() != 0 ? box_.next_expiry().value_or(0) : 0);
    port_.next_try_at.store(next_try > now ? next_try : 0, std::memory_order_relaxed);
    if (const auto why = turns_.failure()) {
      if (!origin_.journal.is_over()) fail(without_stack(*why));
    } else if (turns_.wants_turn(now)) {
      self_->send(self_, tick{turn_runner::next_turn_tick});
    }
    if (!replies_.empty()) serve_replies(now);
    has_served_ = has_served_ || has_moved;
  }

  // Returns 0 if no message waits for its turn.
  [[nodiscard]] std::int64_t oldest_arrival() const {
    const auto first = std::min(turns_.next_to_take(), box_.next_in_turn().value_or(sequence_end));
    return first == sequence_end ? 0 : arrivals_.time_of(first);
  }

  void serve_replies(std::int64_t now) {
    const bool is_all_written = !writer_.is_writing() && !box_.has_unsent() && next_.empty();
    const auto written = is_all_written ? UINT64_MAX : batches_written_;
    if (replies_.run(turns_.handler(), written, last_turn_in_, now)) has_served_ = true;
    replies_.release(origin_.journal, written);
    if (writer_.is_finishing() ||
        !turns_.handler().save_receipts(next_, {port_.last_sequence.load(std::memory_order_relaxed)}))
      return;
    box_.demand_batch();
    write();
  }

  void hand_over() override {
    share_.watch(fx().deliveries, arrivals_, node_.now());
    turns_.keep(fx());
  }

  outgoing take_outgoing(journal_batch&) override {
    turns_.handler().complete_batch(next_, {port_.last_sequence.load(std::memory_order_relaxed)});
    if (is_creation_due_ && next_.writes.states.empty()) create_now();
    if (std::exchange(is_creation_due_, false)) writer_.create_actor_next();
    turns_.on_batch_taken();
    ++batches_taken_;
    is_changing_ =
        !next_.writes.states.empty() || !next_.writes.entries.empty() || !next_.writes.events.empty();
    if (!next_.writes.timers.empty()) timers_under_way_ = reminders_of(node_).announce(next_.writes.timers);
    return std::exchange(next_, {});
  }

  // The next actor takes the message again. It starts at once, so that the mailbox goes on, and waits before the next turn.
  void fail(const std::string& why) {
    port_.status.ending = true;
    self_->quit(caf::make_error(caf::sec::runtime_error, why));
  }

  // --- sleep ---

  // Tells the scheduler what the actor does now, and sleeps if that is asked for.
  void report() {
    if (scheduled_ == nullptr || removed_ || port_.status.ending) return;
    const auto now = node_.now();
    sleeper rest;
    const auto is = current_activity(rest, now);
    const bool is_done = is == awake_state::resting && rest.message_count == 0 && has_served_ &&
                         turns_.handler().may_sleep_at_once();
    const bool was_held_back = turns_.is_held_back() && is != awake_state::busy;
    activity_report news{is, actor_scheduler::size_with_state(turns_.handler().state_size()),
                         turns_.trouble()};
    const bool leaves = is_done || (was_held_back && is == awake_state::queued) ? scheduled_->freeze()
                                                                                : scheduled_->report(news);
    if (leaves && (store_rest(now) || sleep(rest, now))) {
      if (removed_) return;
      news.is = awake_state::busy;
    } else if (was_held_back) {
      turns_.hold_back(false);
      self_->send(self_, tick{turn_runner::next_turn_tick});
      news.is = awake_state::busy;
    } else if (leaves) {
      news.is = awake_state::expecting;
    } else {
      return;
    }
    (void)scheduled_->report(news);
  }

  // Fills in the part of `rest` that says what its messages wait for.
  [[nodiscard]] awake_state current_activity(sleeper_facts& rest, std::int64_t now) const {
    if (writer_.is_writing() || box_.has_unsent() || !next_.empty() ||
        (records_ && records_->wants_batch()) || is_outdated_ || turns_.wants_turn(now))
      return awake_state::busy;
    if (!replies_.empty() || !pending_orders_.empty() || box_.waiting_dead_count() != 0)
      return awake_state::pinned;
    rest.message_count = box_.whole_count();
    if (rest.message_count == 0) {
      if (!turns_.at_rest()) return awake_state::pinned;
      return has_served_ || port_.status.handled.load(std::memory_order_relaxed) != 0
                 ? awake_state::resting
                 : awake_state::expecting;
    }
    if (rest.message_count > sleeping_depth_max || !noted_.empty() || (repairs_ && !repairs_->empty()) ||
        !turns_.describe_wait(rest, now))
      return awake_state::pinned;
    return rest.cause <= wait_cause::queued ? static_cast<awake_state>(rest.cause) : awake_state::resting;
  }

  // Returns true if the store lacks something of the messages, and gets it now.
  bool store_rest(std::int64_t now) {
    const bool has_noted =
        now < turns_.pause_end() && turns_.next_to_take() != sequence_end && box_.has_noted_deliveries();
    if (!has_noted && box_.memory_only_count() == 0) return false;
    if (has_noted) turns_.return_paused(now);
    box_.store_all();
    run(now);
    return true;
  }

  // The store has the actor's state and its messages, and a message for its name wakes it.
  bool sleep(sleeper& rest, std::int64_t now) {
    const bool has_messages = rest.message_count != 0;
    if (has_messages) complete(rest);
    if (!host_of(node_).go_to_sleep(port_, has_messages ? &rest : nullptr,
                                    !has_messages && turns_.handler().is_removable(now)))
      return false;
    removed_ = true;
    if (has_messages) close_remote();
    share_.report(port_, 0);
    port_.status.ending = true;
    self_->quit();
    return true;
  }

  void complete(sleeper& rest) const {
    rest.name = origin_.name;
    rest.was_awake = true;
    rest.mailbox = port_.id;
    rest.group = port_.group;
    rest.release = scheduled_->release;
    rest.has_held = box_.held_count() != 0;
    rest.delayed_count = box_.delayed_count();
    rest.ready_count = box_.ready_count();
    rest.ready_size = box_.ready_size();
    rest.used = {port_.last_sequence.load(std::memory_order_relaxed)};
    rest.inherited = scheduled_->inherited;
    rest.head_since = port_.head_since;
    rest.stands_since = port_.stands_since;
    rest.last_arrival = arrivals_.time_of(rest.used);
    rest.last_turn_at = port_.turns.last_at;
    rest.failure_count = port_.turns.failures;
    rest.deliveries = std::make_shared<const past_deliveries>(box_.deliveries_so_far());
  }

  void resume(const sleeper& slept) {
    may_hold_back_ = false;
    if (slept.stands_since != 0) {
      arrivals_ = {};
      arrivals_.note(box_.oldest(), slept.head_since != 0 ? slept.head_since : slept.stands_since);
      arrivals_.note(slept.used, slept.last_arrival != 0 ? slept.last_arrival : node_.now());
    }
    if (!slept.was_awake) return;
    const bool is_same_release = slept.release == scheduled_->release;
    turns_.resume(slept, is_same_release);
    for (const auto& one : slept.deliveries->returned) {
      if (one.change.due != 0) box_.restore_retry(one.at, is_same_release ? one.change.due : 2, reader());
    }
  }

  // --- messages ---

  void handle(publish_batch& message) {
    const bool had_messages = !message.messages.empty();
    if (turns_.is_able()) {
      replies_.take_queries(message, turns_.handler(), last_message_in_, batches_taken_ + 1);
    } else {
      pending_replies::reject_receipts(message);
    }
    // A query must see the turns of the messages before it.
    if (!replies_.empty()) {
      may_hold_back_ = false;
      turns_.hold_back(false);
    }
    note_callers(message.messages);
    if (had_messages && message.messages.empty()) {
      message.from = nullptr;
      return run();
    }
    if (had_messages) expect_messages();
    mailbox_actor::handle(message);
  }
  void handle(arrived& message) {
    if (message.offer) turns_.take_offer(std::move(message.offer), fx(), node_.now());
    if (!message.unstored.empty()) expect_messages();
    note_callers(message.stored);
    note_callers(message.unstored);
    mailbox_actor::handle(message);
  }
  void handle(change_rules& message) {
    is_outdated_ = turns_.handler().is_outdated();
    if (scheduled_ != nullptr) scheduled_->renew_release();
    mailbox_actor::handle(message);
  }
  // An actor names itself as `reply_to` whether it waits or not.
  void note_callers(const auto& messages) {
    if (scheduled_ == nullptr || scheduled_->has_caller) return;
    scheduled_->has_caller = std::ranges::any_of(messages, [](const auto& one) {
      const auto to = one.message ? reply_to_of(one.message->properties()).value_or("") : "";
      return !to.empty() && (is_name_of_client(to) || to.find('/') == std::string_view::npos);
    });
  }
  void expect_messages() {
    // A first write of its own would start a commit, and the first turn would wait for the next one.
    if (last_message_in_ == 0) is_creation_due_ = true;
    if (is_creation_due_ && writer_.is_writing()) create_now();
    last_message_in_ = batches_taken_ + 1;
  }

  void create_now() {
    is_creation_due_ = false;
    port_.create_actor();
  }

  void handle(order_actor& message) {
    const auto now = node_.now();
    const bool erases = message.order->what == order_text::verb::erase;
    if (erases && box_.waiting_dead_count() != 0)
      return message.order->report(
          overloaded(port_.described + " has dead letters that no queue has accepted yet: try again"));
    if (erases || message.order->what == order_text::verb::forget) port_.create_actor();
    if (turns_.remote() != nullptr) (void)turns_.poll_workers(fx());
    if (erases && message.order->erasure->position.empty()) remove_messages(*message.order->erasure, now);
    take_order(std::move(message.order), now);
    has_served_ = true;
    run(now);
  }

  void remove_messages(actor_erasure& erasure, std::int64_t now) {
    noted_.give_all_back(box_);
    turns_.give_back_all(fx());
    turns_.give_back_unknown(fx());
    turns_.give_back_parked(fx());
    turns_.end_pause();
    fail_waiting_callers({{}, sequence_end}, recorded_replies::redacted_reason, now,
                         [this, &erasure](const seen_message&, std::string_view caller) {
                           return caller != origin_.name &&
                                  (caller.empty() || caller != erasure.erased_parent);
                         });
    turns_.expect_removals({{}, sequence_end});
    erasure.message_count = box_.purge(fx());
  }

  // No turn may run before the removal, so a long backlog is not read to its end.
  template <class Filter>
  void fail_waiting_callers(sequence_range where, std::string_view why, std::int64_t now, Filter is_told) {
    constexpr std::size_t count_max = 1000, pages_max = 64;
    std::optional<sequence> from{where.first};
    for (std::size_t count = 0, pages = 0;
         from && *from <= where.last && count < count_max && pages < pages_max; ++pages) {
      const auto page = box_.look(*from, count_max - count, reader());
      for (const auto& one : page.messages) {
        if (!one.waits() || !is_told(one, reply_to_of(one.message->properties()).value_or(""))) continue;
        dead_letter removed{one.at, one.message, death_reason::expired};
        removed.text = why;
        turns_.reply_to_dead(removed, fx(), next_, now);
      }
      count += page.messages.size();
      from = page.next;
    }
  }

  // A schedule's next times wait for the reply to its message, without a timeout. It repeats a join itself.
  void release_schedules(const take_messages* picked) {
    const auto is_picked = [picked](sequence at) {
      return picked == nullptr || std::ranges::binary_search(picked->picks, at.value, {},
                                                             [](const auto& one) { return one.at.value; });
    };
    const auto where = picked == nullptr ? sequence_range{{}, sequence_end}
                                         : sequence_range{picked->picks.front().at, picked->picks.back().at};
    fail_waiting_callers(where, "an operator has removed it from the mailbox", node_.now(),
                         [&is_picked](const seen_message& one, std::string_view caller) {
                           return kind_in_name(caller) == schedule_kind && is_picked(one.at) &&
                                  text_property(one.message->properties(), property::type) !=
                                      requests::join_type;
                         });
  }

  void take_order(std::shared_ptr<actor_command> order, std::int64_t now) {
    // A worker checks one new state at a time.
    const bool must_wait = order->change && std::ranges::any_of(pending_orders_, [](const auto& one) {
                             return one->change != nullptr;
                           });
    const auto taken = must_wait ? std::nullopt : turns_.take_order(*order, fx(), next_, now);
    if (!taken) return pending_orders_.push_back(std::move(order));
    if (!*taken) return order->report(*taken);
    if (order->change && !next_.empty()) expect_messages();
    last_turn_in_ = batches_taken_ + 1;
    replies_.add(std::move(order), last_turn_in_);
  }

  // --- requests ---

  // A durable actor takes its messages itself, and stays as long as it is known.
  template <class Request>
  void refuse_to_share(const Request& request) {
    refuse(request, refusal::kind::access_refused,
           port_.described + " consumes its own messages: bind a separate queue to the same exchange");
  }
  void handle(consume& request) { refuse_to_share(request); }
  void handle(fetch_message& request) { refuse_to_share(request); }
  void handle(delete_queue& request) { refuse_to_share(request); }

  // Nobody consumes, so nobody holds or waits for anything.
  void handle(answer_held&) {}
  void handle(release_holders&) {}
  void handle(cancel_consumer& request) { self_->send(request.from, reply{request.token, done{}}); }
  void handle(share_limit& request) { self_->send(request.from, reply{request.token, done{}}); }

  // Messages that wait for their turn or were set aside go, too.
  void handle(purge_queue& request) {
    noted_.give_all_back(box_);
    turns_.give_back_all(fx());
    turns_.give_back_unknown(fx());
    release_schedules(nullptr);
    turns_.expect_removals({{}, sequence_end});
    purge(request);
  }

  // An operator may take out what waits for its turn, too. The actor may have failed on just that, and tries again at once.
  void handle(repair& message) {
    if (auto* const taking = std::get_if<take_messages>(&message.order->what)) {
      for (auto& one : taking->picks) {
        if (one.copy && one.copy->routing_key() == parking_queue)
          one.copy = turns_.handler().with_own_key(one.at, one.copy);
      }
      noted_.give_all_back(box_);
      turns_.give_back_all(fx());
      turns_.give_back_unknown(fx());
      turns_.end_pause();
      if (!taking->picks.empty()) {
        release_schedules(taking);
        turns_.expect_removals({taking->picks.front().at, taking->picks.back().at});
      }
    } else if (std::holds_alternative<take_all_messages>(message.order->what)) {
      release_schedules(nullptr);
      turns_.expect_removals({{}, sequence_end});
    }
    mailbox_actor::handle(message);
  }

  // A mailbox that does not outlive its node, such as a client's, is not needed any more.
  void handle(queue_removed_now& message) {
    const auto until_done = std::move(message.self);
    removed_ = true;
    port_.close_to_others();
    remove();
  }
  void handle(queue_not_removed&) {}

  void handle(journal_written& message) {
    timers_under_way_.reset();
    batches_written_ = batches_taken_;
    turns_.handler().on_batch_written();
    if (std::exchange(is_changing_, false)) changes_of(node_).on_changed(origin_.name);
    mailbox_actor::handle(message);
  }
  // The next leader tells of the actor's problems, if it has them, too.
  void handle(journal_lead_lost& message) {
    timers_under_way_.reset();
    end_problems();
    replies_ = {};
    turns_.cancel_offers();
    close_remote();
    share_.report(port_, 0);
    mailbox_actor::handle(message);
  }
  void end_problems() {
    for (const auto what : {problem_kind::unable, problem_kind::failing, problem_kind::unknown_type,
                            problem_kind::workflow_stopped})
      node_.problems.end(what, port_.path);
  }

  turn_runner turns_;
  kind_share share_{turns_.handler().figures(), port_};
  reminder_port::timer_list timers_under_way_;
  std::uint64_t turns_seen_ = 0;
  pending_replies replies_;
  pending_replies::batch_number batches_taken_ = 0, batches_written_ = 0, last_message_in_ = 0,
                                last_turn_in_ = 0;
  std::vector<std::shared_ptr<actor_command>> pending_orders_;  // they wait for a worker
  std::int64_t held_until_ = 0;
  std::optional<sequence>
      last_handed_out_;  // Workers may have got the messages up to this one before their commit.
  awake_actor* const scheduled_ = port_.scheduled.get();  // null for a client's mailbox
  const bool is_run_ = turns_.handler().accepts_offers();
  // Its first messages may go to the list of sleepers. Workers have their credit instead.
  bool may_hold_back_ =
      scheduled_ != nullptr && !turns_.handler().uses_workers() && !turns_.handler().prepares();
  bool is_creation_due_ = false;  // a message has come, and `queue_port::first_write` may still wait
  bool has_begun_ = false;        // `begin` is called again after each failed turn.
  bool is_outdated_ = false;      // its handler has to be replaced
  bool is_changing_ = false;      // The batch that is being written may change what a query returns.
  bool has_served_ = false;       // it has had a turn, a query or an order since it woke
};

}  // namespace

std::unique_ptr<mailbox_logic> make_actor_mailbox(queue_port& port, const recovered_mailbox& recovered,
                                                  const backoff& pause,
                                                  std::unique_ptr<message_handler> handler) {
  return std::make_unique<actor_mailbox>(port, recovered, pause, std::move(handler));
}

}  // namespace posthorn
