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

#include "broker/broker_settings.hpp"
#include "broker/durable/client.hpp"
#include "broker/durable/queue_consumer.hpp"
#include "broker/durable/trace_context.hpp"
#include "broker/problems.hpp"
#include "cluster/settings.hpp"
#include "posthorn/slim/activity.hpp"
#include "posthorn/slim/answer.hpp"
#include "posthorn/slim/durable.hpp"
#include "posthorn/slim/router.hpp"

#include <chrono>
#include <functional>
#include <future>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace caf {
class actor_system;
}

namespace posthorn {

// The functions that take or return these types need their headers, too: posthorn/node.hpp includes all of them.
class actor_reference;
class child;
class group;
class http_door;
class plain_actors;
class subscription;
class supervised_group;
class supervisor;
struct event;
struct event_filter;
namespace cluster {
class cluster_node;
class remote_actors;
}  // namespace cluster

class node {
public:
  // Opens the store, which is made if it is not there, and brings back what it holds. Returns when everything durable can
  // be used. The error says what is wrong with the directory, or that another node uses it.
  static result<std::unique_ptr<node>> start(broker_settings settings);
  // The same as a member of a cluster, in which each node has a `node_name` of its own: all queues, exchanges and actors of the
  // other nodes can be used by the calls below. A new node waits here until a majority of `among.nodes` runs.
  static result<std::unique_ptr<node>> start(broker_settings settings, cluster_settings among);
  ~node();
  node(const node&) = delete;
  node& operator=(const node&) = delete;

  // Everything that was confirmed is on disk already.
  void stop();

  // Actors of these kinds that have messages wake at once, when all of the kinds are there: add together what sends to
  // each other, or the first to wake find nobody of the others. Error: one of them is not right, and none is added.
  // In a cluster, a kind is replicated, and runs on one of the nodes that have added it.
  template <class... States>
  requires(sizeof...(States) > 0) [[nodiscard]] result<void> add(const durable<States>&... kinds) {
    return add_kinds({kinds.kind()...});
  }

  // From now on, turns may start it.
  template <class Request, class Result>
  [[nodiscard]] result<void> add(const activity<Request, Result>& what) {
    if (auto added = add(what.kind()); !added) return added;
    return add(what.shares());
  }

  // From now on, "routers/NAME" is a name to send to. Its members are there already.
  [[nodiscard]] result<void> add(const router& which);
  // Its members are these now. Error: it or one of them is not there, and then nothing has changed.
  [[nodiscard]] result<void> resize_router(std::string_view name, std::vector<router_member> members);
  // Its members now, and how often each was chosen. Error: there is no such router.
  [[nodiscard]] result<router_report> show_router(std::string_view name) const;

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
    return answer_as<Answer>(to, detail::with_message<Question>(fill, [&](const typed_message& m) {
                               return ask_and_wait(to, m, deadline);
                             }));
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
  [[nodiscard]] result<void> declare_exchange(std::string_view name, exchange_type type);
  // A durable queue, with rules that it keeps for good. `refused`: it is there with others.
  [[nodiscard]] result<void> declare_queue(std::string_view name, const mailbox_rules& rules = {});
  // With its bindings; one that is not there is no error.
  [[nodiscard]] result<void> delete_exchange(std::string_view name);
  // `to`: a queue, or a durable actor ("kind/id").
  [[nodiscard]] result<void> bind(std::string_view to, std::string_view exchange,
                                  std::string_view routing_key = "");
  // The opposite of `bind`; a binding that is not there is no error.
  [[nodiscard]] result<void> unbind(std::string_view from, std::string_view exchange,
                                    std::string_view routing_key = "");
  // One message of a queue, acknowledged; null: it is empty.
  [[nodiscard]] result<envelope_ptr> take(std::string_view queue);

  // Has the messages of a queue come to `take(Message::Reader, held_message&)`, one after the other; up to `credit` of them may be
  // unanswered at a time. Without an answer, a message is acknowledged when `take` returns, and goes back when it throws. One
  // of another type is rejected. Ends with what is returned; not to be called in an actor's handler.
  template <class Message, class Take>
  [[nodiscard]] result<std::unique_ptr<queue_consumer>> consume(std::string_view queue, std::uint32_t credit,
                                                                Take take) {
    return consume_type(queue, credit, type_of<Message>(), detail::name_of<Message>(),
                        [take = std::move(take)](held_message& held) {
                          answer_of<Message> message{held.message()};
                          take(message.get(), held);
                        });
  }

