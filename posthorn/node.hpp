// A node in your own program: a broker with durable queues, the supervision tree, and your durable actors.
//
//   auto node = posthorn::node::start({.data_directory = "data"});
//   if (!node) { … node.error().text says what to do … }
//   (*node)->add(posthorn::durable<…>("account")…);
//   (*node)->send<bank::Deposit>("account/anna", [](auto deposit) { deposit.setAmount(7); }).get();
//
// Ownership   the node stops when it is destroyed; nothing obtained from it may be used after that.
// Threads     any, unless a function says otherwise. Waiting for a future in an actor's handler blocks the
//             actor.
// Errors      `refused` says why a retry will not help. A call that returns `overloaded` may be retried.
#pragma once

#include "posthorn/standard.hpp"

#include "actors/caf_declarations.hpp"
#include "broker/auth/auth_settings.hpp"
#include "broker/broker_class.hpp"
#include "broker/broker_settings.hpp"
#include "broker/telemetry/problems.hpp"
#include "broker/telemetry/trace_context.hpp"
#include "cluster/settings.hpp"
#include "durable/client/client.hpp"
#include "durable/client/queue_consumer.hpp"
#include "posthorn/activity.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/events.hpp"
#include "posthorn/past_event.hpp"
#include "posthorn/router.hpp"
#include "posthorn/run_calls.hpp"
#include "posthorn/service.hpp"

#include <chrono>
#include <functional>
#include <future>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace posthorn {

// A caller of `supervise`, `find_actor`, `offer`, `tree` or `system` includes posthorn/supervision.hpp, which defines
// their types.
class actor_reference;
class child;
class group;
class http_door;
class plain_actors;
class supervised_group;
class supervisor;
namespace cluster {
class cluster_node;
class remote_actors;
}  // namespace cluster
namespace detail {
class service_host;
}

class node : public run_calls<node> {
public:
  // Opens the store, or creates it, and recovers its contents. Returns when all durable entities are usable.
  // The error says what is wrong with the directory, or that another node uses it.
  static result<std::unique_ptr<node>> start(broker_settings settings);
  // Starts the node as a member of a cluster, in which each node needs a unique `node_name`. The calls below
  // can then use all queues, exchanges and actors of the other nodes. A new node blocks here until a majority
  // of `among.nodes` is running.
  static result<std::unique_ptr<node>> start(broker_settings settings, cluster_settings among);
  ~node();
  node(const node&) = delete;
  node& operator=(const node&) = delete;

  // Stops the node. All confirmed messages are already on disk. For the node of `posthorn::run`, the call
  // returns at once, and the program then stops as after SIGTERM.
  void stop();

  // Adds actor kinds. Their actors with pending messages wake as soon as all of these kinds are added. Add
  // kinds that send to each other in one call, or the first actors to wake will not find the others. If one
  // kind is invalid, none is added. In a cluster, a kind is replicated, and each of its shards runs on one of
  // the nodes that have added it.
  template <class... States>
  requires(sizeof...(States) > 0) [[nodiscard]] result<void> add(const durable<States>&... kinds) {
    return add_kinds({kinds.kind()...});
  }

  // Adds all kinds and activities of a service, or none. The first node to do so creates its shards, which
  // requires that all members of the cluster support them.
  [[nodiscard]] result<void> add(const service& all);

  // Adds an activity, which turns may then start.
  template <class Request, class Result>
  [[nodiscard]] result<void> add(const activity<Request, Result>& what) {
    return add_all(detail::collect(what));
  }

  // Adds any mix of kinds, activities, workflows, services and routers. Their kinds are added together.
  template <detail::addable... Parts>
  requires(sizeof...(Parts) > 0) [[nodiscard]] result<void> add(const Parts&... parts) {
    return add_all(detail::collect(parts...));
  }

  // Adds a router with the address "routers/NAME". Its members must already exist.
  [[nodiscard]] result<void> add(const router& which);
  // Replaces the members of a router. Fails, and changes nothing, if the router or a member does not exist.
  [[nodiscard]] result<void> resize_router(std::string_view name, std::vector<router_member> members);
  // Returns the members of a router, and how often each was chosen. Fails if the router does not exist.
  [[nodiscard]] result<router_report> show_router(std::string_view name) const;

