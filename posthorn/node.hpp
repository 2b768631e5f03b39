// A node in your own program: a broker with durable queues, the supervision tree, and your durable actors.
//
//   auto node = posthorn::node::start({.data_directory = "data"});
//   if (!node) { … node.error().text says what to do … }
//   (*node)->add(posthorn::durable<…>("account")…);
//   (*node)->send<bank::Deposit>("account/anna", [](auto deposit) { deposit.setAmount(7); }).get();
//
// Ownership   stops when it goes out of scope; nothing of it may be used after that.
// Threads     any, unless a function says otherwise. Waiting for a future in an actor's handler would stop the actor.
// Errors      `refused` says why it will never work, `overloaded` may be tried again.
#pragma once

#include "posthorn/standard.hpp"

#include "actors/supervisor.hpp"
#include "broker/actor_registry.hpp"
#include "broker/broker.hpp"
#include "broker/durable/client.hpp"
#include "broker/durable/queue_consumer.hpp"
#include "cluster/actors/remote_actors.hpp"
#include "cluster/cluster_node.hpp"
#include "management/local/http_door.hpp"
#include "posthorn/activity.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/events.hpp"
#include "posthorn/router.hpp"
#include "posthorn/supervision.hpp"

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

class node {
public:
  // Opens the store, which is made if it is not there, and brings back what it holds. Returns when everything durable can
  // be used. The error says what is wrong with the directory, or that another node uses it.
  static result<std::unique_ptr<node>> start(broker_settings settings) {
    return start_with(nullptr, std::move(settings));
  }
  // The same as a member of a cluster, in which each node has a `node_name` of its own: all queues, exchanges and actors of the
  // other nodes can be used by the calls below. A new node waits here until a majority of `among.nodes` runs.
  static result<std::unique_ptr<node>> start(broker_settings settings, cluster_settings among) {
    if (among.is_standby)
      return refused("a program cannot run on a standby: follow with posthornd --cluster-standby");
    auto part = cluster::cluster_node::prepare(std::move(among), settings);
    return start_with(std::move(part), std::move(settings));
  }
  ~node() { stop(); }
  node(const node&) = delete;
  node& operator=(const node&) = delete;

  // Everything that was confirmed is on disk already.
  void stop() {
    inner_door_.reset();
    own_.reset();
    if (others_) others_->stop();
    others_ = nullptr;
    client_.reset();
    if (broker_) broker_->stop();
    broker_.reset();
    part_.reset();
  }

  // Actors of these kinds that have messages wake at once, when all of the kinds are there: add together what sends to
  // each other, or the first to wake find nobody of the others. Error: one of them is not right, and none is added.
  // In a cluster, a kind is replicated, and runs on one of the nodes that have added it.
  template <class... States>
  requires(sizeof...(States) > 0) [[nodiscard]] result<void> add(const durable<States>&... kinds) {
    return broker_->context().actors->add({kinds.kind()...});
  }

  // From now on, turns may start it.
  template <class Request, class Result>
  [[nodiscard]] result<void> add(const activity<Request, Result>& what) {
    if (auto added = add(what.kind()); !added) return added;
    return add(what.shares());
  }

  // From now on, "routers/NAME" is a name to send to. Its members are there already.
  [[nodiscard]] result<void> add(const router& which) { return routers().add(which.definition()); }
  // Its members are these now. Error: it or one of them is not there, and then nothing has changed.
  [[nodiscard]] result<void> resize_router(std::string_view name, std::vector<router_member> members) {
    return routers().resize(name, std::move(members));
  }
  // Its members now, and how often each was chosen. Error: there is no such router.
  [[nodiscard]] result<router_report> show_router(std::string_view name) const {
    return broker_->context().actors->routers().show(name);
  }

