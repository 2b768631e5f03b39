// A workflow as a kind of durable actors. Each actor is one run:
//
//   node.add(posthorn::workflow_kind<Book, Ticket>("booking", book).shards(24));
//   auto ticket = node.ask<Book, Ticket>("booking/42", 10s, fill);
//
// The first `Input` to a name starts its run. Its sender gets the run's result, and `reuse` decides about later ones.
//
// Ownership   a value, until it is added.
// Threads     the coroutines run on the node's threads, one turn at a time for each run.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/durable.hpp"
#include "posthorn/workflow.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

namespace detail {

struct workflow_parts {
  std::string name;
  capnp::StructSchema input;
  std::optional<capnp::StructSchema> result{};
  workflows::execution::body code{};
  std::optional<std::vector<capnp::StructSchema>> signals{};
  std::vector<std::pair<capnp::StructSchema, capnp::StructSchema>> queries{};
  std::chrono::milliseconds retention = std::chrono::days{7}, idle_after = std::chrono::minutes{1};
  shard_rule shards{};
  std::vector<std::pair<capnp::StructSchema, capnp::StructSchema>> updates{};
  id_reuse reuse = id_reuse::refuse;
  workflows::revision_map revisions{};
  bool is_strict = true;
  unsigned steps_at_once = 32;
  output_rules outputs{};
  std::vector<capnp::StructSchema> listed{};  // the signals and updates of its handle
  std::chrono::milliseconds key_retention = std::chrono::days{7};
};

void add_to(additions& to, const workflow_parts& parts);

// Its frame keeps the workflow and the input for the program's coroutine.
template <class Result, class Input, class Body>
flow<Result> run_workflow(std::shared_ptr<const Body> body, workflows::execution& run,
                          step_result<Input> input) {
  workflow steps{run};
  const flow<Result> code = (*body)(steps, *input);
  if constexpr (std::is_void_v<Result>) {
    co_await code;
  } else {
    const auto result = co_await code;
    co_return result;
  }
}

}  // namespace detail

// `Input` and `Result` are Cap'n Proto structs; `Result` may be void.
template <class Input, class Result = void>
class workflow_kind {
public:
  // `body` is `flow<Result>(workflow&, Input::Reader)`. `name` must not be empty or contain '/'.
  template <class Body>
  workflow_kind(std::string name, Body body) : parts_{std::move(name), capnp::Schema::from<Input>()} {
    (void)type_of<Input>();
    if constexpr (!std::is_void_v<Result>) {
      (void)type_of<Result>();
      parts_.result = capnp::Schema::from<Result>();
    }
    parts_.code = [shared = std::make_shared<const Body>(std::move(body))](
                      workflows::execution& run,
                      workflows::value_ptr input) -> std::shared_ptr<workflows::wait> {
      if (input->type != capnp::typeId<Input>()) run.stop("its input has another type than the code takes");
      return detail::run_workflow<Result>(shared, run,
                                          step_result<Input>{{workflows::step_end::done, std::move(input)}})
          .raw();
    };
  }
  // The same with the name, the types, the signals and the updates of a handle: `posthorn::workflow_kind(order, run_order)`.
  template <class... Messages, class Body>
  workflow_kind(workflow_handle<Result(Input), Messages...> handle, Body body)
      : workflow_kind{std::string{handle.name()}, checked(std::move(body))} {
    (accept<typename detail::signature_of<Messages>::message,
            typename detail::signature_of<Messages>::reply>(),
     ...);
  }
  // Copies instead of moving, so that a named kind stays usable after a setter has returned it.
  workflow_kind(const workflow_kind&) = default;
  // The same.
  workflow_kind& operator=(const workflow_kind&) = default;

