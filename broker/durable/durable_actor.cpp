#include "broker/durable/durable_actor.hpp"

#include "base/exception_text.hpp"
#include "broker/actor_registry.hpp"
#include "broker/durable/activity_calls.hpp"
#include "broker/durable/crash_log.hpp"
#include "broker/durable/derived_data.hpp"
#include "broker/durable/forget_timer.hpp"
#include "broker/durable/history.hpp"
#include "broker/durable/known_senders.hpp"
#include "broker/durable/message_tree.hpp"
#include "broker/durable/state_loading.hpp"
#include "broker/durable/trace_context.hpp"
#include "broker/durable/turn.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/properties.hpp"

#include <capnp/message.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <map>
#include <optional>

namespace posthorn {

namespace {

// An unchanged state up to this size is written anyway. That touches one page, as the record of the mailbox
// would, and keeps the actor's count of turns exact.
constexpr std::size_t rewritten_size_max = 1024;

// Tells the program's tracer of a turn when it is over, however it ends.
class span_teller {
public:
  span_teller(const node_context& node, const std::optional<trace_context>& trace, const envelope& message,
              const std::string& actor, const std::string& kind)
      : node_{node},
        trace_{node.on_span && trace ? &*trace : nullptr},
        message_{message},
        actor_{actor},
        kind_{kind} {
    if (trace_ != nullptr) began_ = now();
  }
  ~span_teller() {
    if (trace_ == nullptr) return;
    const auto parent = trace_context::of(message_.properties());
    const auto type = text_property(message_.properties(), property::type);
    trace_span out{trace_->trace_id(),
                   trace_->span_id(),
                   parent ? parent->span_id() : "",
                   kind_ + " " + std::string{type.value_or("")},
                   actor_,
                   began_,
                   now(),
                   failure_};
    try {
      node_.on_span(out);
    } catch (...) {
      node_.log(node_context::severity::warning, "the program's tracer threw an exception: the span is lost");
    }
  }
  span_teller(const span_teller&) = delete;
  span_teller& operator=(const span_teller&) = delete;

  void began_earlier(std::chrono::nanoseconds by) noexcept { began_ -= by.count(); }
  void failed(const std::string& why) { failure_ = why; }

private:
  static std::int64_t now() {
    return std::chrono::duration_cast<std::chrono::nanoseconds>(
               std::chrono::system_clock::now().time_since_epoch())
        .count();
  }

  const node_context& node_;
  const trace_context* trace_;
  const envelope& message_;
  const std::string &actor_, &kind_;
  std::int64_t began_ = 0;
  std::string failure_;
};

// Lets others see which message has its turn.
class turn_mark {
public:
  turn_mark(queue_port& port, const std::string* type_name) : port_{port} {
    port_.in_turn.store(type_name, std::memory_order_relaxed);
  }
  ~turn_mark() { port_.in_turn.store(nullptr, std::memory_order_relaxed); }
  turn_mark(const turn_mark&) = delete;
  turn_mark& operator=(const turn_mark&) = delete;

private:
  queue_port& port_;
};

class durable_actor final : public message_handler {
public:
  durable_actor(node_context& node, queue_port& port, std::shared_ptr<const actor_kind> kind,
                kind_stats figures, std::string name, actor_state state,
                std::shared_ptr<activity_threads> threads)
      : node_{node},
        port_{port},
        crashes_{node.actors->crashes()},
        kind_{std::move(kind)},
        threads_{std::move(threads)},
        figures_{figures},
        name_{std::move(name)},
        state_{std::move(state)},
        senders_{state_.questions},
        last_event_{state_.last_event} {}

