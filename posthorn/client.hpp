// A client of the actors, workflows, schedules and limits of a cluster, in any language. See docs/services/cpp-client.md.
//
//   auto client = posthorn::service_client::connect().value();
//   auto left = client.call<Take>(stock["lamp"], fill, {.key = request_id});
//   auto run = client.start(order["1"], fill).value();
//   auto page = posthorn::run_search{client}.page({.workflow = "order"});
//
// The client reconnects by itself, and repeats its open calls. An actor handles each of them once. Messages travel as
// JSON, so they cannot contain an AnyPointer.
//
// Ownership   copies of a client and its run handles share one connection. The last of them closes it.
// Threads     any. A call blocks its thread, so make it in an activity, a step or another process. Never make it in
//             an actor's handler or a workflow's own code.
// Errors      `refused` has a detail such as `rejected` or `not_found`. After `overloaded`, the call was not handled.
//             After `unreachable`, it may be handled. After `corrupted`, it was handled, but its reply is unreadable.
#pragma once

#include "posthorn/standard.hpp"

#include "client/client_settings.hpp"
#include "posthorn/actor_search.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/call_limits.hpp"
#include "posthorn/run_calls.hpp"
#include "posthorn/run_search.hpp"
#include "posthorn/schedules.hpp"
#include "posthorn/watches.hpp"

#include <future>

namespace posthorn {

namespace workers {
class call_link;
}

// The options of one call. It begins like `run_call_options`. A call refuses an option that it cannot apply.
struct client_options {
  std::optional<id_reuse> reuse{};  // the policy of a start; nullopt: the kind's
  std::string key{};                // an idempotency key: for 7 days, a repeated call returns the first reply
  std::optional<time_span>
      within{};  // the time to wait; nullopt: the client's, and no limit for a run's result
  // The actor drops a `call` unless its turn begins within this time. The error then has `error_detail::dropped`.
  std::optional<time_span> deadline{};
  std::string type{};  // the name of the handler, signal or update, if it is not exactly that of the struct
  std::string traceparent{};  // the W3C trace context that the turn continues
  time_span delay{};          // A send arrives, or the code of a started run begins, after this time.
};

// A `client_reply` or an error. It has no value if `Reply` is void.
template <class Reply>
using client_result = result<std::conditional_t<std::is_void_v<Reply>, void, client_reply<Reply>>>;

// The present state of a run.
struct run_description {
  // It is running, stopped, compensating, completed, failed, compensation_failed, cancelled or terminated.
  std::string state{};
  std::string problem{};                               // why the run has stopped, or needs an operator
  std::string failure{};                               // why it has not completed
  std::chrono::system_clock::time_point started_at{};  // A retry does not change it.
  std::optional<std::chrono::system_clock::time_point> ended_at{};  // It is nullopt for an open run.
  std::map<std::string, std::string> attributes{};                  // These are all attributes of the run.
  std::uint64_t step_count = 0;                                     // the number of steps in its history
  std::string json{};  // all fields and the first 100 steps, as in docs/reference/http.md
  std::optional<std::chrono::system_clock::time_point> begins_at{};  // It is set while a delayed start waits.
};

namespace detail {

struct client_message {
  std::string type{};
  result<std::string> json = std::string{"{}"};
  std::uint64_t id = 0;  // that of its struct, if it has one
};

[[nodiscard]] result<std::string> client_json(capnp::StructSchema schema, std::span<const std::byte> flat);

template <class Message, class Fill>
[[nodiscard]] client_message client_message_of(Fill& fill) {
  return with_message<Message>(fill, [](const typed_message& m) {
    return client_message{detail::name_of<Message>(), client_json(capnp::Schema::from<Message>(), m.body),
                          capnp::typeId<Message>()};
  });
}

// The part of the client that depends on no type.
struct client_request {
  enum class verb : std::uint8_t { call, send, publish, start, command, query, join };
  // It gets a flat message if the request has a `reply`, and otherwise JSON.
  using completion = std::function<void(result<std::string>)>;

