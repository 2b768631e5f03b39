// The steps of a workflow. See docs/services/workflows.md.
//
//   posthorn::flow<Ticket> book(posthorn::workflow& w, Book::Reader wish) {
//     const auto seats = show[wish.getShow()];
//     auto held = co_await w.ask<Hold>(seats, 3s, fill).undo<Release>(seats, fill);
//     if (!held) co_return w.fail("no seat");
//     co_return co_await w.call(charge, fill).within(30s).undo(refund, fill);
//   }
//
// After a restart, the coroutine runs again from its start, and its steps give their recorded outcomes. So it must
// not block, and must depend only on its input and on these outcomes: `time` and `run` give it times and random numbers.
//
// Ownership   the workflow and its input live as long as the run's coroutines.
// Threads     the handler's.
// Errors      `workflow_failure` fails the run. Any other exception stops it as a listed problem.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/workflows/execution.hpp"
#include "posthorn/condition.hpp"
#include "posthorn/flow.hpp"
#include "posthorn/update.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace posthorn {

namespace detail {

template <class Message>
inline const bool is_signal = register_type(capnp::Schema::from<Message>(), /*is_signal=*/true);

template <class Handle, class Message>
auto handle_signal(Handle& handle, const step_result<Message>& signal) {
  if constexpr (std::is_invocable_v<Handle&, typename Message::Reader>) {
    return handle(*signal);
  } else {
    return handle(*signal, signal.user());
  }
}

// Awaiting it gives what `read` makes of the group.
template <class Read>
class [[nodiscard]] step_group {
public:
  step_group(workflows::group_wait::until when, std::vector<std::shared_ptr<workflows::wait>> parts,
             Read read)
      : wait_{std::make_shared<workflows::group_wait>(when, std::move(parts))}, read_{std::move(read)} {}
  auto result() const { return read_(*wait_); }
  [[nodiscard]] const std::shared_ptr<workflows::group_wait>& raw() const noexcept { return wait_; }

private:
  std::shared_ptr<workflows::group_wait> wait_;
  Read read_;
};

template <class Part>
std::vector<std::shared_ptr<workflows::wait>> waits_of(const std::vector<Part>& parts) {
  std::vector<std::shared_ptr<workflows::wait>> out;
  for (const auto& part : parts) out.push_back(part.raw());
  return out;
}

// The name of a local step, with the line of its call.
struct step_name {
  template <class Text>
  requires std::is_convertible_v<const Text&, std::string_view> step_name(
      const Text& given,
      workflows::source_line where = workflows::source_line::here())  // NOLINT(*-explicit-*)
      : text{given}, line{where} {}

  std::string_view text;
  workflows::source_line line;
};

// Throws std::invalid_argument.
[[nodiscard]] std::string checked_step_name(std::string_view name);

}  // namespace detail

// Keeps the code of a `workflow::on_cancel` registered for as long as it lives.
class [[nodiscard]] cleanup_guard {
public:
  // Called by `workflow`.
  explicit cleanup_guard(std::shared_ptr<const workflows::cleanup_code> code = {}) : code_{std::move(code)} {}
  // Ends the registration before the end of the scope.
  void dismiss() noexcept { code_.reset(); }

private:
  std::shared_ptr<const workflows::cleanup_code> code_;
};

// A child that may outlive its parent. Unlike a `step`, it may be discarded.
template <class Result>
struct detached_step {
  // Returns what `co_await` gives. The child must have ended.
  auto result() const { return child.result(); }
  // The untyped step.
  [[nodiscard]] const std::shared_ptr<workflows::step_wait>& raw() const noexcept { return child.raw(); }

  step<Result> child;  // It has started.
};

// Gives a run its steps. Those that return a `step` have to be awaited.
// The last parameter of some functions is the line of their call, for error messages. Leave it at its default.
class workflow {
  using source_line = workflows::source_line;

public:
  // Called by the code that runs the workflow.
  explicit workflow(workflows::execution& run) : run_{run} {}
  workflow(const workflow&) = delete;
  workflow& operator=(const workflow&) = delete;

