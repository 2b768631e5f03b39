// The types of workflows: a `flow` is a coroutine, a `step` is something that it can await, and a `step_result` is
// what a step gives. posthorn/workflow.hpp has the steps themselves.
//
// Ownership   all three are cheap to copy, and copies refer to the same thing.
// Threads     the handler's.
#pragma once

#include "posthorn/standard.hpp"

#include "base/time_span.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/workflows/waits.hpp"
#include "posthorn/local_step.hpp"
#include "posthorn/retry_policy.hpp"
#include "posthorn/step_result.hpp"
#include "posthorn/turn.hpp"

#include <chrono>
#include <coroutine>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

namespace posthorn {

// What `workflow::continue_as_new` returns, for `co_return`.
struct continuation {};

namespace detail {

// These throw std::invalid_argument if the step takes no such option, or if the value is invalid.
[[nodiscard]] call_options& options_of_call(workflows::step_spec& spec);
void set_retry(workflows::step_spec& spec, const retry_policy& policy);
void set_reuse(workflows::step_spec& spec, id_reuse policy);
void set_attempts(workflows::step_spec& spec, std::uint32_t count);
void set_timeout(workflows::step_spec& spec, time_span time);
void set_undo(workflows::step_wait& step, workflows::step_wait::undo_step undo);
[[nodiscard]] std::string limit_text(std::string_view text);

template <class T>
inline constexpr bool names_receiver = false;
template <class Handle>
inline constexpr bool names_receiver<actor_address<Handle>> = true;
template <class Signature>
inline constexpr bool names_receiver<activity_handle<Signature>> = true;

// Something without a `step_result` has no other way to report that it has failed.
template <class T, class Wait>
auto result_of(const Wait& ended) {
  const auto& how = ended.outcome();
  if constexpr (capnp_struct<T>) {
    return step_result<T>{how, ended.failure()};
  } else {
    if (ended.failure()) ended.failure()->mark_read();
    if (how.end != workflows::step_end::done) throw workflow_failure{how.reason};
    if constexpr (std::is_void_v<T>) {
      return std::monostate{};
    } else if constexpr (std::is_same_v<Wait, workflows::step_wait>) {
      auto value = how.result ? plain_value_in<T>(*how.result) : std::nullopt;
      if (!value)
        throw std::logic_error{"the recorded result of the step '" + ended.spec.name + "' has another type"};
      return T{std::move(*value)};
    } else {
      return T{*static_cast<const T*>(ended.plain_result().get())};
    }
  }
}

template <class Awaited>
class awaiter {
public:
  explicit awaiter(Awaited awaited, workflows::flow_wait& waiter, workflows::source_line line = {})
      : awaited_{std::move(awaited)}, waiter_{waiter}, line_{line} {}
  [[nodiscard]] bool await_ready() const noexcept { return false; }
  void await_suspend(std::coroutine_handle<>) const { waiter_.suspend_for(awaited_.raw(), line_); }
  auto await_resume() const { return awaited_.result(); }

private:
  Awaited awaited_;
  workflows::flow_wait& waiter_;
  workflows::source_line line_;
};

template <class T>
concept workflow_awaitable = requires(const T& awaited) {
  std::shared_ptr<workflows::wait>{awaited.raw()};
  awaited.result();
};

// g++ 12 destroys some temporaries of a statement with `co_await` twice, or without having made them.
template <class>
inline constexpr bool is_compiled_correctly =
#if defined(__GNUC__) && !defined(__clang__) && __GNUC__ < 13
    false;
#else
    true;
#endif

class promise_base {
public:
  std::suspend_always initial_suspend() noexcept { return {}; }
  std::suspend_always final_suspend() noexcept { return {}; }
  void unhandled_exception() { own_->set_thrown(std::current_exception()); }
  // Anything else would not be in the history.
  template <workflow_awaitable Awaited>
  awaiter<Awaited> await_transform(const Awaited& awaited,
                                   workflows::source_line line = workflows::source_line::here()) {
    return awaiter<Awaited>{awaited, *own_, line};
  }

protected:
  workflows::flow_wait* own_ = nullptr;  // it owns the frame
};

template <class T>
class promise_result : public promise_base {
public:
  template <class Value = T>
  void return_value(Value&& value) {
    using given = std::remove_cvref_t<Value>;
    if constexpr (std::is_same_v<given, workflow_failure>) {
      own_->set_outcome({workflows::step_end::failed, nullptr, value.what()});
    } else if constexpr (std::is_same_v<given, continuation>) {
      own_->set_outcome({workflows::step_end::withdrawn, nullptr, "the run continues as new"});
    } else if constexpr (!capnp_struct<T>) {
      own_->set_plain_result(std::make_shared<T>(std::forward<Value>(value)));
    } else if constexpr (std::is_same_v<given, step_result<T>>) {
      own_->set_outcome(value.raw());
    } else if constexpr (std::is_convertible_v<Value, typename T::Reader>) {
      (void)is_registered<T>;
      detail::local_builder builder;
      const typename T::Reader reader = value;
      builder.setRoot(reader);
      own_->set_outcome({workflows::step_end::done, value_from(capnp::typeId<T>(), builder)});
    } else {
      own_->set_outcome({workflows::step_end::done, value_of<T>(value)});
    }
  }
};

template <>
class promise_result<void> : public promise_base {
public:
  void return_void() {}
};

}  // namespace detail

// A step of a workflow. It starts when it is awaited, on its own or in `any`, `race` or `all`.
template <class T>
class [[nodiscard]] step {
public:
  // Called by `workflow`.
  explicit step(workflows::step_spec spec, workflows::source_line line = {})
      : wait_{std::make_shared<workflows::step_wait>(std::move(spec), line)} {}

