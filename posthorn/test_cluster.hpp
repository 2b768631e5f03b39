// A cluster for testing your services. Whole nodes run on the test's own thread with virtual time, simulated
// links and simulated disks. A seed determines every step and fault, so a failure can be replayed. See
// docs/services/testing.md.
//
//   posthorn::test_cluster c{{.nodes = 3, .seed = seed}};
//   c.add(accounts());
//   c.storm(10min, [&] { c.send<bank::Deposit>("account/anna", fill); });
//   c.check(c.state<bank::Account>("account/anna")->getBalance() >= 0, "the balance is not negative");
//
// Ownership   the nodes use temporary directories, which are deleted at the end.
// Threads     one: handlers and activities run inside of the cluster's calls, and must not block.
// Errors      `test_failure`, a std::exception whose message ends with the seed and how to replay it.
#pragma once

#include "posthorn/standard.hpp"

#include "broker/interfaces/requests.hpp"
#include "cluster/simulator/raw_test_cluster.hpp"
#include "posthorn/additions.hpp"
#include "posthorn/testing.hpp"

#include <chrono>
#include <concepts>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

namespace posthorn {

// The outcome of a request, with its reply.
template <class Answer>
class test_reply : public test_outcome {
public:
  // Called by the cluster.
  test_reply(test_outcome outcome, std::shared_ptr<lent_messages> keeper)
      : test_outcome{std::move(outcome)}, keeper_{std::move(keeper)} {}
  // Returns the reply. Throws `test_failure` unless the outcome is confirmed.
  [[nodiscard]] read_struct<Answer> get() const { return read_struct<Answer>{reply().body(), keeper_.get()}; }

private:
  std::shared_ptr<lent_messages> keeper_;
};

// A node of a test cluster that is starting. A program adds its kinds to it.
class starting_node {
public:
  // Adds kinds, activities, services, workflows and routers, as `node::add` does.
  template <detail::addable... Parts>
  starting_node& add(const Parts&... parts) {
    const auto more = detail::collect(parts...);
    if (more.failure) throw test_failure{more.failure->text};
    parts_.kinds.insert(parts_.kinds.end(), more.kinds.begin(), more.kinds.end());
    parts_.routers.insert(parts_.routers.end(), more.routers.begin(), more.routers.end());
    return *this;
  }
  // The node's number, from 1.
  [[nodiscard]] int number() const noexcept { return number_; }

private:
  friend class test_cluster;
  explicit starting_node(int node) : number_{node} {}

  int number_;
  program_parts parts_;
};

// The test cluster, with typed messages and states. It inherits the control of time and faults.
class test_cluster : public raw_test_cluster, public run_calls<test_cluster> {
public:
  // The code of a node. It is called at each start of the node, so memory that it allocates for its handlers
  // belongs to that node and is lost in a crash.
  using program = std::function<void(starting_node&)>;

  // Sends through one node, like a program that runs there. It is valid as long as its cluster.
  class node_client {
  public:
    // Sends to an actor ("kind/id"), a router or a queue, and returns at once. Throws if the node knows no
    // such receiver, or if the receiver's kind does not handle the type.
    template <class Message, class Fill = detail::no_fields>
    test_outcome send(std::string_view to, Fill&& fill = {}) const {
      return publish<Message>("", to, fill);
    }
    // Like `send`, but to an exchange.
    template <class Message, class Fill = detail::no_fields>
    test_outcome publish(std::string_view exchange, std::string_view key, Fill&& fill = {}) const {
      return detail::with_message<Message>(
          fill, [&](const typed_message& m) { return cluster_->send_raw(node_, exchange, key, m); });
    }
    // Like `send`, for a request. Its outcome is unknown if no reply arrives `within` that time.
    template <class Question, class Answer, class Fill = detail::no_fields>
    test_reply<Answer> ask_later(std::string_view to, Fill&& fill = {},
                                 std::chrono::milliseconds within = std::chrono::seconds{5}) const {
      auto outcome = detail::with_message<Question>(fill, [&](const typed_message& m) {
        return cluster_->ask_raw(node_, to, m, within, type_of<Answer>(), detail::name_of<Answer>());
      });
      return {std::move(outcome), cluster_->lent_};
    }
    // Sends a request, and runs the cluster until the reply arrives. Throws for every other outcome.
    template <class Question, class Answer, class Fill = detail::no_fields>
    read_struct<Answer> ask(std::string_view to, Fill&& fill = {},
                            std::chrono::milliseconds within = std::chrono::seconds{5}) const {
      return cluster_->wait(ask_later<Question, Answer>(to, fill, within)).get();
    }

  private:
    friend class test_cluster;
    node_client(test_cluster& of, int node) : cluster_{&of}, node_{node} {}

    test_cluster* cluster_;
    int node_;  // 0: the seed chooses
  };

  // Starts the nodes, and runs them until they have formed a cluster.
  explicit test_cluster(const test_cluster_settings& settings = {}) : raw_test_cluster{settings} {}