  result<void> begin() override {
    if (state_.schema_version > kind_->schema_version && state_.life == actor_life::living) {
      node_.actors->report_newer_state(port_.group, kind_->name, state_.schema_version);
      return refused("the state of actor '" + name_ + "' was written by version " +
                     std::to_string(state_.schema_version) + " of its schema; this program knows " +
                     std::to_string(kind_->schema_version) + ": start a newer program");
    }
    if (!recovered_) {
      const auto stored_version = state_.schema_version;
      auto migrated = migrate_state(*kind_, name_, state_);
      to_be_written_ = to_be_written_ || state_.schema_version != stored_version;
      if (!migrated) return migrated;
      // A turn could not read it, and its message would go to the dead letters for that.
      if (const auto checked = state_.state.empty() ? result<void>{} : check_tree(state_.state); !checked) {
        return refused("the state of actor '" + name_ + "' " + checked.error().text +
                       "; its messages are kept, and nothing was changed");
      }
      const auto last = replay_events(node_, *kind_, name_, state_);
      if (!last) return last.error();
      last_event_ = *last;
      recovered_ = true;
    }
    return {};
  }

  [[nodiscard]] answer without_handler(std::string_view type) const {
    if (type.empty()) return of(verdict::rejected, "a message without the property `type`");
    // Programs name their messages by numbers. One of an earlier release may have sent this one, and a later one may know it;
    // a name that nobody knows is a slip of some client.
    const bool is_of_program = type.starts_with("0x");
    return of(is_of_program ? verdict::unknown : verdict::rejected,
              "the kind '" + kind_->name + "' does not handle messages of type '" + std::string{type} + "'");
  }

  // The question is answered, and its time is no longer watched.
  [[nodiscard]] timer_write no_deadline(std::string_view question) const {
    timer_write deadline;
    deadline.timer.path = state_.path;
    deadline.timer.name = question;
    deadline.cancel = true;
    return deadline;
  }

  [[nodiscard]] bool prepares() const override { return threads_ != nullptr; }

  bool prepare(const delivery& message) override {
    if (const auto found = calls_.find(message.at); found != calls_.end()) return found->second->has_ended;
    const auto type = text_property(message.message->properties(), property::type).value_or("");
    auto name = name_of_type(type);
    // The turn rejects or keeps such a message, and needs no call for that.
    if (kind_->find_handler(type) == nullptr ||
        crashes_->find_poison({nullptr, port_.described, name, *message.message, message.at},
                              message.attempts))
      return true;
    const auto call = calls_[message.at] = std::make_shared<running_call>();
    call->queue = port_.weak_from_this();
    call->request = message;
    call->type = std::move(name);
    call->idempotency_key = idempotency_key_of(state_.path, state_.mailbox, message.at);
    call->format = body_format_of(*message.message);
    threads_->start(call);
    return false;
  }

  answer take(const delivery& message, outgoing& sent, const occasion& when) override {
    auto out = take_once(message, sent, when);
    if (const auto call = calls_.extract(message.at)) out.prepared_for = call.mapped()->took;
    return out;
  }

  answer take_once(const delivery& message, outgoing& sent, const occasion& when) {
    entries_.discard_turn();
    if (const auto order = order_text::in(*message.message)) return take_order(*order, message, sent, when);
    was_asked_ = true;
    if (!has_headers(message.message->properties())) return take_new(message, sent, when);
    const auto numbered = sender_number_of(message.message->properties());
    if (!numbered) return of(verdict::rejected, numbered.error().text);
    if (*numbered && senders_.has(**numbered)) {
      node_.counters.deduplicated->inc();
      return without_effect();
    }
    auto out = take_new(message, sent, when);
    if (*numbered && out.what == verdict::done && out.changed && !is_query(*message.message)) {
      senders_.add(**numbered, when.now);
      to_be_written_ = true;
      if (out.is_forgotten) plan_removal(sent, when.now);
    }
    return out;
  }

