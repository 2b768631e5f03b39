#include "durable/workers/node_side/served_actor.hpp"

#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/handler/call_deadlines.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/remote_actor.hpp"
#include "durable/workers/node_side/actor_items.hpp"
#include "durable/workers/node_side/served_queries.hpp"
#include "durable/workers/node_side/state_loader.hpp"
#include "durable/workers/protocol/turn_player.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <atomic>

namespace posthorn::workers {

namespace {

// The messages of a task, and a state for each, may have this many bytes. One message is always allowed.
constexpr std::size_t task_size_max = std::size_t{4} << 20;

class served_actor final : public remote_actor {
public:
  explicit served_actor(const remote_context& context) : channel_{context} {}

  news poll() override {
    for (auto& event : channel_.take_events()) {
      has_news_ = true;
      if (is_capnp() && (loader_.on_event(event) || take_miss(event))) continue;
      if (check_ && check_->task.on_event(event)) continue;
      if (!queries_.on_event(event) && !indexing_.on_event(event) && is_current(event)) on_event(event);
    }
    start_queries();
    return {std::exchange(has_news_, false)};
  }

  readiness compute(const delivery& message, const occasion& when,
                    const std::function<turn_request()>& describe) override {
    if (task_.grant != 0 && !is_next(message)) end_task();
    if (!task_.results.empty()) {
      if (has_maps() && queries_.has_open()) return {state::pending};
      if (auto taken = take_result()) return std::move(*taken);
      end_task();
    }
    if (task_.is_over) {
      auto failure = std::move(task_.failure);
      end_task();
      if (!failure.empty()) return {state::failed, std::move(failure)};
    }
    if (task_.grant != 0) return answer_reads(message, when);
    deadlines_.prune(when.box);
    auto request = describe();
    const auto deadline = deadlines_.of(message, request.begin_by);
    if (is_deadline_over(deadline, actor_.node.clock)) return {state::dropped};
    if (auto why = why_too_large(*message.message); !why.empty()) return {state::dead, std::move(why)};
    if (losses_of(message) >= losses_max) return {state::poison, channel_.report_poison()};
    if (misses_ >= empty_tasks_max)
      return {state::failed, "the worker does not accept the state that it has loaded"};
    loader_.prepare() ? start_task(std::move(request), when, deadline) : loader_.report_failure();
    return {state::pending};
  }

  void run(raw_turn& turn) override {
    try {
      play_turn(result_, turn);
    } catch (const invalid_item& invalid) {
      throw turn_error{invalid_result(invalid)};
    }
  }

  void on_taken(const delivery& message, const message_handler::answer& how) override {
    using verdict = message_handler::verdict;
    if (how.what == verdict::pending) return;
    const bool counts = how.what == verdict::done || how.what == verdict::stashed;
    const auto told = std::exchange(taken_as_, std::nullopt);
    const bool is_as_predicted = told == state::ready
                                     ? counts && !how.unstash && !how.is_forgotten
                                     : told == state::rejected && how.what != verdict::failed;
    if (how.what == verdict::stashed && deadlines_.of(message, call_deadlines::given_in(requests::options::of(
                                                                   message.message->properties()))) != 0)
      deadlines_.on_begun(message.at);
    if (!is_as_predicted || ++task_.next == task_.messages.size()) end_task();
    // The state has changed, and the turn has written its index values.
    if (counts) indexing_.clear();
    if (how.is_forgotten && has_maps()) queries_.restart();
    losses_.erase(message.at);
    if (how.what != verdict::stashed) deadlines_.on_ended(message.at);
    result_ = {};
    new_type_.reset();
    misses_ = 0;
    key_batch_ = 0;
  }

  void interrupt() override {
    end_task();
    taken_as_.reset();
  }
  void close() override { channel_.close(); }
  void on_new_release() override {
    indexing_.clear();
    if (actor_.return_to_snapshot() || channel_.loaded != nullptr) end_task();
    loader_.reset();
  }
  void on_batch_taken() override { ++batches_taken_; }
  void on_batch_written() override {
    batches_written_ = batches_taken_;
    has_news_ = has_news_ || key_batch_ != 0 || loader_.lacks_events();
  }
  [[nodiscard]] bool at_rest() const override { return channel_.empty() || !loader_.failure().empty(); }
  [[nodiscard]] wait waits() const override {
    auto out = channel_.waits(actor_.port.scheduled->has_caller ? wait_cause::called : wait_cause::queued);
    if (!loader_.failure().empty()) out.cause = wait_cause::stopped;
    out.must_stay = out.must_stay || has_news_ || task_.is_over || !task_.results.empty() ||
                    !losses_.empty() || !deadlines_.empty() || empty_tasks_ + misses_ != 0 ||
                    loader_.is_retrying();
    return out;
  }