  // The step ends without a result after this time. A call or a child is then cancelled.
  step within(time_span time) const {
    wait_->set_limit(std::max(time.value(), std::chrono::milliseconds{1}));
    return *this;
  }
  // Sets the retry policy of this call or local step. Default: the activity's, or 10 attempts for a local step.
  step retry(const retry_policy& policy) const {
    detail::set_retry(wait_->spec_for_option("retry"), policy);
    return *this;
  }
  // Sets only the number of attempts, and keeps the delays between them.
  step attempts(std::uint32_t count) const {
    detail::set_attempts(wait_->spec_for_option("attempts"), count);
    return *this;
  }
  // One attempt of this call fails after this time.
  step timeout(time_span time) const {
    detail::set_timeout(wait_->spec_for_option("timeout"), time);
    return *this;
  }
  // One attempt of this call fails if it sends no heartbeat for this time.
  step heartbeat_timeout(time_span time) const {
    detail::options_of_call(wait_->spec_for_option("heartbeat_timeout")).heartbeat_timeout =
        std::max<std::int64_t>(time.value().count(), 1);
    return *this;
  }
  // This call counts against the call limit of this name. Default: that of the activity.
  step limit(std::string_view name) const {
    detail::options_of_call(wait_->spec_for_option("limit")).limit = detail::limit_text(name);
    return *this;
  }
  // Sets the key of this call within its limit, such as a tenant.
  step limit_key(std::string_view key) const {
    detail::options_of_call(wait_->spec_for_option("limit_key")).limit_key = detail::limit_text(key);
    return *this;
  }
  // Decides what this child does if its name is that of an earlier run. Default: the policy of its kind.
  step reuse(id_reuse policy) const {
    detail::set_reuse(wait_->spec_for_option("reuse"), policy);
    return *this;
  }
  // This message goes to an actor, an activity or a queue if the run fails or is cancelled, or if the code does not get this
  // step's success. It is handled before the code sees the step's failure. The undo of an ask or a child is
  // sent only if that step has succeeded, however late. That of a local step or an activity is sent unless the step is known to
  // have had no effect, so it must check that there is something to undo.
  template <class Message, class Fill = detail::no_fields>
  step undo_by(std::string_view to, Fill&& fill = {}) const {
    detail::set_undo(*wait_,
                     {{workflows::step_kind::on_failure, std::string{to}, detail::value_of<Message>(fill)}});
    return *this;
  }
  // The same with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  step undo(const actor_address<Handle>& to, Fill&& fill = {}) const {
    return undo_by<Message>(to.template name_for<Message>(), fill);
  }
  // The same with an activity.
  template <class Request, class Result, class Fill = detail::no_fields>
  step undo(activity_handle<Result(Request)> to, Fill&& fill = {}) const {
    return undo_by<Request>(to.name(), fill);
  }
  // The same with a function, which runs like that of `workflow::step`. After the arguments, it may take the result of this
  // step: a `step_result<T>` for a struct, or else a `std::optional<T>`. A local step that was given up has none.
  template <class Function, class... Arguments>
  requires(!detail::names_receiver<Function>) step undo(Function function, Arguments&&... arguments)
  const {
    auto bound = detail::undo_function<T>(function, std::forward<Arguments>(arguments)...);
    detail::set_undo(
        *wait_, {{.kind = workflows::step_kind::on_failure, .name = wait_->spec.name, .digest = bound.digest},
                 std::move(bound.function)});
    return *this;
  }
  // The code finds out by itself whether this step has had its effect. It then sees a failure or a timeout at once, and the
  // undo runs only if the run fails or is cancelled.
  step reconciles() const {
    wait_->spec_for_option("reconciles").reconciles = true;
    return *this;
  }
  // Returns what `co_await` gives: a `step_result<T>` for a struct. The step must have ended.
  auto result() const { return detail::result_of<T>(*wait_); }
  // The untyped step.
  [[nodiscard]] const std::shared_ptr<workflows::step_wait>& raw() const noexcept { return wait_; }

private:
  std::shared_ptr<workflows::step_wait> wait_;
};

// The return type of a workflow, and of the coroutines that it awaits. Such a coroutine starts when it is awaited.
//
// If `T` is a Cap'n Proto struct, `co_return` takes a reader, a `step_result<T>`, a function that fills a builder, or
// `w.fail(…)`, and awaiting the flow gives a `step_result<T>`. A nested flow may also return nothing or any copyable type.
// Awaiting it then gives that value, or throws `workflow_failure`.
template <class T = void>
class [[nodiscard]] flow {
public:
  // For the compiler.
  class promise_type : public detail::promise_result<T> {
    static_assert(detail::is_compiled_correctly<T>,
                  "g++ 12 miscompiles workflows: use clang++, or g++ 13 or later");

  public:
    // The same.
    flow get_return_object(workflows::source_line line = workflows::source_line::here()) {
      auto made = std::make_shared<workflows::flow_wait>(
          std::coroutine_handle<promise_type>::from_promise(*this), line);
      this->own_ = made.get();
      return flow{std::move(made)};
    }
  };

  // Returns what `co_await` gives. The flow must have ended.
  auto result() const { return detail::result_of<T>(*wait_); }
  // The untyped flow.
  [[nodiscard]] const std::shared_ptr<workflows::flow_wait>& raw() const noexcept { return wait_; }

private:
  explicit flow(std::shared_ptr<workflows::flow_wait> wait) : wait_{std::move(wait)} {}

  std::shared_ptr<workflows::flow_wait> wait_;
};

}  // namespace posthorn
