#include "durable/workers/node_side/served_run.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kept_names.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/typed_kind.hpp"
#include "durable/workers/node_side/actor_items.hpp"
#include "durable/workers/node_side/function_attempts.hpp"
#include "durable/workers/node_side/run_items.hpp"
#include "durable/workers/node_side/run_questions.hpp"
#include "durable/workflows/quiet_run.hpp"
#include "durable/workflows/run_events.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/start_request.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <array>
#include <charconv>

namespace posthorn::workers {

namespace {

static_assert(workflows::run_host::value_size_max == body_size_max);

// A message without a body is an empty object.
workflows::value input_in(const envelope& message, std::string_view type) {
  static constexpr std::string_view no_fields = "{}";
  if (const auto why = why_too_large(message); !why.empty()) throw unreadable_message{why};
  const auto body = message.body().empty() ? std::as_bytes(std::span{no_fields}) : message.body();
  if (!is_json_body(body))
    throw unreadable_message{"the body of the message '" + std::string{type} + "' is not valid JSON"};
  return workflows::json_value_of(type, body);
}

// Two structs may have the same name, so an id counts first.
capnp::StructSchema schema_of_message(const actor_kind& kind, const std::string& type) {
  std::uint64_t id = 0;
  if (type.starts_with("0x")) std::from_chars(type.data() + 2, type.data() + type.size(), id, 16);
  const auto& named = *kind.forms.at(kind.type_names.at(type)).schema;
  return id == named.getProto().getId() ? named : find_type(kind, id).value_or(named);
}

// Reads the input of a start, a signal or an update. Throws `unreadable_message`.
workflows::value value_in_message(const actor_kind& kind, const envelope& message, std::string_view type) {
  if (kind.reads_only_json()) return input_in(message, type);
  const auto schema = schema_of_message(kind, std::string{type});
  const bool is_start = !kind.updates.contains(type) && !kind.signals.contains(type);
  return {is_start ? kind.workflow->input_type : schema.getProto().getId(),
          flat_body(schema, message.body(), body_format_of(message), unknown_fields_of(message))};
}

// Returns `update`, `signal`, or nullopt for the input of a start.
std::optional<workflows::step_kind> reader_of(const actor_kind& kind, std::string_view type) {
  if (kind.reads_only_json() && type == kind_manifest::start_type) return std::nullopt;
  if (kind.updates.contains(type)) return workflows::step_kind::update;
  if (kind.reads_only_json() || kind.signals.contains(type)) return workflows::step_kind::signal;
  return std::nullopt;
}

// Returns the first entry of the run that this message starts. Returns nullopt if it is no start, or needs more than a replay.
std::optional<workflows::history_entry> begin_event_in(const actor_kind& kind, const requests::call& asked,
                                                       const envelope& message, std::int64_t now) {
  workflows::value input;
  auto user = user_of(message);
  if (asked.type == requests::start_type) {
    auto start = workflows::start_request::of(kind, message.body());
    if (start.message || start.delay.count() != 0) return std::nullopt;
    input = std::move(start.input);
  } else if (!workflows::is_run_command(asked.type) && !reader_of(kind, asked.type)) {
    input = value_in_message(kind, message, asked.type);
    if (requests::is_step(asked.reply_to, asked.correlation)) user = {};
  } else {
    return std::nullopt;
  }
  // The code must not run for a start that its turn rejects.
  workflows::check_size(kind, input);
  (void)workflows::start_headers::of(message.properties());
  return workflows::begin_event(std::make_shared<const workflows::value>(std::move(input)), user, now);
}

class served_run final : public remote_turns, workflows::run_host {
public:
  explicit served_run(const remote_context& context) : channel_{context} {}

  news poll() override {
    for (auto& event : channel_.take_events()) {
      // One replay then serves all parallel steps. A worker of 0.4 would otherwise replay the history for each.
      if (attempts_.misses_execution(event, last_grant_) && !questions_.is_open()) actor_.memory.reset();
      if (attempts_.on_event(event)) {
        if (auto ahead = attempts_.take_advance()) take_advance(std::move(*ahead), event);
        continue;
      }
      news_.has_any = true;
      event.grant == watch_ ? retry_stopped() : questions_.on_event(event);
    }
    news_.unparked = attempts_.poll();
    if (!behind_code_.empty() && !questions_.is_slow()) {
      news_.unparked.insert(news_.unparked.end(), behind_code_.begin(), behind_code_.end());
      behind_code_.clear();
      news_.keeps_order = true;
    }
    std::ranges::sort(news_.unparked, {}, &sequence_range::first);
    return std::exchange(news_, {});
  }