  answer take_new(const delivery& message, outgoing& sent, const occasion& when) {
    const auto& envelope = *message.message;
    const auto type = text_property(envelope.properties(), property::type);
    const auto* handle = type ? kind_->find_handler(*type) : nullptr;
    if (handle == nullptr) return without_handler(type ? *type : std::string_view{});
    const auto vhost = node_.actors_vhost.lock();
    if (!vhost) return of(verdict::failed, "the node is stopping");
    const auto question = correlation_id_of(envelope.properties());
    const bool is_answer = question && question->starts_with(question_prefix(state_.mailbox));
    const auto open = std::find(state_.questions.begin(), state_.questions.end(), question.value_or(""));
    // An answer races with its deadline, and the other of the two has come first.
    if (is_answer && open == state_.questions.end()) return without_effect();
    const auto where = vhost->snapshot();
    const auto trace = trace_of(message);
    auto parts = parts_for(*where, message, sent, when);
    parts.trace = trace ? &*trace : nullptr;
    raw_turn turn{parts};
    const bool only_reads = kind_->is_query(*type);
    span_teller tell{node_, trace, envelope, name_, kind_->name};
    const auto named = kind_->type_names.find(*type);
    const auto* type_name = named != kind_->type_names.end() ? &named->second : nullptr;
    const crash_log::handling handling{crashes_->file_for_signals(), port_.described,
                                       type_name != nullptr ? std::string_view{*type_name} : *type, envelope,
                                       message.at};
    if (const auto why = crashes_->find_poison(handling, message.attempts)) [[unlikely]] {
      crashes_->note_dead_lettered(handling, state_.path,
                                   port_.rules()->makes_dead_letter_queue ? kind_->dead_letter_queue() : "");
      return ended(tell, verdict::rejected, *why);
    }
    bool direct = false;  // the state was changed, and not by events alone
    try {
      const turn_mark mark{port_, type_name};
      const message_in_progress in_case_of_crash{handling};
      if (threads_) {
        end_call(message.at, turn, tell);
      } else {
        (*handle)(turn, envelope.body(), turn.format());
      }
      direct = kind_->journal.on() && !turn.forgets() && changed_directly(turn);
      if (!only_reads && !turn.rejected() && !turn.spoilt()) derive(turn);
    } catch (const unreadable_message& e) {
      return ended(tell, verdict::rejected, e.what());
    } catch (const std::exception& e) {
      return ended(tell, verdict::failed, e.what());
    } catch (...) {
      return ended(tell, verdict::failed, "a handler threw an exception that is not a std::exception");
    }
    crashes_->note_handled(handling);
    if (turn.rejected()) return ended(tell, verdict::rejected, *turn.rejected());
    if (turn.spoilt()) {
      return ended(
          tell, verdict::failed,
          "an event of the turn was only partly applied: do not catch the exception from turn.record");
    }
    if (direct && kind_->journal.snapshot_every == 0) {
      return ended(tell, verdict::failed,
                   "the state of the kind '" + kind_->name +
                       "' is never written (snapshot_every is 0), so a turn may change it only with "
                       "turn.record: record an event, or let the state be written");
    }
    if (only_reads) return end_if_unborn(sent, when);
    if (turn.forgets()) return forget(sent, when, !turn.asked().empty());
    auto event = last_event_;
    for (const auto& e : turn.events()) {
      sent.writes.events.push_back({state_.path, ++event, encode_event(e.type, e.body)});
    }
    if (const auto checked = check(sent.writes); !checked)
      return ended(tell, verdict::failed, checked.error().text);

    answer out;
    out.unstash = turn.unstashes();
    out.timers = std::move(turn.timers());
    auto& next = turn.new_state();
    entries_.commit_turn(sent.writes);
    is_indexed_ = supports_orders(node_);
    if (turn.stashed()) {
      out.what = verdict::stashed;
      out.changed = !sent.empty() || (next && *next != state_.state);
      if (!out.changed) return out;
    }
    if (is_answer && !turn.stashed()) {
      sent.writes.timers.push_back(no_deadline(*question));
      state_.questions.erase(open);
      to_be_written_ = true;
    }
    if (!turn.asked().empty()) {
      state_.questions.insert(state_.questions.end(), turn.asked().begin(), turn.asked().end());
      to_be_written_ = true;
    }
    // The store has to show that the actor exists.
    if (state_.life != actor_life::living || (state_.turn == 0 && event == 0)) to_be_written_ = true;
    state_.life = actor_life::living;
    ++state_.turn;
    changed_ = true;
    end_.on_turn(sent.writes, when.now, forget_after());
    last_event_ = event;
    to_be_written_ = to_be_written_ || direct || (!kind_->journal.on() && next && *next != state_.state);
    if (next) state_.state = std::move(*next);
    return out;
  }