  void expect_events(std::uint64_t last) override { loader_.expect_events(last); }
  [[nodiscard]] bool lacks_events() const override { return loader_.lacks_events(); }
  [[nodiscard]] actor_state* loaded_state() override { return channel_.loaded; }
  [[nodiscard]] std::optional<std::uint64_t> new_state_type() const override { return new_type_; }

  readiness prepare_indexes() override {
    if (indexing_.empty()) indexing_.add(nullptr);
    start_waiting(indexing_);
    return take_indexes(indexing_);
  }

  readiness prepare_check(const std::shared_ptr<const actor_state>& candidate) override {
    if (!check_ || check_->candidate != candidate) {
      if (check_) check_->task.clear();
      check_ = std::make_unique<state_check>(state_check{candidate, served_queries{channel_}});
      check_->task.add_check(candidate);
    }
    check_->task.start_waiting();
    auto out = take_indexes(check_->task);
    if (out.is != state::pending) check_.reset();
    if (out.is == state::ready && !result_.head.contains("checked"))
      return {state::failed, "its worker cannot check states: upgrade the worker's SDK"};
    return out;
  }

  void on_state_replaced() override {
    end_task();
    indexing_.clear();
    queries_.restart();
    loader_.expect_events(0);
    losses_.clear();
    result_ = {};
    has_news_ = true;
  }

  [[nodiscard]] actor_state prepared_state() const override {
    const fields result{result_};
    const auto& present = channel_.state();
    actor_state out{
        .path = {}, .schema_version = present.schema_version, .state = present.state, .type = present.type};
    if (!result.has("state")) return out;
    const auto bytes = result.body("state");
    out.state.assign(bytes.begin(), bytes.end());
    out.schema_version = static_cast<std::uint64_t>(result.number("version"));
    if (is_capnp()) out.type = parse_grant(result.text("stateType"));
    return out;
  }

  [[nodiscard]] std::vector<std::string> ignored_fields() const override {
    std::vector<std::string> out;
    const auto* const given = result_.head.if_contains("ignored");
    if (given == nullptr || !given->is_array()) return out;
    for (const auto& one : given->get_array()) {
      if (one.is_string()) out.emplace_back(one.get_string());
    }
    return out;
  }

  [[nodiscard]] std::optional<std::string> index_value(const std::string& name) const override {
    const auto values = fields{result_}.object("indexes");
    if (!values.raw().contains(name)) throw invalid_item{"the worker's result has no value for it"};
    if (values.raw().at(name).is_object() && values.object(name).has("reason"))
      throw turn_error{reason_in(values.object(name))};
    return values.has(name) ? std::optional{std::string{values.text(name)}} : std::nullopt;
  }

  [[nodiscard]] std::optional<std::uint64_t> new_schema_version() const override {
    const fields result{result_};
    return result.has("state") ? std::optional{static_cast<std::uint64_t>(result.number_or("version"))}
                               : std::nullopt;
  }

  query_number start_query(const envelope_ptr& query) override {
    if (!channel_.actor.kind->is_query(text_property(query->properties(), property::type).value_or("")))
      return 0;
    const auto number = queries_.add(query);
    start_queries();
    return number;
  }

  query_number next_ended_query() override {
    ended_query_ = queries_.take_ended();
    return ended_query_ ? ended_query_->number : 0;
  }

  void run_query(raw_turn& turn) override {
    const auto& ended = ended_query_.value();
    const auto has_field = [&ended](std::string_view name, const boost::json::value& value) {
      const auto* const found = ended.result.head.if_contains(name);
      return found != nullptr && *found == value;
    };
    if (has_field("readsUser", true)) turn.mark_user_read();
    if (ended.is_unanswered) throw turn_postponed{ended.failure};
    if (has_field("verdict", "rejected")) throw unreadable_message{ended.failure};
    if (!ended.failure.empty()) throw turn_error{ended.failure};
    play_turn(ended_query_->result, turn);
    if (!turn.first_reply()) turn.reply_status(turn.caller(), requests::done_type, raw_turn::reply_way::now);
  }

private:
  using state = readiness::state;

  struct open_task {
    grant_id grant = 0;
    std::vector<delivery> messages{};
    std::size_t next = 0;        // the position of the message whose turn is next
    ring<task_event> results{};  // from that position on
    std::vector<task_event> reads{};
    bool is_over = false;   // no further result counts
    std::string failure{};  // of the first message without a result
    // The router sets this when a worker gets the task. It is null unless the first message has a deadline.
    std::shared_ptr<std::atomic<bool>> has_begun{};
  };

  struct state_check {
    std::shared_ptr<const actor_state> candidate;
    served_queries task;
  };

