// One call of the management API, as its handler sees it.
//
// Ownership  a handler that answers later copies what it needs: the call ends with the handler's return. The node's parts stay.
// Threads    a plain value.
#pragma once

#include "access/access_registry.hpp"
#include "access/account_name.hpp"
#include "access/user.hpp"
#include "management/api/core/route.hpp"
#include "management/api/core/samples.hpp"
#include "management/views/actor_tree_view.hpp"
#include "management/views/administration.hpp"
#include "management/views/alarm_view.hpp"
#include "management/views/broker_view.hpp"
#include "management/views/client_view.hpp"
#include "management/views/delayed_view.hpp"
#include "management/views/message_view.hpp"
#include "management/views/publish_get_view.hpp"
#include "management/views/topology_view.hpp"
#include "net/http/message.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::live {
struct token_holder;
}

namespace posthorn::http {

class cluster_view;
class dashboard_pages;
class durable_view;
class history_view;
class live_server;
class membership_view;
class oauth_client;
class stream_view;
class trace_view;
class running_imports;
struct call_routing;

// The parts of the node that the management API shows and changes.
struct node_parts {
  const broker_view& broker;
  actor_tree_view& actors;
  alarm_view& alarms;
  delayed_view& delayed;
  http::administration& administration;
  message_view* messages = nullptr;        // null: there are none to be seen
  topology_view* topology = nullptr;       // null: there are no exchanges and bindings to be seen
  client_view* clients = nullptr;          // null: there are none
  publish_get_view* mail = nullptr;        // null: no messages go in or out here
  const dashboard_pages* pages = nullptr;  // null: there is no dashboard
  live_server* live = nullptr;             // null: nobody can keep looking
  trace_view* trace = nullptr;             // null: no message can be followed
  durable_view* durable = nullptr;         // null: there are no durable actors to be seen
  const stream_view* streams = nullptr;    // null: there are no streams to be seen
  cluster_view* cluster = nullptr;         // null: the node is alone
  membership_view* membership = nullptr;   // null: the node cannot join or leave a cluster
  const history_view* history = nullptr;   // null: no history is recorded
  std::uint32_t frame_max = 131072;     // The largest frame that AMQP clients can negotiate; 0 if unlimited.
  oauth_client* oauth = nullptr;        // null: the dashboard has no single sign-on
  const call_routing* calls = nullptr;  // null if calls of actors have no threads of their own
  bool is_mask_off = false;             // See `fault_plan::no_mask`.

  // AMQP sends the properties of a message in one frame, with 20 bytes around them.
  [[nodiscard]] std::size_t properties_size_max() const noexcept {
    return (frame_max == 0 ? UINT32_MAX : frame_max) - 20U;
  }
};

// Runs something on the HTTP server's threads.
using run_later = std::function<void(std::function<void()>)>;

struct call {
  const node_parts& node;
  const http::request& request;
  path_values values{};  // of the path, decoded
  // Null, where no login is needed.
  std::shared_ptr<const user> who{};
  std::shared_ptr<const access_registry> access{};
  // For answers that others give, whose threads have other things to do. It stays.
  const run_later* later = nullptr;
  sample_book* samples = nullptr;  // null: none are kept
  running_imports* imports = nullptr;
  // Null for a local user. Otherwise `who->name` may also be the name of an unrelated local user, so handlers use
  // `permissions` and `account`, and never look that name up.
  identity_ptr external{};
  // Null unless the request has a call token. `who` is then the token's issuer.
  std::shared_ptr<const live::token_holder> holder{};

  // The segment of the path that the pattern gives this name. Null: there is no such name in the pattern.
  [[nodiscard]] const std::string* find(std::string_view name) const;
  // The same, where the pattern has the name.
  [[nodiscard]] const std::string& operator[](std::string_view name) const;
  // Whether the user may know of this virtual host.
  [[nodiscard]] bool may_see(std::string_view vhost) const;
  // The caller's permissions; never null.
  [[nodiscard]] vhost_permissions_ptr permissions(std::string_view vhost) const;
  [[nodiscard]] std::string account() const { return account_name(who->name, external.get()); }
};

// Returns the account name of the connection's user.
[[nodiscard]] std::string account_of(const client_report& client);

// Why this user may not do that; nothing: it may.
[[nodiscard]] std::optional<response> refusal_of(who_may who, const call& asked);
// Says why this user may not see what a queue or a durable actor holds; nothing: it may.
[[nodiscard]] std::optional<response> refusal_to_see(const call& asked, const std::string& vhost,
                                                     const std::string& name);

// Passes the answer on, after it has written the order and its status to the audit log. Requests that only read are not written.
[[nodiscard]] responder audited(administration& to, std::string_view user, const request& asked,
                                responder answer);

// Answers when the command is durable and holds.
void change(const call& asked, access_command command, const responder& answer);

}  // namespace posthorn::http