  void collect_outputs(std::vector<outputs::due_part>& to) override { attempts_.collect_outputs(to); }

  turn_wait prepare_turn(const requests::call& asked, const delivery& message, const occasion& when,
                         const trace_context* trace) override {
    // Other news than its answer has brought the message back.
    if (message.at == timed_)
      return questions_.is_open() && !questions_.is_slow() ? turn_wait::pending : turn_wait::none;
    if (!questions_.is_idle() || advance_ || asked.is_reply_only || actor_.port.scheduled->stopped_by)
      return turn_wait::none;
    try {
      return prepare({asked, message, when, trace});
    } catch (const std::exception&) {
      return turn_wait::none;  // The turn meets the same error, and reports it.
    }
  }

  void run(raw_turn& turn) override {
    restore_stop(turn);
    const auto& message = turn.message();
    const auto type = requests::is_step(actor_.name, turn.correlation_id().value_or(""))
                          ? requests::step_reply_type
                          : text_property(message.properties(), property::type).value_or("");
    if (const auto clear = check_unambiguous(*actor_.kind, type); !clear)
      throw unreadable_message{clear.error().text};
    if (actor_.kind->is_query(type))
      return (*actor_.kind->find_handler(type))(turn, message.body(), turn.format());
    now_ = {.turn = &turn, .time = turn.context().message.at == timed_ ? time_ : turn.now()};
    questions_.begin_turn();
    use_time_of_advance(turn);
    const auto& kind = *actor_.kind;
    const workflows::workflow_definition json_workflow{
        .input_type = lasting_hash(kind_manifest::start_type),
        .retention = std::chrono::milliseconds{channel_.kind().manifest.retention},
        .reuse = channel_.kind().manifest.reuse};
    const auto& workflow = kind.reads_only_json() ? json_workflow : *kind.workflow;
    if (take_run_command(turn, workflow, type, message.body(), this)) return;
    take_run_value(turn, workflow, reader_of(kind, type), value_in_message(kind, message, type), this);
  }

  void on_taken(const delivery& message, const message_handler::answer& how) override {
    using verdict = message_handler::verdict;
    const auto ended = std::exchange(now_, {});
    const bool awaits_attempt = attempts_.is_message_parked();
    attempts_.on_taken(how);
    is_pending_ = how.what == verdict::pending;
    if (is_pending_) return;
    if (how.what == verdict::parked && !awaits_attempt)
      return behind_code_.push_back({message.at, message.at});
    if (ended.turn != nullptr && questions_.was_answered() && !questions_.is_open()) {
      is_poison_ = questions_.is_poison();
      questions_.clear();
    }
    if (message.at == timed_) timed_ = {};
    if (how.what == verdict::unknown && how.problem == problem_kind::workflow_stopped) return on_stopped();
    if (how.what != verdict::done) return;
    if (how.retries_unknown || how.is_forgotten) channel_.finish(watch_);
    if (how.is_forgotten) questions_.clear();
  }

  // An answer counts only for the same question, so its task can go on.
  void interrupt() override { is_pending_ = false; }
  void close() override {
    attempts_.close();
    channel_.close();
  }
  void on_new_release() override {
    if (watch_ != 0 || is_poison_) retry_stopped();
  }
  [[nodiscard]] bool at_rest() const override { return channel_.empty() && attempts_.at_rest(); }
  [[nodiscard]] wait waits() const override {
    auto out = channel_.waits(actor_.state.state.empty() ? wait_cause::queued : wait_cause::begun);
    out.must_stay = out.must_stay || is_poison_ || advance_ || news_.retries_stopped ||
                    questions_.is_retrying() || attempts_.must_stay();
    return out;
  }
  [[nodiscard]] bool delays_queries() const override { return actor_.state.state.empty() && is_pending_; }

private:
  // It lasts while one turn runs.
  struct current_turn {
    raw_turn* turn = nullptr;
    std::int64_t time = 0;
  };

  [[nodiscard]] sequence at() const { return now_.turn->context().message.at; }