  readiness take_indexes(served_queries& from) {
    auto ended = from.take_ended();
    if (!ended) return {state::pending};
    result_ = std::move(ended->result);
    if (!ended->failure.empty())
      return {.is = state::failed, .why = std::move(ended->failure), .is_temporary = ended->is_unanswered};
    try {
      // During a deploy, the task may have gone to the previous release.
      if (!has_current_indexes(fields{result_}))
        return {.is = state::failed, .why = "its worker lacks the current indexes", .is_temporary = true};
    } catch (const invalid_item& invalid) {
      return {state::failed, invalid_result(invalid)};
    }
    return {};
  }

  [[nodiscard]] bool is_capnp() const { return channel_.kind().manifest.is_capnp; }
  // C++ code does not declare its maps.
  [[nodiscard]] bool has_maps() const { return is_capnp() || !channel_.kind().manifest.maps.empty(); }
  [[nodiscard]] bool skips_grant_check() const { return actor_.node.faults.in_workflows == "no_grant_check"; }

  [[nodiscard]] unsigned losses_of(const delivery& message) const {
    const auto found = losses_.find(message.at);
    return found == losses_.end() ? 0 : found->second;
  }

  // The message of a volatile timer has no sequence.
  [[nodiscard]] bool is_next(const delivery& message) const {
    const auto& next = task_.messages.at(task_.next);
    return next.at == message.at && (message.at != sequence{} || next.message == message.message);
  }

  [[nodiscard]] bool is_current(task_event& event) {
    if (event.grant == task_.grant) return true;
    if (!skips_grant_check()) return false;
    if (is_last(event.what)) channel_.finish(event.grant);
    return task_.grant != 0 && is_item(event, "result");
  }

  // A query must see the maps as they were with its state.
  void start_queries() {
    if (task_.results.empty() || !has_maps()) start_waiting(queries_);
  }

  void start_waiting(served_queries& all) {
    if (!all.has_waiting()) return;
    if (loader_.prepare()) return all.start_waiting();
    if (loader_.is_slow() || !loader_.failure().empty()) all.fail_waiting(loader_.failure());
  }

  // Returns true if a worker needs the state in its own version. No task runs until that is loaded.
  bool take_miss(const task_event& event) {
    if (!is_item(event, "miss") ||
        (event.grant != task_.grant && !queries_.is_open(event.grant) && !indexing_.is_open(event.grant)))
      return false;
    if (event.grant == task_.grant) ++misses_;
    end_task();
    queries_.restart();
    indexing_.restart();
    actor_.return_to_snapshot();
    loader_.on_miss();
    return true;
  }

  // A worker does not know deadlines. So only the first message may have one, which is checked when the task starts.
  void start_task(turn_request first, const occasion& when, std::int64_t deadline) {
    auto spec = channel_.new_spec(lane::turns);
    if (deadline != 0) {
      task_.has_begun = std::make_shared<std::atomic<bool>>(false);
      spec.may_start = [&clock = actor_.node.clock, deadline, has_begun = task_.has_begun] {
        return *has_begun = !is_deadline_over(deadline, clock);
      };
    }
    spec.isolated = isolation_after(losses_of(first.message));
    const auto size_of = [this](const delivery& one) {
      return one.message->bytes().size() + channel_.state().state.size();
    };
    auto size = size_of(first.message);
    std::vector<turn_request> requests;
    requests.push_back(std::move(first));
    const auto* const timer = when.timers->waiting();
    const auto count = when.behind != nullptr && spec.isolated == isolation::none ? when.behind->size() : 0;
    for (std::size_t at = 0; at < count; ++at) {
      const auto& next = (*when.behind)[at];
      size += size_of(next);
      if (size > task_size_max || isolation_after(losses_of(next)) != isolation::none ||
          (timer != nullptr && timer->behind < next.at))
        break;
      auto request = actor_.predict(next);
      if (!request || deadlines_.of(next, request->begin_by) != 0) break;
      requests.push_back(std::move(*request));
    }
    task_.grant = submit_with_state(channel_, std::move(spec), "turns", requests);
    task_.messages.reserve(requests.size());
    for (auto& one : requests) task_.messages.push_back(std::move(one.message));
  }

  void end_task() {
    if (task_.grant == 0) return;
    if (skips_grant_check() && !has_ended_) {
      channel_.router->abort(task_.grant);
    } else {
      channel_.finish(task_.grant);
    }
    if (task_.has_begun && *task_.has_begun && task_.next == 0)
      deadlines_.on_begun(task_.messages.front().at);
    task_ = {};
    has_ended_ = false;
    key_batch_ = 0;
  }