  // Adds kinds, activities, services, workflows and routers to all nodes, now and after each restart. All
  // nodes share what the handlers have captured. Throws during a fault.
  template <detail::addable... Parts>
  test_cluster& add(const Parts&... parts) {
    const auto all = detail::collect(parts...);
    if (all.failure) check(false, all.failure->text);
    add_raw([same = program_parts{all.kinds, all.routers}](int) { return same; });
    return *this;
  }
  // Like `add`, but calls `code` for each node, now and at each restart.
  test_cluster& add_program(program code) {
    add_raw(raw(std::move(code)));
    return *this;
  }
  // Restarts one node as `restart` does. From now on, it runs `code` instead of all that it had.
  void upgrade(int node, program code) { upgrade_raw(node, raw(std::move(code))); }

  // Returns a client that sends through this node. Its messages are refused while the node is down.
  [[nodiscard]] node_client via(int node) {
    check_node(node);
    return {*this, node};
  }
  // Like `node_client::send`. For this call and the next three, the seed chooses a node that is up, which may
  // be cut off from the others.
  template <class Message, class Fill = detail::no_fields>
  test_outcome send(std::string_view to, Fill&& fill = {}) {
    return any_node().send<Message>(to, fill);
  }
  // The same with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  test_outcome send(const actor_address<Handle>& to, Fill&& fill = {}) {
    return send<Message>(to.template name_for<Message>(), fill);
  }
  // Like `node_client::publish`.
  template <class Message, class Fill = detail::no_fields>
  test_outcome publish(std::string_view exchange, std::string_view key, Fill&& fill = {}) {
    return any_node().publish<Message>(exchange, key, fill);
  }
  // Like `node_client::ask_later`.
  template <class Question, class Answer, class Fill = detail::no_fields>
  test_reply<Answer> ask_later(std::string_view to, Fill&& fill = {},
                               std::chrono::milliseconds within = std::chrono::seconds{5}) {
    return any_node().ask_later<Question, Answer>(to, fill, within);
  }
  // Like `node_client::ask`.
  template <class Question, class Answer, class Fill = detail::no_fields>
  read_struct<Answer> ask(std::string_view to, Fill&& fill = {},
                          std::chrono::milliseconds within = std::chrono::seconds{5}) {
    return any_node().ask<Question, Answer>(to, fill, within);
  }
  // The same with the reply type of the handle.
  template <class Question, class Handle, class Fill = detail::no_fields>
  auto ask(const actor_address<Handle>& to, Fill&& fill = {},
           std::chrono::milliseconds within = std::chrono::seconds{5}) {
    return ask<Question, detail::needed_reply<Handle, Question>>(to.template name_for<Question>(), fill,
                                                                 within);
  }
  // Cancels the run of a workflow, as `posthorn workflows` does.
  test_outcome cancel_run(std::string_view name) {
    return send_raw(0, "", name, detail::run_order(requests::cancel_type));
  }
  // Retries a run in the same way.
  test_outcome retry_run(std::string_view name) {
    return send_raw(0, "", name, detail::run_order(requests::retry_type));
  }
  // Like `node::terminate_run`.
  test_outcome terminate_run(std::string_view name) {
    return send_raw(0, "", name, detail::run_order(requests::terminate_type));
  }
  // Like `node::skip_compensation`.
  test_outcome skip_compensation(std::string_view name) {
    return send_raw(0, "", name, detail::run_order(requests::skip_type));
  }
  // Returns a run with its first 100 steps, in the JSON of the HTTP API. Throws if there is no such run, or no reply.
  [[nodiscard]] std::string describe_run(std::string_view name) {
    struct report : test_outcome {
      explicit report(test_outcome outcome) : test_outcome{std::move(outcome)} {}
      using test_outcome::reply;
    };
    const std::string type{requests::steps_type};
    const report asked{wait(ask_raw(0, name, detail::run_order(type), std::chrono::seconds{15}, type, type))};
    return {reinterpret_cast<const char*>(asked.reply().body().data()), asked.reply().body().size()};
  }
  // Runs until the outcome is decided, and returns it. If its node stays paused, the outcome is still open
  // when this gives up after a minute.
  template <std::derived_from<test_outcome> Outcome>
  Outcome wait(Outcome outcome) {
    wait_raw(outcome);
    return outcome;
  }

  // Returns the committed state of an actor ("kind/id"), or the schema's defaults if it has none. If its Raft
  // group has no leader, runs until it has one, and throws after a minute.
  template <class State>
  [[nodiscard]] read_struct<State> state(std::string_view name) {
    const auto bytes = stored(name);
    return read_struct<State>{bytes, lent_.get()};
  }

private:
  friend class run_calls<test_cluster>;
  [[nodiscard]] node_client any_node() { return {*this, 0}; }
  [[nodiscard]] static raw_program raw(program code) {
    return [code = std::move(code)](int node) {
      starting_node starting{node};
      code(starting);
      return std::move(starting.parts_);
    };
  }

  std::shared_ptr<lent_messages> lent_ = std::make_shared<lent_messages>();
};

}  // namespace posthorn