  // Sends a request to an actor or a queue, and gives the reply. It fails if the time is up, or if the actor rejects
  // the request or handles it without a reply.
  template <class Question, class Answer, class Fill = detail::no_fields>
  posthorn::step<Answer> ask(std::string_view to, time_span within, Fill&& fill = {},
                             source_line line = source_line::here()) {
    return request<Question, Answer>(kind::ask, to, fill, line).within(within);
  }
  // Calls an activity, and gives its result. It fails when the activity's retry policy gives up.
  template <class Request, class Result, class Fill = detail::no_fields>
  posthorn::step<Result> call(std::string_view activity, Fill&& fill = {},
                              source_line line = source_line::here()) {
    return request<Request, Result>(kind::call, activity, fill, line);
  }
  // Starts the run "kind/id" of another workflow, and gives its result. It is cancelled if this run stops waiting.
  // With only "kind" as its name, the child gets a unique id.
  template <class Input, class Result = void, class Fill = detail::no_fields>
  posthorn::step<Result> child(std::string_view name, Fill&& fill = {},
                               source_line line = source_line::here()) {
    return request<Input, Result>(kind::child, name, fill, line);
  }
  // Like `ask`, with the reply type of the handle. Without one, awaiting it throws `workflow_failure` if it fails.
  template <class Question, class Handle, class Fill = detail::no_fields>
  posthorn::step<detail::reply_of<Handle, Question>> ask(const actor_address<Handle>& to, time_span within,
                                                         Fill&& fill = {},
                                                         source_line line = source_line::here()) {
    return ask<Question, detail::reply_of<Handle, Question>>(to.template name_for<Question>(), within, fill,
                                                             line);
  }
  // Like `call`, with the types of the handle.
  template <class Request, class Result, class Fill = detail::no_fields>
  posthorn::step<Result> call(activity_handle<Result(Request)> activity, Fill&& fill = {},
                              source_line line = source_line::here()) {
    return request<Request, Result>(kind::call, activity.name(), fill, line);
  }
  // Like `child`, with the types of the handle.
  template <class Input, class Result, class... Messages, class Fill = detail::no_fields>
  posthorn::step<Result> child(const actor_address<workflow_handle<Result(Input), Messages...>>& run,
                               Fill&& fill = {}, source_line line = source_line::here()) {
    return request<Input, Result>(kind::child, run.name(), fill, line);
  }
  // The same for a child with a unique id.
  template <class Input, class Result, class... Messages, class Fill = detail::no_fields>
  posthorn::step<Result> child(workflow_handle<Result(Input), Messages...> of, Fill&& fill = {},
                               source_line line = source_line::here()) {
    return request<Input, Result>(kind::child, of.name(), fill, line);
  }
  // Starts a child at once, and lets it outlive this run: `w.detach(w.child(invoice["7"], fill))`. It is never cancelled.
  // The code may await the returned step, and need not.
  template <class Result>
  posthorn::detached_step<Result> detach(const posthorn::step<Result>& child) {
    run_.detach(*child.raw());
    return {child};
  }
  // Runs a local step: `function(arguments...)` on another thread, where it may block and do I/O. It is retried if it throws,
  // except for `permanent_failure`. It must not capture anything, and gets copies of the arguments. It may take an
  // `activity_call&` first.
  //
  // Awaiting the step gives what the function returns: nothing, a number or a std::string. It throws `workflow_failure` if the
  // step is given up. With a struct as `Result`, the function takes its builder last, and awaiting gives a `step_result`.
  template <class Result = void, class Function, class... Arguments>
  auto step(detail::step_name name, Function function, Arguments&&... arguments) {
    using value = typename detail::step_value<Result, Function, Arguments...>::type;
    workflows::step_spec spec{kind::function, detail::checked_step_name(name.text)};
    if constexpr (detail::capnp_struct<value>) spec.result_type = capnp::typeId<value>();
    auto bound = detail::step_function<value>(function, std::forward<Arguments>(arguments)...);
    spec.digest = bound.digest;
    const posthorn::step<value> out{std::move(spec), name.line};
    out.raw()->function = std::move(bound.function);
    return out;
  }
  // Waits for this time, which may be years.
  posthorn::step<void> sleep(time_span time) {
    return posthorn::step<void>{
        {.kind = kind::sleep, .limit = std::max(time.value(), std::chrono::milliseconds{0})}};
  }
  // Waits until the wall clock shows this date. A date in the past ends the step at once.
  template <class Duration>
  posthorn::step<void> sleep_until(std::chrono::sys_time<Duration> date) {
    constexpr std::chrono::duration<double, std::milli> first{1}, last{workflows::until_max};
    const auto since = date.time_since_epoch();
    const auto until = since < first  ? 1
                       : since > last ? workflows::until_max
                                      : std::chrono::ceil<std::chrono::milliseconds>(since).count();
    return posthorn::step<void>{{.kind = kind::sleep, .until = until}};
  }
  // Waits for a request to the run, which the code then answers. The kind must declare it with `update`.
  template <class Request, class Reply>
  update_step<Request, Reply> update() {
    return update_step<Request, Reply>{run_};
  }
  // Waits for a message of this type to the run. Signals that come earlier are kept in their order.
  template <class Message>
  posthorn::step<Message> signal() {
    (void)detail::is_signal<Message>;
    return posthorn::step<Message>{
        {kind::signal, detail::name_of<Message>(), nullptr, capnp::typeId<Message>()}};
  }