  verb what;
  std::string_view to;  // or the exchange
  client_message message;
  const client_options& options;
  std::optional<client_message> with{};  // the signal or update of a start
  std::string_view routing_key{};
  std::optional<capnp::StructSchema> reply{};

  void make(workers::call_link& link, completion done);
  [[nodiscard]] result<std::string> json(workers::call_link& link);

  template <class Reply>
  [[nodiscard]] std::future<client_result<Reply>> later(workers::call_link& link) {
    if constexpr (!std::is_void_v<Reply>) reply = capnp::Schema::from<Reply>();
    const auto promise = std::make_shared<std::promise<client_result<Reply>>>();
    auto out = promise->get_future();
    make(link, [promise](result<std::string> body) {
      if (!body) return promise->set_value(body.error());
      if constexpr (std::is_void_v<Reply>) {
        promise->set_value({});
      } else {
        try {
          const auto flat = std::as_bytes(std::span{*body});
          promise->set_value(answer_of<Reply>{flat}.get());
        } catch (const unreadable_message& why) {
          promise->set_value(corrupted(why.what()));
        }
      }
    });
    return out;
  }
};

// Returns true if the start has made a new run.
[[nodiscard]] result<bool> start_by(workers::call_link& link, client_request start);
[[nodiscard]] raw_watch watch_by(std::shared_ptr<workers::call_link> link, std::string_view to,
                                 client_message query, capnp::StructSchema reply,
                                 const client_options& options);
[[nodiscard]] raw_output_reader read_by(std::shared_ptr<workers::call_link> link, std::string_view from,
                                        std::string_view output, std::string_view after);

// The handle of a workflow that is given by a plain name.
template <class Result>
struct any_workflow {
  using input = void;
  using result = Result;
  template <class Message>
  static constexpr bool accepts = true;
  template <class Message>
  using reply_to = void;
};

template <class Handle>
concept workflow_like = requires {
  typename Handle::input;
};

template <class Message, class Handle>
[[nodiscard]] const std::string& receiver_of(const actor_address<Handle>& to) {
  if constexpr (workflow_like<Handle>)
    static_assert(!std::is_same_v<Message, typename Handle::input>, "start a run with `start`");
  return to.template name_for<Message>();
}

template <class Signal, class Handle>
[[nodiscard]] const std::string& signal_receiver_of(const actor_address<Handle>& to) {
  static_assert(std::is_void_v<detail::reply_of<Handle, Signal>>,
                "this message is not a signal, because it has a reply");
  return receiver_of<Signal>(to);
}

}  // namespace detail

// The calls to one run that depend on no type. Each returns when its effect is durable.
class run_commands {
public:
  // Returns "kind/id".
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  // Returns true if this handle comes from a start that has made a new run.
  [[nodiscard]] bool is_new() const noexcept { return is_new_; }

  // Returns the state of the run. It needs no worker.
  [[nodiscard]] result<run_description> describe(const client_options& options = {}) const;
  // Waits for the end of the run, and returns its result as JSON.
  [[nodiscard]] result<std::string> result_json(const client_options& options = {}) const;
  // Aborts the open steps, and starts the clean-up code and the compensations.
  [[nodiscard]] result<void> cancel(std::string_view reason = {}, const client_options& options = {}) const;
  // Ends the run without its compensations.
  [[nodiscard]] result<void> terminate(std::string_view reason = {},
                                       const client_options& options = {}) const;
  // Continues a run that has failed or stopped, or repeats its failed compensations.
  [[nodiscard]] result<void> retry(const client_options& options = {}) const;
  // Counts a compensation as done. The default is the step that holds up the run.
  [[nodiscard]] result<void> skip(std::optional<std::uint32_t> step = {},
                                  const client_options& options = {}) const;
  // Returns the consequences of a reset to this step, and changes nothing.
  [[nodiscard]] result<reset_plan> plan_reset(std::uint32_t step, const client_options& options = {}) const;
  // Applies a plan. Returns `refused` if the run has changed since.
  [[nodiscard]] result<void> reset(const reset_plan& plan, const client_options& options = {}) const;
  // Returns the run's history, as `posthorn workflows export` does. The options apply to each page.
  [[nodiscard]] result<std::string> export_history(const client_options& options = {}) const;