  void save(outgoing& to, sequence used) override {
    if (!std::exchange(changed_, false)) return;
    state_.used = used;
    if (!wants_snapshot()) {
      auto& uses = to.writes.uses;
      if (uses.empty() || uses.back().path != state_.path) uses.push_back({state_.path, state_.mailbox, {}});
      uses.back().used = used;
      return;
    }
    to_be_written_ = false;
    state_.schema_version = kind_->schema_version;
    state_.type = kind_->state_type;
    if (state_.last_event != last_event_ && !kind_->journal.keep_events) {
      to.writes.prune_events.emplace_back(state_.path, last_event_);
    }
    state_.last_event = last_event_;
    // When one batch has several turns, the state after the last one counts.
    auto& states = to.writes.states;
    if (states.empty() || states.back().now.path != state_.path) states.emplace_back();
    states.back().now = state_;
    senders_.append_to(states.back().now.questions);
  }

  void on_batch_taken() override { entries_.on_batch_taken(); }
  void on_batch_written() override { entries_.on_batch_written(); }

  [[nodiscard]] bool is_query(const envelope& message) const override {
    return !kind_->queries.empty() &&
           kind_->is_query(text_property(message.properties(), property::type).value_or(""));
  }

  void answer_query(const envelope_ptr& query, outgoing& sent, std::int64_t now) override {
    const auto vhost = node_.actors_vhost.lock();
    if (!vhost) return;
    was_asked_ = true;
    entries_.discard_turn();
    delivery message;
    message.message = query;
    const occasion when{now};
    const auto where = vhost->snapshot();
    const auto trace = trace_of(message);
    auto parts = parts_for(*where, message, sent, when);
    parts.trace = trace ? &*trace : nullptr;
    parts.is_unstored = true;
    raw_turn turn{parts};
    span_teller tell{node_, trace, *query, name_, kind_->name};
    const auto type = text_property(query->properties(), property::type).value_or("");
    const auto type_name = name_of_type(type);
    const crash_log::handling handling{crashes_->file_for_signals(), port_.described, type_name, *query, {}};
    auto failure = crashes_->find_poison(handling, 0);
    if (!failure) {
      try {
        const message_in_progress in_case_of_crash{handling};
        (*kind_->find_handler(type))(turn, query->body(), turn.format());
      } catch (...) {
        failure = current_exception_text();
      }
      crashes_->note_handled(handling);
    }
    figures_.on_query(failure.has_value());
    if (!failure) return;
    tell.failed(*failure);
    turn.reply_error(*failure);
  }

  [[nodiscard]] bool may_sleep_at_once() const override { return !exists() || !was_asked_; }
  [[nodiscard]] bool is_removable(std::int64_t now) const override {
    return state_.life == actor_life::forgotten && end_.is_removable(now);
  }

  [[nodiscard]] std::chrono::milliseconds idle_after() const override { return kind_->idle_after; }
  // Who waits for the end of a turn that takes long is not to wait for the next one, too.
  [[nodiscard]] std::size_t turns_at_once() const override {
    if (kind_->activity.run) return kind_->activity.threads;
    return kind_->may_wait ? 1 : 256;
  }
  [[nodiscard]] const kind_stats* figures() const override { return &figures_; }
  [[nodiscard]] std::string name_of_type(std::string_view type) const override {
    const auto known = kind_->type_names.find(type);
    return known == kind_->type_names.end() ? std::string{type} : known->second;
  }

private:
  static answer of(verdict what, std::string why) {
    answer out;
    out.what = what;
    out.why = std::move(why);
    return out;
  }

  static answer without_effect() {
    answer out;
    out.changed = false;
    return out;
  }

  static answer ended(span_teller& tell, verdict what, const std::string& why) {
    tell.failed(why);
    return of(what, why);
  }

  [[nodiscard]] raw_turn::parts parts_for(const topology& where, const delivery& message, outgoing& sent,
                                          const occasion& when) {
    return {node_,
            port_.origin->journal,
            where,
            message,
            sent,
            name_,
            state_.path,
            state_.state,
            when,
            state_.mailbox,
            *kind_,
            state_.turn,
            state_.questions.size(),
            nullptr,
            &entries_,
            exists()};
  }