  // Calls `handle(Message::Reader)` for each such signal while the guard lives, also for those that came earlier. The
  // handler cannot wait. Its exceptions count as those of the workflow. It may take the signal's sender as a second
  // parameter, `const std::optional<calling_user>&`.
  template <class Message, class Handle>
  signal_guard on_signal(Handle handle, source_line line = source_line::here()) {
    static_assert(!detail::workflow_awaitable<decltype(detail::handle_signal(
                      handle, std::declval<const step_result<Message>&>()))>,
                  "a signal handler cannot wait: store the signal in a variable, and use w.condition");
    const auto take = [handle =
                           std::make_shared<Handle>(std::move(handle))](const workflows::step_outcome& how) {
      detail::handle_signal(*handle, step_result<Message>{how});
    };
    return {run_, std::make_shared<workflows::signal_loop>(signal<Message>().raw()->spec, take, line)};
  }
  // Waits until the predicate holds, and gives true. It is evaluated whenever the code waits, and must not use steps.
  condition_step condition(std::function<bool()> predicate) { return condition_step{std::move(predicate)}; }

  // Waits for the first of these steps or flows, and gives its index. The others are withdrawn: their timers end, their
  // calls and children are cancelled, and their signals stay for later. The first one's `result()` is its outcome.
  // A withdrawn sleep or signal can be awaited again, and keeps its deadline. Awaiting any other loser stops the run.
  template <detail::workflow_awaitable... Parts>
  auto any(const Parts&... parts) {
    return first_of(until::any, {parts.raw()...});
  }
  // The same for a number of them that is known only at run time.
  template <class Part>
  auto any(const std::vector<Part>& parts) {
    return first_of(until::any, detail::waits_of(parts));
  }
  // Like `any`, but the others keep running and can be awaited later. They are withdrawn when the run ends. A flow
  // that loses must not refer to variables that it outlives.
  template <detail::workflow_awaitable... Parts>
  auto race(const Parts&... parts) {
    return first_of(until::race, {parts.raw()...});
  }
  // The same with a vector.
  template <class Part>
  auto race(const std::vector<Part>& parts) {
    return first_of(until::race, detail::waits_of(parts));
  }
  // Runs these steps or flows side by side, waits for all, and gives a tuple of their outcomes.
  template <detail::workflow_awaitable... Parts>
  auto all(const Parts&... parts) {
    return detail::step_group{
        workflows::group_wait::until::all, {parts.raw()...}, [parts...](const workflows::group_wait&) {
          return std::tuple{parts.result()...};
        }};
  }
  // The same with vectors.
  template <class Part>
  auto all(const std::vector<Part>& parts) {
    return detail::step_group{workflows::group_wait::until::all, detail::waits_of(parts),
                              [parts](const workflows::group_wait&) {
                                std::vector<decltype(std::declval<Part>().result())> out;
                                for (const auto& part : parts) out.push_back(part.result());
                                return out;
                              }};
  }