  // --- before the turn ---

  struct admitted {
    const requests::call& asked;
    const delivery& message;
    const occasion& when;
    const trace_context* trace;
  };

  turn_wait prepare(const admitted& in) {
    const auto& kind = *actor_.kind;
    const auto& message = *in.message.message;
    const auto type = in.asked.type;
    const bool is_for_step = requests::is_step(actor_.name, in.asked.correlation);
    if (!is_for_step && (kind.is_query(type) || !check_unambiguous(kind, type))) return turn_wait::none;
    const workflows::run_clock clock{actor_.node, actor_.port.origin->journal, in.message, in.when};
    if (actor_.state.state.empty()) {
      auto begun =
          is_for_step || actor_.memory ? std::nullopt : begin_event_in(kind, in.asked, message, clock.date());
      if (!begun || kept_names{actor_.node, kind, actor_.port.group}.contains(actor_.name, begun->at))
        return turn_wait::none;
      const auto now = begun->at;
      return ask_ahead(in, run_question::for_replay({std::move(*begun)}, /*is_probe=*/false), now,
                       in.trace != nullptr ? in.trace->traceparent() : std::string{});
    }
    const auto run = workflows::quiet_run::of(actor_.state.state, actor_.memory, clock);
    if (!run) return turn_wait::none;
    if (is_for_step) {
      const auto id = workflows::step_id::in(actor_.name, in.asked.correlation);
      return id.what == workflows::step_id::role::attempt
                 ? prepare_attempt(in, *run, id)
                 : ask_ahead(in, *run, run->event_of_reply(kind, message, id));
    }
    const auto reader = workflows::is_run_command(type) ? std::nullopt : reader_of(kind, type);
    if (!reader) return turn_wait::none;
    auto content = value_in_message(kind, message, type);
    workflows::check_size(kind, content);
    content.sender = workflows::sender_of_user(user_of(message));
    return ask_ahead(in, *run, run->event_of_message(*reader, std::move(content)));
  }

  turn_wait prepare_attempt(const admitted& in, const workflows::quiet_run& run,
                            const workflows::step_id& id) {
    const auto* const spec = run.find_open(id);
    if (spec == nullptr || !spec->is_function() || in.asked.type != requests::due_type)
      return turn_wait::none;
    auto& call = attempts_.call_of(id.of_reply, id.step, in.message, actor_.entries);
    if (attempts_.try_dispatch(call, std::string{id.of_reply}, *spec, run.code(), in.trace)) {
      attempts_.park(call, in.message.at);
      return turn_wait::parked;
    }
    if (call.attempts.pending().what != calls::decision::type::succeed || !call.stop_reason.empty() ||
        attempts_.is_result_ahead(call, in.when.box))
      return turn_wait::none;
    call.is_result_in_order = true;
    return ask_ahead(in, run, run.event_of_result(id.step, call.result()));
  }

  turn_wait ask_ahead(const admitted& in, const workflows::quiet_run& run,
                      const std::optional<workflows::history_entry>& event) {
    if (!event) return turn_wait::none;
    return ask_ahead(in, run_question::for_event(place_of(&run.code()), *event), event->at,
                     run.record().traceparent);
  }

  turn_wait ask_ahead(const admitted& in, const run_question& question, std::int64_t time,
                      std::string_view traceparent) {
    note_generation();
    questions_.ask_ahead(question, traceparent);
    timed_ = in.message.at;
    time_ = time;
    return turn_wait::pending;
  }

  // --- the code ---

  workflows::function_host& functions() override { return attempts_; }
  std::unique_ptr<workflows::run_code> make_code(bool is_probe) override {
    return std::make_unique<remote_execution>(
        actor_.name, [this](const run_question& question) { return ask(question); }, is_probe);
  }
  [[nodiscard]] std::int64_t event_time() const override { return now_.time; }
  [[nodiscard]] bool is_behind() const override { return questions_.is_slow(); }
  void leave_code() override {
    questions_.clear();
    advance_.reset();
    if (const auto worker = std::exchange(last_worker_, 0); worker != 0 && actor_.kind->reads_only_json())
      channel_.router->drop_execution(worker, last_grant_, actor_.name);
  }