  // Lists the signals that its runs accept. Default: all for which some workflow of the program waits, except those
  // that only share their name with its updates, its queries or a message of its handle.
  template <class... Messages>
  workflow_kind&& signals() {
    ((void)type_of<Messages>(), ...);
    parts_.signals = {capnp::Schema::from<Messages>()...};
    return std::move(*this);
  }
  // Answers a `Question` with the `Progress` that the run has last given to `workflow::report`, without a write.
  template <class Question, class Progress>
  workflow_kind&& query() {
    (void)type_of<Question>();
    (void)type_of<Progress>();
    parts_.queries.emplace_back(capnp::Schema::from<Question>(), capnp::Schema::from<Progress>());
    return std::move(*this);
  }
  // Its runs accept this request, which their code reads with `workflow::update`.
  template <class Request, class Reply>
  workflow_kind&& update() {
    static_assert(!std::is_same_v<Request, Input>, "the input of a workflow cannot be one of its updates");
    (void)type_of<Request>();
    (void)type_of<Reply>();
    parts_.updates.emplace_back(capnp::Schema::from<Request>(), capnp::Schema::from<Reply>());
    return std::move(*this);
  }
  // Gives each run this output. Its code, its local steps and the activities that it calls may write to it.
  template <class Value>
  workflow_kind&& output(output_handle<Value> handle, const output_options& options = {}) {
    parts_.outputs[std::string{handle.name()}] =
        detail::output_rule_of(options, !detail::capnp_struct<Value>);
    return std::move(*this);
  }
  // Decides what a start does if its name is that of an earlier run. Default: it joins that run if the
  // inputs are equal, and is refused otherwise.
  workflow_kind&& reuse(id_reuse policy) {
    parts_.reuse = policy;
    return std::move(*this);
  }
  // A replay compares the message of a step only with one that was recorded under the same revision. Default: 0.
  // The name is that of an activity, of a child's workflow, of the update for an answer, or else of the message's struct.
  workflow_kind&& revision(std::string name, std::uint16_t number) {
    parts_.revisions[std::move(name)] = number;
    return std::move(*this);
  }
  // Does nothing, because every service is strict. `false` is an error.
  workflow_kind&& strict(bool is_strict = true) {
    parts_.is_strict = is_strict;
    return std::move(*this);
  }
  // A run is erased this long after it has ended, and its name can then start a new one. With the default of seven days,
  // the name stays taken for 400 days.
  workflow_kind&& retention(std::chrono::milliseconds time) {
    parts_.retention = time;
    return std::move(*this);
  }
  // A run answers a repeated idempotency key with its first reply for this long. Default: seven days.
  workflow_kind&& key_retention(std::chrono::milliseconds time) {
    parts_.key_retention = time;
    return std::move(*this);
  }
  // A run that has waited this long leaves memory, and is replayed when it goes on. Default: one minute.
  workflow_kind&& idle_after(std::chrono::milliseconds time) {
    parts_.idle_after = time;
    return std::move(*this);
  }
  // How many local steps of its runs a node runs at a time, each on its own thread. A worker runs as many as its
  // concurrency allows. Default: 32.
  workflow_kind&& steps_at_once(unsigned count) {
    parts_.steps_at_once = count;
    return std::move(*this);
  }
  // As `durable::shards`.
  workflow_kind&& shards(std::uint32_t count) {
    parts_.shards.service = parts_.name;
    parts_.shards.count = count;
    return std::move(*this);
  }
  // As `durable::shard_by`.
  workflow_kind&& shard_by(shard_key key) {
    parts_.shards.key = key;
    return std::move(*this);
  }

  // The definition that `node::add` registers.
  [[nodiscard]] const detail::workflow_parts& parts() const noexcept { return parts_; }

private:
  template <class Body>
  static Body checked(Body body) {
    static_assert(
        std::is_invocable_r_v<flow<Result>, const Body&, workflow&, typename Input::Reader>,
        "the function of a workflow does not match its handle: it must take workflow& and Input::Reader, and "
        "return flow<Result>");
    return body;
  }
  template <class Message, class Reply>
  void accept() {
    parts_.listed.push_back(capnp::Schema::from<Message>());
    if constexpr (std::is_void_v<Reply>) {
      (void)detail::is_signal<Message>;
    } else {
      (void)update<Message, Reply>();
    }
  }

  detail::workflow_parts parts_;
};

namespace detail {

template <class Input, class Result>
void add_to(additions& to, const workflow_kind<Input, Result>& kind) {
  add_to(to, kind.parts());
}

}  // namespace detail

}  // namespace posthorn