  void on_event(task_event& event) {
    using type = task_event::type;
    has_ended_ = is_last(event.what);
    if (task_.is_over) return;
    const auto answered = task_.next + task_.results.size();
    if (is_item(event, "read")) return task_.reads.push_back(std::move(event));
    if (event.what == type::item) {
      task_.results.push_back(std::move(event));
      return;
    }
    task_.is_over = true;
    empty_tasks_ = event.what == type::ended && answered == 0 ? empty_tasks_ + 1 : 0;
    if (empty_tasks_ >= empty_tasks_max) task_.failure = "the worker ends its tasks without a result";
    if (event.what == type::timed_out)
      task_.failure =
          "the handler has not ended within " + std::to_string(channel_.kind().manifest.timeout) + " ms";
    for (auto at = answered; event.what == type::lost && at < task_.messages.size(); ++at)
      ++losses_[task_.messages[at].at];
  }

  // Returns nullopt if the turn has to run again in the current release.
  std::optional<readiness> take_result() {
    const bool is_other_release = task_.results.front().release != channel_.kind().release;
    result_ = std::move(task_.results.front().content);
    task_.results.pop_front();
    try {
      const fields result{result_};
      if (static_cast<std::size_t>(result.number("at")) != task_.next)
        throw invalid_item{"the results are out of order"};
      const auto verdict = result.text("verdict");
      if (verdict == "failed") return readiness{state::failed, reason_in(result), retry_delay_in(result)};
      if (verdict == "rejected") return readiness{taken_as_.emplace(state::rejected), reason_in(result)};
      if (verdict != "done") throw invalid_item{"its verdict is unknown"};
      if (const auto version = new_schema_version();
          version && !channel_.state().state.empty() && *version < channel_.state().schema_version)
        throw invalid_item{"it lowers the version of the state"};
      // A sweep may have passed this actor, so a turn must not leave older index values behind.
      if (is_other_release && !has_current_indexes(result)) return std::nullopt;
      if (is_capnp() && channel_.state().state.empty() && result.has("state"))
        new_type_ = parse_grant(result.text("stateType"));
      return readiness{taken_as_.emplace(state::ready)};
    } catch (const invalid_item& invalid) {
      return readiness{state::failed, invalid_result(invalid)};
    }
  }

  [[nodiscard]] bool has_current_indexes(const fields& result) const {
    const auto& kind = channel_.kind().manifest;
    return std::ranges::all_of(kind.indexes, [&](const std::string& name) {
      return result.number_or("version") == kind.version && result.object("indexes").raw().contains(name);
    });
  }

  readiness answer_reads(const delivery& message, const occasion& when) {
    auto out = state::pending;
    std::erase_if(task_.reads, [&](const task_event& event) {
      const auto& head = event.content.head;
      const auto *const at = head.if_contains("at"), *const what = head.if_contains("what");
      if (at != nullptr && at->is_int64() && at->get_int64() > static_cast<std::int64_t>(task_.next))
        return false;
      if (what == nullptr || *what != "key") {
        channel_.answer(event, [&](item& value) { read_map(actor_, fields{event.content}, value); });
        return true;
      }
      // That batch also records the sequence as used, so that no later message gets the same key.
      if (key_batch_ == 0) {
        key_batch_ = batches_taken_ + 1;
        out = state::needs_commit;
      }
      if (batches_written_ < key_batch_ || (when.box != nullptr && when.box->first_unwritten() <= message.at))
        return false;
      channel_.answer(event, [&](item& value) {
        value.head["key"] = !when.timer.empty()
                                ? when.timers->attempts_of_next().idempotency_key
                                : actor_.epochs->key_of(actor_.state.path, actor_.state.mailbox, message);
      });
      return true;
    });
    return {out};
  }

  task_channel channel_;
  const remote_context& actor_ = channel_.actor;
  state_loader loader_{channel_};
  served_queries queries_{channel_}, indexing_{channel_};
  std::unique_ptr<state_check> check_;  // null unless a new state is being checked
  std::optional<served_queries::query> ended_query_;
  open_task task_;
  item result_;                    // of the turn that runs
  std::optional<state> taken_as_;  // its verdict, if the task can go on after it
  std::map<sequence, unsigned> losses_;
  call_deadlines deadlines_;
  std::optional<std::uint64_t> new_type_;  // of the actor's first state
  unsigned empty_tasks_ = 0, misses_ = 0;
  std::uint64_t batches_taken_ = 0, batches_written_ = 0;
  std::uint64_t key_batch_ =
      0;  // the next turn gets its idempotency key after this batch; 0: it has not asked
  bool has_news_ = false, has_ended_ = false;
};

}  // namespace

std::unique_ptr<remote_turns> make_served_actor(const remote_context& context) {
  expects(context.epochs != nullptr, "an actor in workers has idempotency keys");
  return std::make_unique<served_actor>(context);
}

}  // namespace posthorn::workers