  const run_answer* ask(const run_question& question) {
    note_generation();
    auto& run = attempts_.history()->record;
    if (const auto* const answer = questions_.ask(question, *attempts_.history(), own_release())) {
      if (!answer->result.matched && !question.is_probe) run.release = answer->place.release;
      last_grant_ = answer->place.grant;
      last_worker_ = answer->result.has_ended ? 0 : answer->place.worker;
      return answer;
    }
    now_.turn->set_wait(questions_.is_slow() ? turn_wait::parked : turn_wait::pending);
    if (questions_.is_slow()) return nullptr;
    timed_ = at();
    time_ = now_.time;
    return nullptr;
  }

  // The worker has answered the question that the step's turn will ask, unless another event comes first.
  void take_advance(function_attempts::advance ahead, const task_event& result) {
    if (ahead.previous == last_grant_ && questions_.add_answer(ahead.fingerprint, result))
      advance_ = std::move(ahead);
  }

  void note_generation() {
    if (!generation_) generation_ = channel_.router->generation(channel_.kind().service);
  }

  // Returns an empty text for the current release.
  [[nodiscard]] std::string own_release() {
    const auto& recorded = attempts_.history()->record.release;
    return tried_release_ = recorded == failed_release_ ? "" : recorded;
  }

  // The current release may fix what has stopped the run in its own. After that, the run waits for other workers.
  void on_stopped() {
    is_poison_ = attempts_.drop_stopped() || is_poison_;
    if (watch_ != 0 || news_.retries_stopped) return;
    failed_release_ = std::exchange(tried_release_, {});
    if (!failed_release_.empty() && failed_release_ != channel_.kind().release) return retry_stopped();
    // Each restart of the worker would kill it again.
    if (!is_poison_)
      watch_ = channel_.watch(generation_.value_or(channel_.router->generation(channel_.kind().service)));
  }

  // A run that has slept is still stopped, unless its workers have changed. So its reports and repairs need no worker.
  void restore_stop(raw_turn& turn) {
    const auto stopped_by = std::exchange(actor_.port.scheduled->stopped_by, std::nullopt);
    if (!stopped_by || *stopped_by != channel_.router->generation(channel_.kind().service)) return;
    generation_ = stopped_by;
    const auto listed =
        actor_.node.problems.find(std::array{problem_kind::workflow_stopped}, actor_.port.path);
    workflows::set_stop_reason(
        turn, listed ? listed->reason : "the run " + in_quotes(actor_.name) + " has stopped");
  }

  void retry_stopped() {
    channel_.finish(watch_);
    actor_.memory.reset();
    generation_.reset();
    is_poison_ = false;
    news_.retries_stopped = true;
  }

  // --- functions ---

  // The history has to get the time that the code has seen.
  void use_time_of_advance(const raw_turn& turn) {
    if (!advance_) return;
    const auto id = workflows::step_id::in(actor_.name, turn.correlation_id().value_or(""));
    if (id.what == workflows::step_id::role::reply || id.of_reply != advance_->id) return;
    if (advance_->previous == last_grant_) now_.time = advance_->at;
    advance_.reset();
  }

  [[nodiscard]] execution_place place_of(const workflows::run_code* code) {
    note_generation();
    return code != nullptr ? static_cast<const remote_execution*>(code)->place()
                           : execution_place{.release = own_release()};
  }

  task_channel channel_;
  const remote_context& actor_ = channel_.actor;
  news news_;
  run_questions questions_{channel_};
  function_attempts attempts_{channel_, [this](const workflows::run_code* code) { return place_of(code); }};
  current_turn now_;
  std::optional<function_attempts::advance> advance_;
  std::vector<sequence_range> behind_code_;  // these messages are parked until a slow question is answered
  sequence timed_{};                         // a worker has got `time_` for the events of this message
  std::int64_t time_ = 0;
  grant_id watch_ = 0, last_grant_ = 0;
  worker_id last_worker_ = 0;                // may keep an execution under `last_grant_`
  std::optional<std::uint64_t> generation_;  // of the workers, before the first task since the last stop
  std::string tried_release_, failed_release_;
  bool is_poison_ = false, is_pending_ = false;
};

}  // namespace

std::unique_ptr<remote_turns> make_served_run(const remote_context& context) {
  expects(context.epochs != nullptr, "a run in workers has key epochs");
  return std::make_unique<served_run>(context);
}

}  // namespace posthorn::workers
