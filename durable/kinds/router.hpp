// Routers: names that lead to one of several mailboxes, or to all of them.
//
// A router has the name "routers/NAME" and stands wherever an actor's name may stand: in turns, for clients of this
// process, and as the routing key of AMQP's default exchange. Its members are durable actors ("kind/id") and queues of the
// vhost "/". How they are chosen is mailbox/queue/balance.hpp's.
//
// A router is configuration of the program: nothing of it is stored. It holds no messages either; once a member is chosen,
// the message is that member's, with all that its mailbox promises.
//
// A consistent hash needs a key. It is the first of these that a message has:
//   1. what stands behind the router's name: "routers/NAME/KEY";
//   2. the header `key_header`, text or a whole number;
//   3. its correlation id;
//   4. its message id;
//   5. its body.
//
// A member whose queue is deleted is passed over until the queue is declared again; with a consistent hash, only its own
// keys move. Actors are always there: they wake when something is sent to them.
//
// Owns      the routers; each its members and what is known of them, under a mutex of its own.
// Threads   any. Choosing may wake an actor, which reads its state from the store on the thread that asks.
// Errors    `refused`, with a text that says what to do.
#pragma once

#include "broker/interfaces/actor_names.hpp"
#include "broker/queues/queue.hpp"
#include "durable/kinds/router_definition.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

class router_place;

class router_table {
public:
  explicit router_table(node_context& node);
  ~router_table();
  router_table(const router_table&) = delete;
  router_table& operator=(const router_table&) = delete;

  // A name that only a router can have.
  [[nodiscard]] static bool is_name(std::string_view name) noexcept { return name.starts_with(prefix); }

  // Error: its name cannot be one or is taken, or a member is not there.
  result<void> add(router_definition definition);
  // From now on these are its members. Those that stay keep their order and their figures. Error: there is no such router,
  // or a member is not there; then nothing has changed.
  result<void> resize(std::string_view name, std::vector<router_member> members);
  [[nodiscard]] result<router_report> show(std::string_view name) const;

  // For a message to "routers/…", its routing key. Empty: nobody can take it, and `why_nowhere` says why.
  [[nodiscard]] std::vector<std::shared_ptr<queue_port>> choose(const envelope& message);
  // A mailbox that passes on what is published to it, and gives no sequence numbers. It stays the same as long as the router
  // is there. Null: there is no such router, or none of its members is there.
  [[nodiscard]] std::shared_ptr<queue_port> forwarding_port(std::string_view name);
  [[nodiscard]] error why_nowhere(std::string_view name) const;

private:
  static constexpr std::string_view prefix = router_prefix;

  [[nodiscard]] std::shared_ptr<router_place> find(std::string_view name) const;
  [[nodiscard]] result<void> check(const std::string& router,
                                   const std::vector<router_member>& members) const;

  node_context& node_;
  mutable std::mutex mutex_;  // guards what follows
  std::map<std::string, std::shared_ptr<router_place>, std::less<>> routers_;
};

}  // namespace posthorn