  // Sends to an actor ("kind/id"), a router ("routers/name") or a queue. The future is ready when the message
  // is durable.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> send(std::string_view to, Fill&& fill = {}) {
    return detail::with_message<Message>(fill,
                                         [&](const typed_message& m) { return client_->send_raw(to, m); });
  }
  // Publishes to an exchange. An unroutable message is not an error. The future is ready when the message is
  // durable in all mailboxes that it was routed to.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> publish(std::string_view exchange, std::string_view key,
                                                  Fill&& fill = {}) {
    return detail::with_message<Message>(
        fill, [&](const typed_message& m) { return client_->publish_raw(exchange, key, m); });
  }
  // Sends a request and waits for the reply. A reply that arrives after the deadline is dropped.
  template <class Question, class Answer, class Fill = detail::no_fields>
  [[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> ask(std::string_view to,
                                                               std::chrono::milliseconds deadline,
                                                               Fill&& fill = {}) {
    return answer_as<Answer>(to, detail::with_message<Question>(fill, [&](const typed_message& m) {
                               return ask_and_wait(to, m, deadline);
                             }));
  }
  // Like `ask`, but does not wait. Read the reply with `answer_as<Answer>(to, future.get())`.
  template <class Question, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<envelope_ptr>> ask_later(std::string_view to,
                                                            std::chrono::milliseconds deadline,
                                                            Fill&& fill = {}) {
    return detail::with_message<Question>(
        fill, [&](const typed_message& m) { return client_->ask_raw(to, m, deadline); });
  }
  // Like `ask`, with options: `ask<Check, Seats>("seats/a", {.timeout = 2s, .deadline = 1s})`.
  template <class Question, class Answer, class Fill = detail::no_fields>
  [[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> ask(std::string_view to,
                                                               const ask_options& options, Fill&& fill = {}) {
    return answer_as<Answer>(to, ask_later<Question>(to, options, fill).get());
  }
  // Like `ask_later`, with options.
  template <class Question, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<envelope_ptr>> ask_later(std::string_view to, const ask_options& options,
                                                            Fill&& fill = {}) {
    return detail::with_message<Question>(
        fill, [&](const typed_message& m) { return client_->ask_raw(to, m, options); });
  }
  // Like `send`, with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> send(const actor_address<Handle>& to, Fill&& fill = {}) {
    return send<Message>(to.template name_for<Message>(), fill);
  }
  // Like `ask`, with the reply type of the handle.
  template <class Question, class Handle, class Fill = detail::no_fields>
  [[nodiscard]] auto ask(const actor_address<Handle>& to, std::chrono::milliseconds deadline,
                         Fill&& fill = {}) {
    return ask<Question, detail::needed_reply<Handle, Question>>(to.template name_for<Question>(), deadline,
                                                                 fill);
  }
  // Reads the reply to `ask_later` as an `Answer`. Returns `refused` if it has another type.
  template <class Answer>
  [[nodiscard]] static result<std::unique_ptr<answer_of<Answer>>> answer_as(
      std::string_view from, const result<envelope_ptr>& answer) {
    return posthorn::answer_as<Answer>(from, answer);
  }

  // Cancels the run of a workflow, so that its compensations run. The future is ready when the order is durable. It
  // has no effect on a run that has ended.
  [[nodiscard]] std::future<result<void>> cancel_run(std::string_view name);
  // The same to retry a run that has failed or stopped.
  [[nodiscard]] std::future<result<void>> retry_run(std::string_view name);
  // Ends a run without its compensations.
  [[nodiscard]] std::future<result<void>> terminate_run(std::string_view name);
  // Skips what a compensating run waits for, or the first failed compensation of a run that has ended.
  [[nodiscard]] std::future<result<void>> skip_compensation(std::string_view name);
  // Makes a control call with JSON arguments, and waits for its JSON result. Classes such as `schedules` use it.
  [[nodiscard]] result<std::string> control(std::string_view operation, std::string_view arguments);

  // Declares a durable exchange. This call and the following ones work on the vhost "/", and return when the
  // change is on disk. It is not an error if an equivalent exchange or queue exists.
  // The type `partitioned` declares a Kafka topic, whose `arguments` are x-partitions and its settings.
  [[nodiscard]] result<void> declare_exchange(std::string_view name, exchange_type type,
                                              const field_table& arguments = {});
  // Declares a durable queue, whose rules are then fixed. Returns `refused` if it exists with other rules.
  [[nodiscard]] result<void> declare_queue(std::string_view name, const mailbox_rules& rules = {});
  // Deletes an exchange and its bindings. It is not an error if the exchange does not exist.
  [[nodiscard]] result<void> delete_exchange(std::string_view name);
  // Binds `to`, a queue or a durable actor ("kind/id"), to an exchange.
  // A binding to a Kafka topic is a feed, and "kind/" then means the actor that each record's key names.
  [[nodiscard]] result<void> bind(std::string_view to, std::string_view exchange,
                                  std::string_view routing_key = "", const field_table& arguments = {});
  // Removes a binding. It is not an error if the binding does not exist.
  [[nodiscard]] result<void> unbind(std::string_view from, std::string_view exchange,
                                    std::string_view routing_key = "", const field_table& arguments = {});
  // Gets and acknowledges one message of a queue. Returns null if the queue is empty.
  [[nodiscard]] result<envelope_ptr> take(std::string_view queue);

  // Calls `take(Message::Reader, held_message&)` for each message of a queue, one at a time. Up to `credit`
  // messages may be unacked (the prefetch count). Unless `take` acks, rejects or requeues it, a message is
  // acknowledged when `take` returns, and requeued when it throws. A message of another type is rejected.
  // Destroying the returned object cancels the consumer. Do not call this in an actor's handler.
  template <class Message, class Take>
  [[nodiscard]] result<std::unique_ptr<queue_consumer>> consume(std::string_view queue, std::uint32_t credit,
                                                                Take take) {
    return consume_type(queue, credit, type_of<Message>(), detail::name_of<Message>(),
                        [take = std::move(take)](held_message& held) {
                          answer_of<Message> message{held.message()};
                          take(message.get(), held);
                        });
  }

  // Returns up to `count_max` names of durable actors, awake or not, that start with `prefix` ("order/2026").
  // The names are sorted, and start after `after`.
  [[nodiscard]] result<std::vector<std::string>> find_actors(std::string_view prefix,
                                                             std::size_t count_max = 100,
                                                             std::string_view after = "") const;
  // Starts a search among the actors of a kind: `find("booking").where("step", Step::CHARGING).page(100)`.
  [[nodiscard]] actor_search find(std::string_view kind) const;
  // Returns up to `count_max` events that an actor has recorded, from the number `from` on. Events that the
  // stored state includes are gone, unless the kind has `keep_events(true)`.
  [[nodiscard]] result<std::vector<past_event>> history_of(std::string_view name, std::uint64_t from = 1,
                                                           std::size_t count_max = 1000) const;
  // Reads the state of an actor, as of its last turn that is on disk. Returns `unreachable` if the actor has
  // no state, or its Raft group has no leader.
  template <class State>
  [[nodiscard]] result<std::unique_ptr<answer_of<State>>> state_of(std::string_view name) const {
    const auto found = stored_state(name, capnp::Schema::from<State>());
    if (!found) return found.error();
    return std::make_unique<answer_of<State>>(std::span<const std::byte>{*found});
  }

  // Starts your own CAF actors under a supervisor at /user/NAME. Returns when all have started. Do not call
  // this in an actor's handler.
  [[nodiscard]] result<supervised_group> supervise(const group& which);
  // Finds a supervised actor by its path, such as "/user/workers/parser". The reference stays valid across
  // restarts. If the actor is not on this node, the call queries the other nodes of the cluster and blocks,
  // so do not make it in an actor's handler. "mq2:/user/workers/parser" queries only that node.
  [[nodiscard]] result<actor_reference> find_actor(std::string_view path) const;
  // Lets supervisors in the cluster start children on this node, which `start(caf::actor_system&)` spawns:
  // see `on_node` and `singleton`. A starter may take a `std::uint64_t` as its second parameter: the fencing
  // number, which grows with each move of a singleton, and is 0 for other children. Returns `refused` if the
  // name is empty or in use, or if the node is not in a cluster.
  template <class Start>
  [[nodiscard]] result<void> offer(const std::string& name, Start start) {
    if constexpr (std::is_invocable_v<Start&, caf::actor_system&>) {
      return offer_child(name, {name, std::move(start)});
    } else {
      return offer_fenced(name, [name, shared = std::make_shared<Start>(std::move(start))](auto fence) {
        using made = std::conditional_t<std::is_integral_v<decltype(fence)>, child, void>;
        return made{name, [shared, fence](caf::actor_system& system) { return (*shared)(system, fence); }};
      });
    }
  }
  // Calls `tell` for each event of an actor in the supervision tree, on all nodes of a cluster, for as long
  // as the subscription exists.
  subscription on_event(std::function<void(const event&)> tell);
  // The same for the events that pass the filter.
  subscription on_event(std::function<void(const event&)> tell, event_filter filter);

  // Calls `tell` at the end of each turn of a durable actor whose message belongs to a trace (header
  // `traceparent`), so that you can pass the span to your tracer. It runs on the actor's thread, and must not
  // block. Set it before the first kind is added.
  void on_span(std::function<void(const trace_span&)> tell);
  // Lists the problems of the node and its actors, the worst first, as `posthorn status` does.
  [[nodiscard]] std::vector<problem> problems() const;

  // The supervision tree: all running actors, and the operator's commands for them.
  [[nodiscard]] supervisor& tree() noexcept;
  // For plain CAF actors of your own.
  [[nodiscard]] caf::actor_system& system() noexcept;
  // The broker, for `node_name`, `reload_keys`, `totals` and `metrics`.
  [[nodiscard]] posthorn::broker& broker() noexcept { return *broker_; }
  // The node's cluster component, which listeners also need. Null on a standalone node.
  [[nodiscard]] cluster::cluster_node* cluster_part() noexcept { return part_.get(); }
  // The internal HTTP server, through which operators on other nodes see this node. Null on a standalone
  // node.
  [[nodiscard]] const http_door* inner_door() const noexcept { return inner_door_.get(); }

private:
  friend class run_calls<node>;
  friend class detail::service_host;
  result<envelope_ptr> send_and_wait(const detail::request_sender& request, std::chrono::milliseconds) {
    return request(*client_).get();
  }

  static result<std::unique_ptr<node>> start_with(std::shared_ptr<cluster::cluster_node> part,
                                                  broker_settings settings);
  node(std::shared_ptr<cluster::cluster_node> part, posthorn::broker& running,
       std::function<void()> ask_to_exit);
  void shut_down();

  // The parts of the templates above that do not depend on their arguments.
  [[nodiscard]] result<void> add_kinds(std::initializer_list<std::shared_ptr<const actor_kind>> kinds);
  [[nodiscard]] result<void> add_all(detail::additions all);
  [[nodiscard]] result<envelope_ptr> ask_and_wait(std::string_view to, const typed_message& question,
                                                  std::chrono::milliseconds deadline);
  [[nodiscard]] result<std::unique_ptr<queue_consumer>> consume_type(std::string_view queue,
                                                                     std::uint32_t credit, std::string type,
                                                                     std::string type_name,
                                                                     std::function<void(held_message&)> take);
  [[nodiscard]] result<std::vector<std::byte>> stored_state(std::string_view name,
                                                            capnp::StructSchema schema) const;
  [[nodiscard]] result<void> offer_child(const std::string& name, const child& starter);
  [[nodiscard]] result<void> offer_fenced(const std::string& name,
                                          std::function<child(std::uint64_t)> starter_for);

  std::shared_ptr<cluster::cluster_node> part_;  // null on a standalone node
  posthorn::broker* broker_;
  cluster::remote_actors* others_;  // null on a standalone node
  std::unique_ptr<client> client_;
  std::unique_ptr<plain_actors> own_;
  std::unique_ptr<http_door> inner_door_;
  // The node either owns its broker, or asks `posthorn::run` to stop it.
  std::unique_ptr<posthorn::broker> owned_broker_;
  std::function<void()> ask_to_exit_;
};

}  // namespace posthorn