  [[nodiscard]] bool exists() const noexcept {
    return state_.life == actor_life::living &&
           (state_.turn != 0 || last_event_ != 0 || !state_.state.empty());
  }
  [[nodiscard]] std::chrono::milliseconds forget_after() const {
    return kind_->forget_after.count() != 0 && supports_orders(node_) ? kind_->forget_after
                                                                      : std::chrono::milliseconds{0};
  }

  // Throws `turn_error`.
  void derive(raw_turn& turn) {
    if (turn.forgets()) return exists() ? publish_change(*kind_, {}, turn) : void();
    if (kind_->indexes.empty() && kind_->changes.name.empty()) return;
    const auto& next = turn.new_state();
    const bool has_changed = next && !kind_->journal.same_state(*next, state_.state);
    if ((has_changed || !is_indexed_) && supports_orders(node_))
      update_indexes(*kind_, next ? *next : state_.state, entries_);
    if (has_changed) publish_change(*kind_, *next, turn);
  }

  // The mailbox stays, so that waiting messages go to a fresh actor, and duplicates are still recognised. The
  // numbers of turns and events go on, because the same batch may contain turns of that actor.
  answer forget(outgoing& sent, const occasion& when, bool has_asked = false) {
    const bool awaits_replies = has_asked || !state_.questions.empty();
    if (exists()) figures_.on_forgotten();
    entries_.discard_turn();
    entries_.erase_prefix({});
    entries_.commit_turn(sent.writes);
    sent.writes.timers.assign({no_deadline({})});
    if (last_event_ != 0) sent.writes.prune_events.emplace_back(state_.path, last_event_);
    state_.state = {};
    state_.questions.clear();
    state_.life = actor_life::forgotten;
    ++state_.turn;
    changed_ = to_be_written_ = recovered_ = true;
    is_indexed_ = false;
    // A late reply must not create a fresh actor.
    plan_removal(sent, when.now, awaits_replies ? known_senders::silence_max : 0);
    answer out;
    out.is_forgotten = true;
    return out;
  }

  void plan_removal(outgoing& sent, std::int64_t now, std::int64_t retention = 0) {
    if (port_.is_replicated()) retention = std::max(retention, forget_timer::replicated_retention.count());
    end_.on_forgotten(sent.writes, now, std::max(now + retention, senders_.needed_until()));
  }

  // A message that changes nothing must not leave an actor behind.
  answer end_if_unborn(outgoing& sent, const occasion& when) {
    if (exists() || state_.life == actor_life::forgotten || !supports_orders(node_)) return {};
    auto out = forget(sent, when);
    out.is_forgotten = false;
    return out;
  }

  answer take_order(const order_text& order, const delivery& message, outgoing& sent, const occasion& when) {
    using verb = order_text::verb;
    const bool is_from_timer = order.what == verb::expire || order.what == verb::remove;
    if (is_from_timer && end_.is_set(when.now)) return without_effect();
    if (order.what == verb::remove && state_.life == actor_life::forgotten) {
      end_.on_forgotten(sent.writes, when.now, when.now);
      return {};
    }
    if (order.what == verb::forget && state_.life != actor_life::forgotten)
      return forget_by_order(message, sent, when);
    if (!exists()) return is_from_timer ? end_if_unborn(sent, when) : without_effect();
    if (order.what == verb::refresh) return refresh(sent, when);
    if (order.what != verb::expire || forget_after().count() == 0) return without_effect();
    // A later release may keep its actors for longer.
    const auto left = (forget_after() - order.idle_time).count();
    if (left <= 0 && !when.others_wait) return forget_by_order(message, sent, when);
    end_.repeat(sent.writes, when.now + (left > 0 ? left : forget_after().count()),
                {verb::expire, forget_after()});
    return {};
  }

