// The requests to the runs of workflows that `node`, `test_node` and `test_cluster` share. See docs/services/applications.md.
//
//   auto started = node.signal_with_start<Open, Item>("cart/7", fill_open, fill_item);
//   auto total = node.update_run<Checkout, Total>("cart/7", fill, {.key = request_id});
//
// Threads   each call waits for its reply, so do not make it in an actor's handler. Tests wait in virtual time.
// Errors    `refused` has the run's reason. After any other error, the request may still take effect.
#pragma once

#include "posthorn/standard.hpp"

#include "access/id_reuse.hpp"
#include "posthorn/answer.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class client;

// The options of a start or an update.
struct run_call_options {
  std::optional<id_reuse> reuse{};  // the policy of a start; nullopt: the kind's
  std::string key{};                // an idempotency key: for 7 days, a repeated call returns the first reply
  std::chrono::milliseconds within = std::chrono::seconds{20};  // the time to wait for the reply
  std::chrono::milliseconds delay{0};  // The code of a started run begins after this time.
};

// The consequences of resetting a run to a step.
struct reset_plan {
  // A step that the reset removes from the history.
  struct removed_step {
    std::uint32_t number = 0;   // from 1
    std::string kind{};         // such as "call"
    std::string name{};         // the receiver
    std::string type{};         // the type of its message
    std::string state{};        // such as "done"
    bool has_same_key = false;  // it is repeated with its idempotency key
  };

  std::string run{};                                  // "kind/id"
  std::uint32_t step = 0;                             // the first step that runs again
  std::string token{};                                // is valid until the run changes
  std::vector<removed_step> repeated{};               // the first 1,000 effects that will be repeated
  std::uint64_t repeated_count = 0;                   // the number of all such effects
  std::vector<removed_step> dropped_compensations{};  // these do not run
  std::uint64_t redelivered = 0;                      // the signals and updates that the code gets again
  bool was_result_delivered = false;                  // callers may already have a result
};

namespace detail {

using request_sender = std::function<std::future<result<envelope_ptr>>(client&)>;

// Reads the reply to a request for a plan.
[[nodiscard]] reset_plan reset_plan_in(std::string_view json, const std::string& run, std::uint32_t step);

// The part of `run_calls` that depends on no type.
struct run_caller {
  std::function<result<envelope_ptr>(const request_sender&, std::chrono::milliseconds)> send_and_wait;
  std::string run;
  run_call_options options;

  [[nodiscard]] result<bool> start(const typed_message& input, const typed_message* signal) const;
  // Returns the answer as a flat message that is safe to read. With `input`, it also starts the run.
  [[nodiscard]] result<std::vector<std::byte>> update(const typed_message* input,
                                                      const typed_message& request,
                                                      capnp::StructSchema reply) const;
  [[nodiscard]] result<reset_plan> plan_reset(std::uint32_t step) const;
  [[nodiscard]] result<void> reset(const reset_plan& plan) const;
  [[nodiscard]] result<std::string> export_history() const;
};

}  // namespace detail

// `Node` inherits these calls. The name of a run is "kind/id".
template <class Node>
class run_calls {
public:
  // Starts a run, and does not wait for its result. Returns false if it has joined a run that exists. The calls
  // that start a run send JSON, so their messages cannot contain an AnyPointer.
  template <class Input, class Fill = detail::no_fields>
  [[nodiscard]] result<bool> start_run(std::string_view name, Fill&& fill = {},
                                       const run_call_options& options = {}) {
    return detail::with_message<Input>(
        fill, [&](const typed_message& input) { return caller_for(name, options).start(input, nullptr); });
  }
  // The same with an address.
  template <class Handle, class Fill = detail::no_fields>
  [[nodiscard]] result<bool> start_run(const actor_address<Handle>& run, Fill&& fill = {},
                                       const run_call_options& options = {}) {
    return start_run<typename Handle::input>(run.name(), fill, options);
  }
  // Starts the run unless it is open, and sends it a signal. Both happen, or neither.
  template <class Input, class Signal, class FillInput = detail::no_fields, class Fill = detail::no_fields>
  [[nodiscard]] result<bool> signal_with_start(std::string_view name, FillInput&& fill_input = {},
                                               Fill&& fill = {}, const run_call_options& options = {}) {
    return detail::with_message<Input>(fill_input, [&](const typed_message& input) {
      return detail::with_message<Signal>(
          fill, [&](const typed_message& signal) { return caller_for(name, options).start(input, &signal); });
    });
  }
  // Sends an update, and returns the code's answer.
  template <class Request, class Reply, class Fill = detail::no_fields>
  [[nodiscard]] result<std::unique_ptr<answer_of<Reply>>> update_run(std::string_view name, Fill&& fill = {},
                                                                     const run_call_options& options = {}) {
    return send_update<Request, Reply>(name, nullptr, fill, options);
  }
  // Like `signal_with_start`, for an update.
  template <class Input, class Request, class Reply, class FillInput = detail::no_fields,
            class Fill = detail::no_fields>
  [[nodiscard]] result<std::unique_ptr<answer_of<Reply>>> update_with_start(
      std::string_view name, FillInput&& fill_input = {}, Fill&& fill = {},
      const run_call_options& options = {}) {
    return detail::with_message<Input>(fill_input, [&](const typed_message& input) {
      return send_update<Request, Reply>(name, &input, fill, options);
    });
  }

  // Returns the consequences of a reset to this step, and changes nothing.
  [[nodiscard]] result<reset_plan> plan_reset(std::string_view name, std::uint32_t step) {
    return caller_for(name, {}).plan_reset(step);
  }
  // Applies a plan. Returns `refused` if the run has changed since. A repeated call has no second effect.
  [[nodiscard]] result<void> reset_run(const reset_plan& plan) {
    return caller_for(plan.run, {}).reset(plan);
  }
  // Returns the run's history, as `posthorn workflows export` does. See posthorn/deploy_check.hpp.
  [[nodiscard]] result<std::string> export_run(std::string_view name) {
    return caller_for(name, {}).export_history();
  }

private:
  detail::run_caller caller_for(std::string_view name, const run_call_options& options) {
    const auto send_and_wait = [this](const detail::request_sender& send, std::chrono::milliseconds within) {
      return static_cast<Node*>(this)->send_and_wait(send, within);
    };
    return {send_and_wait, std::string{name}, options};
  }

  template <class Request, class Reply, class Fill>
  result<std::unique_ptr<answer_of<Reply>>> send_update(std::string_view name, const typed_message* input,
                                                        Fill& fill, const run_call_options& options) {
    const auto flat = detail::with_message<Request>(fill, [&](const typed_message& request) {
      return caller_for(name, options).update(input, request, capnp::Schema::from<Reply>());
    });
    if (!flat) return flat.error();
    return std::make_unique<answer_of<Reply>>(std::span<const std::byte>{*flat});
  }
};

}  // namespace posthorn