  // Durable actors whose names begin so ("order/2026"), awake or not, in order and behind `after`; up to `count_max`.
  [[nodiscard]] result<std::vector<std::string>> find_actors(std::string_view prefix,
                                                             std::size_t count_max = 100,
                                                             std::string_view after = "") const;
  // Reads the state of an actor, as of its last turn that is on disk. `unreachable`: it has no state, or its group no leader.
  template <class State>
  [[nodiscard]] result<std::unique_ptr<answer_of<State>>> state_of(std::string_view name) const {
    const auto found = stored_state(name, capnp::Schema::from<State>());
    if (!found) return found.error();
    return std::make_unique<answer_of<State>>(std::span<const std::byte>{*found});
  }

  // Your own CAF actors under a supervisor, at /user/NAME. Returns when all have started; not in an actor's handler.
  [[nodiscard]] result<supervised_group> supervise(const group& which);
  // One of them by its path, "/user/workers/parser": it stays valid over restarts. If this node has none, the other nodes of
  // its cluster are asked and waited for, so not in an actor's handler; "mq2:/user/workers/parser" asks that node only.
  [[nodiscard]] result<actor_reference> find_actor(std::string_view path) const;
  // Supervisors of the cluster may have children on this node from now on, which `start(caf::actor_system&)` spawns: see
  // `on_node`. `refused`: the name is empty or taken, or the node is in no cluster.
  template <class Start>
  [[nodiscard]] result<void> offer(const std::string& name, Start start) {
    return offer_child(name, {name, std::move(start)});
  }
  // Tells what befalls the actors of the tree, on all nodes of a cluster, as long as the subscription is there.
  subscription on_event(std::function<void(const event&)> tell);
  // The same for the events that pass the filter.
  subscription on_event(std::function<void(const event&)> tell, event_filter filter);

  // Called for each turn of a durable actor whose message belongs to a trace (header `traceparent`), when it is over: hand it to
  // your tracer. On the actor's thread, so that it must not wait. To be set before the first kind is added.
  void on_span(std::function<void(const trace_span&)> tell);
  // Lists the problems of the node and its actors, the worst first, as `posthorn status` does.
  [[nodiscard]] std::vector<problem> problems() const;

  // Everything that runs, and what an operator may do with it.
  [[nodiscard]] supervisor& tree() noexcept;
  // For plain CAF actors of your own.
  [[nodiscard]] caf::actor_system& system() noexcept;
  // The broker, which doors to the outside need.
  [[nodiscard]] posthorn::broker& broker() noexcept { return *broker_; }
  // The node's part in its cluster, which doors need, too. Null: it is alone.
  [[nodiscard]] cluster::cluster_node* cluster_part() noexcept { return part_.get(); }
  // The operators of other nodes see this one through this door. Null: it is alone.
  [[nodiscard]] const http_door* inner_door() const noexcept { return inner_door_.get(); }

private:
  static result<std::unique_ptr<node>> start_with(std::shared_ptr<cluster::cluster_node> part,
                                                  broker_settings settings);
  node(std::shared_ptr<cluster::cluster_node> part, std::unique_ptr<posthorn::broker> b);

  // The parts of the templates above that do not depend on their arguments.
  [[nodiscard]] result<void> add_kinds(std::initializer_list<std::shared_ptr<const actor_kind>> kinds);
  [[nodiscard]] result<envelope_ptr> ask_and_wait(std::string_view to, const typed_message& question,
                                                  std::chrono::milliseconds deadline);
  [[nodiscard]] result<std::unique_ptr<queue_consumer>> consume_type(std::string_view queue,
                                                                     std::uint32_t credit, std::string type,
                                                                     std::string type_name,
                                                                     std::function<void(held_message&)> take);
  [[nodiscard]] result<std::vector<std::byte>> stored_state(std::string_view name,
                                                            capnp::StructSchema schema) const;
  [[nodiscard]] result<void> offer_child(const std::string& name, const child& starter);

  std::shared_ptr<cluster::cluster_node> part_;  // null: the node is alone
  std::unique_ptr<posthorn::broker> broker_;
  cluster::remote_actors* others_;  // the same
  std::unique_ptr<client> client_;
  std::unique_ptr<plain_actors> own_;
  std::unique_ptr<http_door> inner_door_;
};

}  // namespace posthorn