  // To an actor ("kind/id"), a router ("routers/name") or a queue. The future is ready when the message is durable.
  template <class Message, class Fill>
  [[nodiscard]] std::future<result<void>> send(std::string_view to, Fill&& fill) {
    return detail::with_message<Message>(fill,
                                         [&](const typed_message& m) { return client_->send_raw(to, m); });
  }
  // To an exchange; it may lead nowhere. The future is ready when all mailboxes that it leads to have it durably.
  template <class Message, class Fill>
  [[nodiscard]] std::future<result<void>> publish(std::string_view exchange, std::string_view key,
                                                  Fill&& fill) {
    return detail::with_message<Message>(
        fill, [&](const typed_message& m) { return client_->publish_raw(exchange, key, m); });
  }
  // Sends, and waits for the answer. An answer after the deadline is dropped.
  template <class Question, class Answer, class Fill>
  [[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> ask(std::string_view to,
                                                               std::chrono::milliseconds deadline,
                                                               Fill&& fill) {
    return answer_as<Answer>(to, ask_later<Question>(to, deadline, fill).get());
  }
  // The same without waiting: `answer_as<Answer>(to, future.get())` reads what came.
  template <class Question, class Fill>
  [[nodiscard]] std::future<result<envelope_ptr>> ask_later(std::string_view to,
                                                            std::chrono::milliseconds deadline, Fill&& fill) {
    return detail::with_message<Question>(
        fill, [&](const typed_message& m) { return client_->ask_raw(to, m, deadline); });
  }
  // Reads the message that came for `ask_later` as an answer of this type. `refused`: it has another type.
  template <class Answer>
  [[nodiscard]] static result<std::unique_ptr<answer_of<Answer>>> answer_as(
      std::string_view from, const result<envelope_ptr>& answer) {
    return posthorn::answer_as<Answer>(from, answer);
  }

  // Exchanges and queues of the vhost "/", durable. Each returns when the change is on disk; what is there already in
  // the same way is no error.
  [[nodiscard]] result<void> declare_exchange(std::string_view name, exchange_type type) {
    return client_->declare_exchange(name, type).get();
  }
  // A durable queue, with rules that it keeps for good. `refused`: it is there with others.
  [[nodiscard]] result<void> declare_queue(std::string_view name, const mailbox_rules& rules = {}) {
    return client_->declare_queue(name, rules).get();
  }
  // With its bindings; one that is not there is no error.
  [[nodiscard]] result<void> delete_exchange(std::string_view name) {
    return client_->delete_exchange(name).get();
  }
  // `to`: a queue, or a durable actor ("kind/id").
  [[nodiscard]] result<void> bind(std::string_view to, std::string_view exchange,
                                  std::string_view routing_key = "") {
    return client_->bind(to, exchange, routing_key).get();
  }
  // The opposite of `bind`; a binding that is not there is no error.
  [[nodiscard]] result<void> unbind(std::string_view from, std::string_view exchange,
                                    std::string_view routing_key = "") {
    return client_->unbind(from, exchange, routing_key).get();
  }
  // One message of a queue, acknowledged; null: it is empty.
  [[nodiscard]] result<envelope_ptr> take(std::string_view queue) { return client_->take(queue).get(); }

  // Has the messages of a queue come to `take(Message::Reader, held_message&)`, one after the other; up to `credit` of them may be
  // unanswered at a time. Without an answer, a message is acknowledged when `take` returns, and goes back when it throws. One
  // of another type is rejected. Ends with what is returned; not to be called in an actor's handler.
  template <class Message, class Take>
  [[nodiscard]] result<std::unique_ptr<queue_consumer>> consume(std::string_view queue, std::uint32_t credit,
                                                                Take take) {
    auto& context = broker_->context();
    return queue_consumer::start(
        context, queue, credit, [&context, take = std::move(take)](held_message& held) {
          const auto type = text_property(held.message().properties(), property::type);
          if (type != type_of<Message>()) {
            context.log(node_context::severity::warning,
                        "a message of type '" + std::string{type.value_or("")} +
                            "' was rejected: its consumer takes " + detail::name_of<Message>());
            return held.reject();
          }
          answer_of<Message> message{held.message()};
          take(message.get(), held);
        });
  }

  // Durable actors whose names begin so ("order/2026"), awake or not, in order and behind `after`; up to `count_max`.
  [[nodiscard]] result<std::vector<std::string>> find_actors(std::string_view prefix,
                                                             std::size_t count_max = 100,
                                                             std::string_view after = "") const {
    if (others_) return others_->names(prefix, after, count_max);
    return broker_->context().actors->names(prefix, after, count_max);
  }
  // Reads the state of an actor, as of its last turn that is on disk. `unreachable`: it has no state, or its group no leader.
  template <class State>
  [[nodiscard]] result<std::unique_ptr<answer_of<State>>> state_of(std::string_view name) const {
    const auto found =
        others_ ? others_->state(name) : broker_->context().store.read_state(actor_registry::path_of(name));
    if (!found) return found.error();
    if (!*found || (*found)->state.empty())
      return error{errc::unreachable, "actor '" + std::string{name} + "' has no state"};
    if ((*found)->type != 0 && (*found)->type != capnp::typeId<State>())
      return refused("the state of '" + std::string{name} + "' is not of type " + detail::name_of<State>());
    return std::make_unique<answer_of<State>>(std::span<const std::byte>{(*found)->state});
  }

  // Your own CAF actors under a supervisor, at /user/NAME. Returns when all have started; not in an actor's handler.
  [[nodiscard]] result<supervised_group> supervise(const group& which) {
    return own_->supervise(which.definition());
  }
  // One of them by its path, "/user/workers/parser": it stays valid over restarts. If this node has none, the other nodes of
  // its cluster are asked and waited for, so not in an actor's handler; "mq2:/user/workers/parser" asks that node only.
  [[nodiscard]] result<actor_reference> find_actor(std::string_view path) const {
    return others_ ? others_->find(path) : own_->find(path);
  }
  // Supervisors of the cluster may have children on this node from now on, which `start(caf::actor_system&)` spawns: see
  // `on_node`. `refused`: the name is empty or taken, or the node is in no cluster.
  template <class Start>
  [[nodiscard]] result<void> offer(const std::string& name, Start start) {
    if (!others_)
      return refused("this node is not in a cluster: start it with cluster_settings to offer '" + name + "'");
    return others_->offer(name, child(name, std::move(start)).definition().start);
  }
  // Tells what befalls the actors of the tree, on all nodes of a cluster, as long as the subscription is there.
  subscription on_event(std::function<void(const event&)> tell, event_filter filter = {}) {
    if (others_) return others_->watch(std::move(filter), std::move(tell));
    return broker_->bus().subscribe(std::move(filter), std::move(tell));
  }

  // Called for each turn of a durable actor whose message belongs to a trace (header `traceparent`), when it is over: hand it to
  // your tracer. On the actor's thread, so that it must not wait. To be set before the first kind is added.
  void on_span(std::function<void(const trace_span&)> tell) { broker_->context().on_span = std::move(tell); }
  // Lists the problems of the node and its actors, the worst first, as `posthorn status` does.
  [[nodiscard]] std::vector<problem> problems() const { return broker_->problems(); }

  // Everything that runs, and what an operator may do with it.
  [[nodiscard]] supervisor& tree() noexcept { return broker_->tree(); }
  // For plain CAF actors of your own.
  [[nodiscard]] caf::actor_system& system() noexcept { return broker_->system(); }
  // The broker, which doors to the outside need.
  [[nodiscard]] posthorn::broker& broker() noexcept { return *broker_; }
  // The node's part in its cluster, which doors need, too. Null: it is alone.
  [[nodiscard]] cluster::cluster_node* cluster_part() noexcept { return part_.get(); }
  // The operators of other nodes see this one through this door. Null: it is alone.
  [[nodiscard]] const http_door* inner_door() const noexcept { return inner_door_.get(); }

private:
  static result<std::unique_ptr<node>> start_with(std::shared_ptr<cluster::cluster_node> part,
                                                  broker_settings settings) {
    auto started = broker::start(std::move(settings));
    if (!started) return started.error();
    auto inner = part ? http_door::for_other_nodes(**started, *part) : nullptr;
    if (part) part->serve(**started);
    std::unique_ptr<node> out{new node{std::move(part), std::move(*started)}};
    out->inner_door_ = std::move(inner);
    out->broker_->context().log(node_context::severity::info,
                                "node '" + out->broker_->node_name() + "' runs; messages that wait: " +
                                    std::to_string(out->broker_->message_count_at_start()));
    return out;
  }
  node(std::shared_ptr<cluster::cluster_node> part, std::unique_ptr<posthorn::broker> b)
      : part_{std::move(part)},
        broker_{std::move(b)},
        others_{part_ ? &part_->actors() : nullptr},
        client_{std::make_unique<client>(*broker_)},
        own_{std::make_unique<plain_actors>(broker_->system(), broker_->tree(),
                                            broker_->context().on_supervision_event, others_)} {}
  [[nodiscard]] router_table& routers() noexcept { return broker_->context().actors->routers(); }

  std::shared_ptr<cluster::cluster_node> part_;  // null: the node is alone
  std::unique_ptr<posthorn::broker> broker_;
  cluster::remote_actors* others_;  // the same
  std::unique_ptr<client> client_;
  std::unique_ptr<plain_actors> own_;
  std::unique_ptr<http_door> inner_door_;
};

}  // namespace posthorn
