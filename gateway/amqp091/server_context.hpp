// Connections share these with all others of a server, and with those of the same I/O thread.
#pragma once

#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "gateway/amqp091/headers_told.hpp"
#include "gateway/amqp091/server.hpp"
#include "gateway/core/connection_counts.hpp"
#include "gateway/core/reply_to.hpp"
#include "gateway/core/time_slice.hpp"
#include "net/network.hpp"
#include "net/tls.hpp"

#include <boost/asio/io_context.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::amqp091 {

class connection;

// The address of a client. If it came through a proxy, the PROXY protocol gave it.
struct client_address {
  std::string name;                     // address and port
  bool is_local = false;                // on this machine, as far as can be known
  std::optional<ip_address> address{};  // as the proxy said
  std::string via{};                    // address and port of the proxy that said so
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
  headers_told oversized{};
};

// An I/O thread, and the things that its connections share. Only that thread touches them, but for `io`.
struct io_worker {
  boost::asio::io_context io{1};
  std::vector<std::byte> chunk = std::vector<std::byte>(std::size_t{256} << 10);
  time_slice turn;  // of the connection that the thread is working for

  // Connections whose socket broke, and why. They end some at a time: a thousand that break in one moment take the thread
  // 20 ms, which the others would wait.
  std::deque<std::pair<std::shared_ptr<connection>, std::string>> broken;
  std::size_t lingering = 0;  // sockets whose connections are gone, and whose clients may still write
  static constexpr std::size_t broken_at_once = 16;
};

}  // namespace posthorn::amqp091