  // Sends to an actor or a queue, once, and does not wait.
  template <class Message, class Fill = detail::no_fields>
  void send(std::string_view to, Fill&& fill = {}, source_line line = source_line::here()) {
    run_.record({kind::send, std::string{to}, detail::value_of<Message>(fill)}, line);
  }
  // The same with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  void send(const actor_address<Handle>& to, Fill&& fill = {}, source_line line = source_line::here()) {
    send<Message>(to.template name_for<Message>(), fill, line);
  }
  // Like `send`, but the message arrives after a delay of up to ten years, even if this run has ended by then.
  template <class Message, class Fill = detail::no_fields>
  void send_after(std::string_view to, time_span delay, Fill&& fill = {},
                  source_line line = source_line::here()) {
    check_send_delay(delay.value());
    run_.record({.kind = kind::send,
                 .name = std::string{to},
                 .input = detail::value_of<Message>(fill),
                 .delay = delay.value().count()},
                line);
  }
  // The same with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  void send_after(const actor_address<Handle>& to, time_span delay, Fill&& fill = {},
                  source_line line = source_line::here()) {
    send_after<Message>(to.template name_for<Message>(), delay, fill, line);
  }
  // Publishes to an exchange, once.
  template <class Message, class Fill = detail::no_fields>
  void publish(std::string_view exchange, std::string_view key, Fill&& fill = {},
               source_line line = source_line::here()) {
    run_.record(
        {kind::publish, std::string{exchange}, detail::value_of<Message>(fill), 0, {}, std::string{key}},
        line);
  }
  // Appends a value to an output of the kind, once, and does not wait. It is a step of the history, so write many values
  // in a local step or an activity. `value` is a text, or the `fill` of a struct.
  template <class Value, class Given>
  void write(output_handle<Value> output, Given&& value, source_line line = source_line::here()) {
    run_.record(
        {kind::write, std::string{output.name()}, detail::written_value(detail::output_json<Value>(value))},
        line);
  }
  // Registers a compensation: if the run fails or is cancelled, this message goes to an actor, an activity or a queue.
  // Compensations run in reverse order, and each waits until the actor or activity has handled the one before.
  // To undo one step, use `step::undo`, which knows whether that step has happened.
  template <class Message, class Fill = detail::no_fields>
  void on_failure(std::string_view to, Fill&& fill = {}, source_line line = source_line::here()) {
    run_.record({kind::on_failure, std::string{to}, detail::value_of<Message>(fill)}, line);
  }
  // The same with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  void on_failure(const actor_address<Handle>& to, Fill&& fill = {}, source_line line = source_line::here()) {
    on_failure<Message>(to.template name_for<Message>(), fill, line);
  }
  // The same with an activity.
  template <class Request, class Result, class Fill = detail::no_fields>
  void on_failure(activity_handle<Result(Request)> activity, Fill&& fill = {},
                  source_line line = source_line::here()) {
    on_failure<Request>(activity.name(), fill, line);
  }
  // Registers clean-up code, `flow<>()` or `flow<>(std::string reason)`, while the guard lives. It runs after a
  // cancellation and before the compensations, and may have any steps. The rest of the code is never resumed, and its
  // variables stay valid.
  template <class Code>
  cleanup_guard on_cancel(Code code) {
    auto shared = std::make_shared<const workflows::cleanup_code>(
        [code = std::move(code)](const std::string& reason) mutable {
          if constexpr (std::is_invocable_v<Code&>) {
            return flow<>{code()}.raw();
          } else {
            return flow<>{code(reason)}.raw();
          }
        });
    run_.on_cancel(shared);
    return cleanup_guard{std::move(shared)};
  }
  // Sets a value by which the run can be searched. This is no step, so it needs no version guard.
  void set_attribute(std::string name, std::string text) {
    run_.set_attribute(std::move(name), std::move(text));
  }
  // Removes such a value.
  void erase_attribute(std::string name) { run_.set_attribute(std::move(name), std::nullopt); }
  // Calls `make` once and records its result, a number or a std::string. It must not block.
  template <class Make>
  auto run(std::string_view name, Make&& make) {
    using value = std::remove_cvref_t<decltype(make())>;
    const auto recorded = run_.run_once(name, 0, [&] { return detail::plain_value_of(make()); });
    if constexpr (std::is_arithmetic_v<value>) {
      if (const auto number = detail::plain_value_in<value>(*recorded)) return *number;
      run_.stop_later("the recorded value of the step run '" + std::string{name} + "' has another type");
      return static_cast<value>(make());
    } else {
      return *detail::plain_value_in<std::string>(*recorded);
    }
  }
  // Lets old and new runs share changed code. Returns `newest` to a run that gets here for the first time, and the same
  // in its replays. Returns 0 to a run that had passed this point before the call was added.
  [[nodiscard]] std::uint32_t version(std::string_view change, std::uint32_t newest) {
    return run_.version(change, newest);
  }
  // Sets what the kind's `query` replies, and what `posthorn workflows show` prints as the run's progress.
  template <class Progress, class Fill>
  void report(Fill&& fill) {
    run_.set_progress(detail::value_of<Progress>(fill));
  }

  // `co_return` or `throw` this to fail the run. Its callers get the reason as an error.
  [[nodiscard]] workflow_failure fail(const std::string& why,
                                      const std::optional<error_info>& info = {}) const {
    return workflow_failure{write_reason(why, info)};
  }
  // Starts the run again with a new input and an empty history, as soon as the coroutine returns or waits. Callers and
  // signals stay, and compensations are dropped. The destructors of all its coroutines run first, and may send.
  template <class Input, class Fill = detail::no_fields>
  continuation continue_as_new(Fill&& fill = {}) {
    run_.continue_with(detail::value_of<Input>(fill));
    return {};
  }

  // Returns true while the code repeats what it has done before. Use it only to skip logs and metrics.
  [[nodiscard]] bool is_replaying() const noexcept { return run_.is_replaying(); }
  // The run's name, "kind/id".
  [[nodiscard]] const std::string& self() const noexcept { return run_.name(); }
  // The part of the name after the '/'.
  [[nodiscard]] std::string id() const { return self().substr(self().find('/') + 1); }
  // Returns the user who has started the run, as `turn::user` does. It stays after a retry, a reset and `continue_as_new`.
  [[nodiscard]] std::optional<calling_user> user() const { return calling_user::parse(run_.starter()); }
  // Returns when the run started, or when its last event was stored or due. It is the same in each replay.
  [[nodiscard]] std::chrono::sys_time<std::chrono::milliseconds> time() const noexcept {
    return std::chrono::sys_time<std::chrono::milliseconds>{std::chrono::milliseconds{run_.now()}};
  }
  // The same in milliseconds since 1970.
  [[nodiscard]] std::int64_t now() const noexcept { return run_.now(); }

private:
  using kind = workflows::step_kind;
  using until = workflows::group_wait::until;
  using group_reader = std::size_t (*)(const workflows::group_wait&);

  template <class Request, class Result, class Fill>
  static posthorn::step<Result> request(kind how, std::string_view to, Fill& fill, source_line line) {
    workflows::step_spec spec{how, std::string{to}, detail::value_of<Request>(fill)};
    if constexpr (!std::is_void_v<Result>) {
      (void)detail::is_registered<Result>;
      spec.result_type = capnp::typeId<Result>();
    }
    return posthorn::step<Result>{std::move(spec), line};
  }
  static detail::step_group<group_reader> first_of(until when,
                                                   std::vector<std::shared_ptr<workflows::wait>> parts) {
    return {when, std::move(parts), [](const workflows::group_wait& group) { return group.first(); }};
  }

  workflows::execution& run_;
};

}  // namespace posthorn
