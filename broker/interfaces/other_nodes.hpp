// The interface through which actors reach the other nodes of a cluster. cluster/ implements it; a standalone
// node has none.
//
// A mailbox on another node has a *proxy port* here, which forwards the messages of clients to the mailbox's
// owner node. Messages that become durable together with a batch of this node wait in the port's *outbox*,
// which is stored under the mailbox's own id.
//
// Threads   any, unless a function says otherwise.
#pragma once

#include "broker/messages.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class gateway_links;
class mailbox_logic;
struct actor_selection;
struct member_keys;
struct node_context;
struct problem;
struct recovered_store;

// This file exists in the data directory of a node that belongs to a cluster.
inline constexpr std::string_view member_file = "cluster/member";

struct proxied_message {
  std::shared_ptr<queue_port> to;
  queue_message what;
};

class other_nodes {
public:
  other_nodes() = default;
  virtual ~other_nodes() = default;
  other_nodes(const other_nodes&) = delete;
  other_nodes& operator=(const other_nodes&) = delete;

  // The broker calls this before it converts a store of an older format, after which the older release cannot open it.
  // Returns `refused` if this node could then not run with the other members.
  [[nodiscard]] virtual result<void> may_migrate() const { return {}; }
  // The broker calls these two on the thread that starts and stops it. The first waits until the node is a member, and fills in
  // the node's number, incarnation and schema. After the second, nothing reaches another node or comes from one.
  virtual result<void> join(node_context& node, const recovered_store& recovered) = 0;
  virtual void stop() = 0;
  // Releases the last ports. Called when no actor runs any more, just before the actor system is destroyed.
  virtual void let_go() = 0;

  // Returns an empty string if the node is not a member.
  [[nodiscard]] virtual std::string name_of(node_number node) const = 0;
  [[nodiscard]] virtual bool is_up(node_number node) const = 0;

  // Forwards messages of one client, in order. An envelope that several of them share crosses a link only
  // once.
  virtual void forward(std::vector<proxied_message> messages) = 0;
  // Sends a direct reply to the node of the client that waits at this address.
  virtual void answer(node_number at, std::string address, envelope_ptr message) = 0;
  [[nodiscard]] virtual std::unique_ptr<mailbox_logic> make_outbox(queue_port& port,
                                                                   const recovered_mailbox& recovered) = 0;
  // Appends a problem for each outbox of this node whose receiver does not keep up.
  virtual void find_stalled_outboxes(const node_context&, std::vector<problem>&) const {}
  // Null if gateways cannot reach each other.
  [[nodiscard]] virtual gateway_links* gateways() noexcept { return nullptr; }
  [[nodiscard]] virtual gateway_links* kafka_gateways() noexcept { return nullptr; }
  // Appends what each other member has reported about its keys.
  virtual void list_keys(std::vector<member_keys>&) const {}
  // Lists durable actors at the leaders of their shards. It blocks, so it needs a thread of the caller's own.
  [[nodiscard]] virtual result<std::vector<std::string>> select_actors(const actor_selection&) {
    return error{errc::unreachable, "this node cannot reach the actors of other nodes yet"};
  }
  // Has another node search the runs that it leads (durable/controls/search/run_search.hpp). It does not block, and calls
  // `done` on any thread.
  virtual void search_runs(node_number, const std::string& /*query*/,
                           const std::function<void(result<std::string>)>& done) {
    done(error{errc::unreachable, "this node cannot reach the runs of other nodes yet"});
  }
};

}  // namespace posthorn
