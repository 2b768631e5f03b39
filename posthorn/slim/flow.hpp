// The types of workflows: a `flow` is a coroutine, a `step` is something that it can await, and a `step_result` is
// what a step gives. posthorn/slim/workflow.hpp has the steps themselves.
//
// Ownership   all three are cheap to copy, and copies refer to the same thing.
// Threads     the handler's.
#pragma once

#include "posthorn/standard.hpp"

#include "base/time_span.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/workflows/gcc12_note.hpp"
#include "durable/workflows/waits.hpp"
#include "posthorn/slim/retry_policy.hpp"
#include "posthorn/slim/turn.hpp"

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

// The result of a step, or the reason why there is none. Reading a missing result throws `workflow_failure`, which
// fails the run. A failed call, ask or child whose result the code never tests or reads is a mistake: docs/services/strict.md.
template <class Message>
class step_result {
public:
  // Called by the steps.
  explicit step_result(workflows::step_outcome how, std::shared_ptr<workflows::unread_failure> failure = {})
      : how_{std::move(how)}, failure_{std::move(failure)} {
    if (how_.end != workflows::step_end::done) return;
    message_ = std::make_shared<capnp::FlatArrayMessageReader>(workflows::words_in(how_.result->body),
                                                               workflows::record_options());
    reader_ = message_->getRoot<Message>();
  }

  // Returns true if there is a result.
  explicit operator bool() const noexcept { return raw().end == workflows::step_end::done; }
  // The reader is valid as long as this object or a copy of it.
  [[nodiscard]] typename Message::Reader operator*() const { return *operator->(); }
  // The same.
  [[nodiscard]] const typename Message::Reader* operator->() const {
    if (!*this) throw workflow_failure{how_.reason};
    return &reader_;
  }
  // Says why there is no result.
  [[nodiscard]] const std::string& reason() const noexcept { return raw().reason; }
  // Returns true if the time was up. The receiver may still have handled the request.
  [[nodiscard]] bool timed_out() const noexcept { return raw().end == workflows::step_end::timed_out; }
  // The untyped outcome.
  [[nodiscard]] const workflows::step_outcome& raw() const noexcept {
    if (failure_) failure_->mark_read();
    return how_;
  }

private:
  workflows::step_outcome how_;
  std::shared_ptr<workflows::unread_failure> failure_;
  std::shared_ptr<capnp::FlatArrayMessageReader> message_;
  typename Message::Reader reader_{};
};

namespace detail {

template <class T>
concept capnp_struct = requires {
  typename T::Reader::Reads;
};

// Throws `turn_error` if the message is nested too deeply.
[[nodiscard]] workflows::value_ptr value_from(std::uint64_t type, capnp::MessageBuilder& message);

// These throw std::invalid_argument if the step takes no such option, or if the value is invalid.
[[nodiscard]] call_options& options_of_call(workflows::step_spec& spec);
void set_retry(workflows::step_spec& spec, const retry_policy& policy);
void set_reuse(workflows::step_spec& spec, id_reuse policy);
[[nodiscard]] std::string limit_text(std::string_view text);

template <class Message, class Fill>
[[nodiscard]] workflows::value_ptr value_of(Fill&& fill) {
  (void)is_registered<Message>;
  detail::local_builder builder;
  fill(builder.initRoot<Message>());
  return value_from(capnp::typeId<Message>(), builder);
}

// Something without a `step_result` has no other way to report that it has failed.
template <class T>
auto result_of(const workflows::wait& ended) {
  const auto& how = ended.outcome();
  if constexpr (capnp_struct<T>) {
    return step_result<T>{how, ended.failure()};
  } else {
    if (ended.failure()) ended.failure()->mark_read();
    if (how.end != workflows::step_end::done) throw workflow_failure{how.reason};
    if constexpr (std::is_void_v<T>) {
      return std::monostate{};
    } else {
      return T{*static_cast<const T*>(static_cast<const workflows::flow_wait&>(ended).plain_result().get())};
    }
  }
}

template <class Awaited>
class awaiter {
public:
  explicit awaiter(Awaited awaited, workflows::flow_wait& waiter)
      : awaited_{std::move(awaited)}, waiter_{waiter} {}
  [[nodiscard]] bool await_ready() const noexcept { return false; }
  void await_suspend(std::coroutine_handle<>) const { waiter_.suspend_for(awaited_.raw()); }
  auto await_resume() const { return awaited_.result(); }

private:
  Awaited awaited_;
  workflows::flow_wait& waiter_;
};

template <class T>
concept workflow_awaitable = requires(const T& awaited) {
  std::shared_ptr<workflows::wait>{awaited.raw()};
  awaited.result();
};

class promise_base {
public:
  std::suspend_always initial_suspend() noexcept { return {}; }
  std::suspend_always final_suspend() noexcept { return {}; }
  void unhandled_exception() { own_->set_thrown(std::current_exception()); }
  // Anything else would not be in the history.
  template <workflow_awaitable Awaited>
  awaiter<Awaited> await_transform(const Awaited& awaited) {
    return awaiter<Awaited>{awaited, *own_};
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
  // Replaces the activity's retry policy for this call.
  step retry(const retry_policy& policy) const {
    detail::set_retry(wait_->spec, policy);
    return *this;
  }
  // One attempt of this call fails after this time.
  step timeout(time_span time) const {
    detail::options_of_call(wait_->spec).timeout = std::max<std::int64_t>(time.value().count(), 1);
    return *this;
  }
  // One attempt of this call fails if it sends no heartbeat for this time.
  step heartbeat_timeout(time_span time) const {
    detail::options_of_call(wait_->spec).heartbeat_timeout = std::max<std::int64_t>(time.value().count(), 1);
    return *this;
  }
  // This call counts against the call limit of this name. Default: that of the activity.
  step limit(std::string_view name) const {
    detail::options_of_call(wait_->spec).limit = detail::limit_text(name);
    return *this;
  }
  // Sets the key of this call within its limit, such as a tenant.
  step limit_key(std::string_view key) const {
    detail::options_of_call(wait_->spec).limit_key = detail::limit_text(key);
    return *this;
  }
  // Decides what this child does if its name is that of an earlier run. Default: the policy of its kind.
  step reuse(id_reuse policy) const {
    detail::set_reuse(wait_->spec, policy);
    return *this;
  }
  // Returns what `co_await` gives: a `step_result<T>`. The step must have ended.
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