  answer forget_by_order(const delivery& message, outgoing& sent, const occasion& when) {
    const auto vhost = node_.actors_vhost.lock();
    if (!vhost) return of(verdict::failed, "the node is stopping");
    if (!recovered_) {
      const auto last = last_event_of(node_, name_, last_event_);
      if (!last) return of(verdict::failed, last.error().text);
      last_event_ = *last;
    }
    const auto where = vhost->snapshot();
    raw_turn turn{parts_for(*where, message, sent, when)};
    try {
      turn.forget();
      derive(turn);
    } catch (const std::exception& e) {
      return of(verdict::failed, e.what());
    }
    return forget(sent, when);
  }

  answer refresh(outgoing& sent, const occasion& when) {
    if (!recovered_) return of(verdict::failed, port_.described + " cannot start: see `posthorn status`");
    try {
      erase_former_indexes(*kind_, entries_);
      update_indexes(*kind_, state_.state, entries_);
    } catch (const std::exception& e) {
      return of(verdict::failed, port_.described + ": " + e.what());
    }
    entries_.commit_turn(sent.writes);
    if (forget_after().count() != 0 && !end_.is_set(when.now))
      end_.on_turn(sent.writes, when.now, forget_after());
    return sent.empty() ? without_effect() : answer{};
  }

  void end_call(sequence at, raw_turn& turn, span_teller& span) {
    const auto found = calls_.find(at);
    if (found == calls_.end())
      throw turn_error{"the call was not started, because it had crashed a node before"};
    auto& call = *found->second;
    span.began_earlier(call.took);
    if (call.failure) std::rethrow_exception(std::exchange(call.failure, nullptr));
    call.reply(turn);
  }

  [[nodiscard]] bool wants_snapshot() const {
    if (!kind_->journal.on()) {
      return to_be_written_ || state_.state.size() <= rewritten_size_max ||
             state_.schema_version != kind_->schema_version || state_.type != kind_->state_type;
    }
    const auto every = kind_->journal.snapshot_every;
    return to_be_written_ || (every != 0 && last_event_ - state_.last_event >= every);
  }

  bool changed_directly(raw_turn& turn) const {
    const auto& next = turn.new_state();
    if (!next || !turn.handed_out()) return false;
    if (turn.events().empty()) return !kind_->journal.same_state(*next, state_.state);
    capnp::MallocMessageBuilder expected;
    kind_->journal.load_state(expected, state_.state);
    for (const auto& e : turn.events()) kind_->journal.appliers.at(e.type)(expected, e.body);
    return !kind_->journal.same_state(*next, flat_bytes(expected));
  }

  // The turn's part of the trace that its message belongs to.
  std::optional<trace_context> trace_of(const delivery& message) const {
    const auto parent = trace_context::of(message.message->properties());
    if (!parent) return std::nullopt;
    return parent->child(name_ + '#' + std::to_string(message.at.value) + '.' +
                         std::to_string(message.attempts));
  }

  // fixed after construction
  node_context& node_;
  queue_port& port_;  // of its mailbox
  std::shared_ptr<crash_log> crashes_;
  std::shared_ptr<const actor_kind> kind_;
  std::shared_ptr<activity_threads> threads_;  // null unless this is the queue of an activity
  kind_stats figures_;
  std::string name_;

  actor_state state_;         // last_event is what the store will have with the state that was saved last
  known_senders senders_;     // they are written among the state's questions
  std::uint64_t last_event_;  // of the journal
  std::map<sequence, std::shared_ptr<running_call>> calls_;
  actor_entries entries_{node_, state_.path};
  forget_timer end_{node_, state_.path};
  bool is_indexed_ = false;  // a turn has compared its index values since it woke
  bool was_asked_ = false;   // it has had more than orders since it woke
  bool recovered_ = false;
  bool changed_ = false;
  bool to_be_written_ = false;  // the state itself, whatever the journal has
};

}  // namespace

std::unique_ptr<message_handler> make_durable_actor(node_context& node, queue_port& port,
                                                    std::shared_ptr<const actor_kind> kind,
                                                    kind_stats figures, std::string name, actor_state state,
                                                    std::shared_ptr<activity_threads> threads) {
  return std::make_unique<durable_actor>(node, port, std::move(kind), figures, std::move(name),
                                         std::move(state), std::move(threads));
}

}  // namespace posthorn