  // Follows the progress that the run reports, until it ends. The kind must have `query<Question, Progress>`.
  template <class Question, class Progress>
  [[nodiscard]] query_watch<Progress> watch(const client_options& options = {}) const {
    return query_watch<Progress>{detail::watch_by(link_, name_, {detail::name_of<Question>()},
                                                  capnp::Schema::from<Progress>(), options)};
  }
  // Follows an output of the run, as `service_client::read` does.
  template <class Value>
  [[nodiscard]] output_reader<Value> read(output_handle<Value> output, std::string_view after = "") const {
    return output_reader<Value>{detail::read_by(link_, name_, output.name(), after)};
  }

private:
  template <class Handle>
  friend class run_handle;

  run_commands(std::shared_ptr<workers::call_link> link, std::string name, bool is_new)
      : link_{std::move(link)}, name_{std::move(name)}, is_new_{is_new} {}

  std::shared_ptr<workers::call_link> link_;
  std::string name_;
  bool is_new_;
};

// One run of the workflow that `Handle` names.
template <class Handle>
class run_handle : public run_commands {
public:
  // Waits for the end of the run. The error has `error_detail::rejected` if the run does not complete.
  [[nodiscard]] client_result<typename Handle::result> result(const client_options& options = {}) const {
    return result_later(options).get();
  }
  // Like `result`, but does not wait.
  [[nodiscard]] std::future<client_result<typename Handle::result>> result_later(
      const client_options& options = {}) const {
    return request{request::verb::join, name_, {}, options}.template later<typename Handle::result>(*link_);
  }
  // Sends a signal, and returns when it is durable. The run keeps it until its code waits for it.
  template <class Signal, class Fill = detail::no_fields>
  [[nodiscard]] posthorn::result<void> signal(Fill&& fill = {}, const client_options& options = {}) const {
    return request{request::verb::send, detail::signal_receiver_of<Signal>(actor_address<Handle>{name_}),
                   detail::client_message_of<Signal>(fill), options}
        .template later<void>(*link_)
        .get();
  }
  // Sends an update, and returns the code's reply. Give `Reply` only for a run with a plain name.
  template <class Request, class Reply = detail::reply_of<Handle, Request>, class Fill = detail::no_fields>
  [[nodiscard]] client_result<Reply> update(Fill&& fill = {}, const client_options& options = {}) const {
    static_assert(!Handle::template accepts<Request> || !std::is_void_v<Reply>, "an update needs a reply");
    return request{request::verb::call, detail::receiver_of<Request>(actor_address<Handle>{name_}),
                   detail::client_message_of<Request>(fill), options}
        .template later<Reply>(*link_)
        .get();
  }

private:
  friend class service_client;
  using request = detail::client_request;

  run_handle(std::shared_ptr<workers::call_link> link, std::string name, bool is_new)
      : run_commands{std::move(link), std::move(name), is_new} {}
};

// The handle of a run that was given by a plain name.
template <class Result = void>
using named_run = run_handle<detail::any_workflow<Result>>;

// A connection to a cluster. Pass it to `run_search`, `run_jobs`, `schedules`, `call_limits`, `stored_states` or
// `token_issuer` for their calls.
class service_client {
public:
  // Returns after the first login. Returns `refused` for an invalid setting or login, and `unreachable` if no node
  // answers in time.
  [[nodiscard]] static result<service_client> connect(const client_settings& settings = {});
  // Copies instead of moving, so that every client is usable.
  service_client(const service_client&) = default;
  // The same.
  service_client& operator=(const service_client&) = default;

