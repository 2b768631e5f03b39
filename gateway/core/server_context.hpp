// Connections share these with all others of a server, and with those of the same I/O thread.
#pragma once

#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "gateway/core/builtin_kind.hpp"
#include "gateway/core/connection_counts.hpp"
#include "gateway/core/protocol.hpp"
#include "gateway/core/reply_to.hpp"
#include "gateway/core/server_settings.hpp"
#include "gateway/core/time_slice.hpp"
#include "net/network.hpp"
#include "net/tls.hpp"

#include <boost/asio/io_context.hpp>
#include <caf/telemetry/gauge.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::gateway {

class connection;

// The address of a client. If it came through a proxy, the PROXY protocol gave it.
struct client_address {
  std::string name;                              // address and port
  bool is_local = false;                         // on this machine, as far as can be known
  std::optional<amqp091::ip_address> address{};  // as the proxy said
  std::string via{};                             // address and port of the proxy that said so
  bool needs_tls = false;                        // It lacks TLS, and may not log in without.
};

// The local end of a shovel or federation link.
struct link_login {
  std::string owner;  // It logs in as this user, without a password.
  std::string queue;  // Unless it is empty, all messages go there, whatever their exchange and routing key.
};

// A protocol of a server, with its metrics. Any thread may use it.
struct served_protocol {
  served_protocol(node_context& node, protocol_entry given);

  const protocol_entry entry;
  const protocol_traits traits;
  caf::telemetry::int_gauge* const connections;
  caf::telemetry::int_counter* const publishes;
  caf::telemetry::int_counter* const deliveries;
  caf::telemetry::int_counter* const errors;
  caf::telemetry::int_counter* const tokens_renewed;
  caf::telemetry::int_counter* const tokens_expired;
  std::atomic<std::uint64_t> session_count{0};  // Counts against `entry.connection_max`.
  login_figures own_logins;
  login_figures* logins = &own_logins;
  // The protocol's own listener is open to other machines, so the shared port is, too. Fixed after start.
  bool is_public = false, is_web_public = false;
  std::uint16_t port = 0, tls_port = 0;  // Of its TCP listeners, or 0. Fixed before its gateway starts.
};

// All connections of a server share this. Any thread may use it.
struct server_context {
  broker& node;
  server_settings settings;
  std::string default_cluster_name;  // counts until an operator names the cluster
  std::atomic<std::uint64_t> connections{0}, channels{0};
  std::atomic<std::uint64_t> turns_cut{0};
  connection_counts counts{};
  std::shared_ptr<reply_addresses> replies =
      std::make_shared<reply_addresses>(node.context().others, node.context().number);
  std::shared_ptr<supervisor> connections_supervisor{};  // fixed before the first connection
  net::current_tls tls{};
  std::deque<served_protocol> protocols{};  // in the order of the settings
  bool is_first_server = true;              // The node had no other server when this one started.
  builtin_kind link_kind{node, link_kind_name};
  // Serves one end of a socket pair, which it then owns, as a client of the protocol with this name, or of the first one
  // if the name is empty. Returns false, and closes the socket, if the server does not have that protocol.
  // It may be called until `protocol_gateway::begin_stop` has returned.
  std::function<bool(int socket, std::optional<link_login> link, std::string_view protocol)>
      serve_in_process{};
};

// Lets other threads post to an I/O thread that may have ended.
class io_mailbox {
public:
  explicit io_mailbox(boost::asio::io_context& io) : io_{&io} {}

  // Drops `work` if the server has stopped.
  void post(std::function<void()> work);
  void close();

private:
  std::mutex mutex_;
  boost::asio::io_context* io_;
};

// An I/O thread, and the things that its connections share. Only that thread touches them, but for `io` and `mailbox`.
struct io_worker {
  boost::asio::io_context io{1};
  const std::shared_ptr<io_mailbox> mailbox = std::make_shared<io_mailbox>(io);
  std::size_t index = 0;     // among the server's workers
  unsigned event_depth = 0;  // Above 1, one connection's event runs inside another's.
  std::string spare_output;  // Lent to a connection for one event.
  std::vector<std::byte> chunk = std::vector<std::byte>(std::size_t{256} << 10);
  time_slice turn;  // of the connection that the thread is working for

  // Connections whose socket broke, and why. They end some at a time: a thousand that break in one moment take the thread
  // 20 ms, which the others would wait.
  std::deque<std::pair<std::shared_ptr<connection>, std::string>> broken;
  std::size_t lingering = 0;  // sockets whose connections are gone, and whose clients may still write
  static constexpr std::size_t broken_at_once = 16;
};

}  // namespace posthorn::gateway