  // Sends a message or a query, and returns the reply when its turn is durable. `fill` is a function that takes the
  // message's builder, or a reader.
  template <class Message, class Handle, class Fill = detail::no_fields>
  [[nodiscard]] client_result<detail::reply_of<Handle, Message>> call(
      const actor_address<Handle>& to, Fill&& fill = {}, const client_options& options = {}) const {
    return call_later<Message>(to, fill, options).get();
  }
  // The same with a plain name, such as "stock/lamp". `Reply` may be void.
  template <class Message, class Reply, class Fill = detail::no_fields>
  [[nodiscard]] client_result<Reply> call(std::string_view to, Fill&& fill = {},
                                          const client_options& options = {}) const {
    return call_later<Message, Reply>(to, fill, options).get();
  }
  // Like `call`, but does not wait.
  template <class Message, class Handle, class Fill = detail::no_fields>
  [[nodiscard]] std::future<client_result<detail::reply_of<Handle, Message>>> call_later(
      const actor_address<Handle>& to, Fill&& fill = {}, const client_options& options = {}) const {
    return call_later<Message, detail::reply_of<Handle, Message>>(detail::receiver_of<Message>(to), fill,
                                                                  options);
  }
  // The same with a plain name.
  template <class Message, class Reply, class Fill = detail::no_fields>
  [[nodiscard]] std::future<client_result<Reply>> call_later(std::string_view to, Fill&& fill = {},
                                                             const client_options& options = {}) const {
    return request{request::verb::call, to, detail::client_message_of<Message>(fill), options}
        .template later<Reply>(*link_);
  }
  // Like `call`, for a message and a reply that are any JSON. It returns "null" if the handler does not reply.
  [[nodiscard]] result<std::string> call_json(std::string_view to, std::string_view type,
                                              std::string_view json,
                                              const client_options& options = {}) const;

  // Sends a message, and returns when it is durable.
  template <class Message, class To, class Fill = detail::no_fields>
  [[nodiscard]] result<void> send(const To& to, Fill&& fill = {}, const client_options& options = {}) const {
    return send_later<Message>(to, fill, options).get();
  }
  // Like `send`, but does not wait.
  template <class Message, class Handle, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> send_later(const actor_address<Handle>& to, Fill&& fill = {},
                                                     const client_options& options = {}) const {
    return send_later<Message>(detail::receiver_of<Message>(to), fill, options);
  }
  // The same with the plain name of an actor or a queue. A queue may get the message twice after a reconnect.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> send_later(std::string_view to, Fill&& fill = {},
                                                     const client_options& options = {}) const {
    return request{request::verb::send, to, detail::client_message_of<Message>(fill), options}
        .template later<void>(*link_);
  }
  // Publishes to an exchange, and returns when the message is durable. It may arrive twice after a reconnect.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] result<void> publish(std::string_view exchange, std::string_view routing_key,
                                     Fill&& fill = {}, const client_options& options = {}) const {
    return request{
        request::verb::publish, exchange, detail::client_message_of<Message>(fill), options, {}, routing_key}
        .template later<void>(*link_)
        .get();
  }

  // Starts a run, and returns when that is durable. If the id has a run, `reuse` decides. It needs no worker.
  template <detail::workflow_like Handle, class Fill = detail::no_fields>
  [[nodiscard]] result<run_handle<Handle>> start(const actor_address<Handle>& which, Fill&& fill = {},
                                                 const client_options& options = {}) const {
    return started<Handle>({request::verb::start, which.name(),
                            detail::client_message_of<typename Handle::input>(fill), options});
  }
  // The same with a plain name, such as "order/1".
  template <class Input, class Result = void, class Fill = detail::no_fields>
  [[nodiscard]] result<named_run<Result>> start(std::string_view name, Fill&& fill = {},
                                                const client_options& options = {}) const {
    return started<detail::any_workflow<Result>>(
        {request::verb::start, name, detail::client_message_of<Input>(fill), options});
  }
  // Starts the run unless it is open, and sends it a signal. Both happen, or neither.
  template <class Signal, detail::workflow_like Handle, class FillInput = detail::no_fields,
            class Fill = detail::no_fields>
  [[nodiscard]] result<run_handle<Handle>> signal_with_start(const actor_address<Handle>& which,
                                                             FillInput&& fill_input = {}, Fill&& fill = {},
                                                             const client_options& options = {}) const {
    return started<Handle>({request::verb::start, detail::signal_receiver_of<Signal>(which),
                            detail::client_message_of<typename Handle::input>(fill_input), options,
                            detail::client_message_of<Signal>(fill)});
  }
  // Like `signal_with_start`, but returns the reply to an update. The run stays if its code refuses the update.
  template <class Request, detail::workflow_like Handle, class FillInput = detail::no_fields,
            class Fill = detail::no_fields>
  [[nodiscard]] client_result<detail::reply_of<Handle, Request>> update_with_start(
      const actor_address<Handle>& which, FillInput&& fill_input = {}, Fill&& fill = {},
      const client_options& options = {}) const {
    static_assert(!Handle::template accepts<Request> || !std::is_void_v<detail::reply_of<Handle, Request>>,
                  "an update needs a reply");
    return request{request::verb::start, detail::receiver_of<Request>(which),
                   detail::client_message_of<typename Handle::input>(fill_input), options,
                   detail::client_message_of<Request>(fill)}
        .template later<detail::reply_of<Handle, Request>>(*link_)
        .get();
  }
  // Returns the handle of a run that was started earlier. It does not ask the node.
  template <detail::workflow_like Handle>
  [[nodiscard]] run_handle<Handle> run(const actor_address<Handle>& which) const {
    return {link_, which.name(), false};
  }
  // The same with a plain name.
  template <class Result = void>
  [[nodiscard]] named_run<Result> run(std::string_view name) const {
    return {link_, std::string{name}, false};
  }

  // Follows the result of a query. The first `next` of the watch sends it. Only the option `type` applies.
  template <class Question, class Handle, class Fill = detail::no_fields>
  [[nodiscard]] auto watch(const actor_address<Handle>& of, Fill&& fill = {},
                           const client_options& options = {}) const {
    return watch<Question, detail::needed_reply<Handle, Question>>(of.name(), fill, options);
  }
  // The same with a plain name.
  template <class Question, class Reply, class Fill = detail::no_fields>
  [[nodiscard]] query_watch<Reply> watch(std::string_view of, Fill&& fill = {},
                                         const client_options& options = {}) const {
    return query_watch<Reply>{detail::watch_by(link_, of, detail::client_message_of<Question>(fill),
                                               capnp::Schema::from<Reply>(), options)};
  }
  // Follows an output of an actor or a run, after the cursor of an event, or else from its oldest kept value.
  template <class Handle, class Value>
  [[nodiscard]] output_reader<Value> read(const actor_address<Handle>& of, output_handle<Value> output,
                                          std::string_view after = "") const {
    return read(of.name(), output, after);
  }
  // The same with a plain name.
  template <class Value>
  [[nodiscard]] output_reader<Value> read(std::string_view of, output_handle<Value> output,
                                          std::string_view after = "") const {
    return output_reader<Value>{detail::read_by(link_, of, output.name(), after)};
  }

  // Starts a search among the actors of a kind: `find(stock.name()).where("level", "low").page(100)`.
  [[nodiscard]] actor_search find(std::string_view kind) const;
  // Makes a control call with JSON arguments, and waits for its JSON result. Classes such as `schedules` use it.
  [[nodiscard]] result<std::string> control(std::string_view operation, std::string_view arguments) const;
  // Disconnects this client and all its copies. Open and later calls fail with `error_detail::closed`.
  void close() const;

private:
  using request = detail::client_request;

  explicit service_client(std::shared_ptr<workers::call_link> link) : link_{std::move(link)} {}

  template <class Handle>
  result<run_handle<Handle>> started(request start) const {
    std::string name{start.to};
    const auto is_new = detail::start_by(*link_, std::move(start));
    if (!is_new) return is_new.error();
    return run_handle<Handle>{link_, std::move(name), *is_new};
  }

  std::shared_ptr<workers::call_link> link_;
};

}  // namespace posthorn
