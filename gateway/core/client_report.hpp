// A gateway's report about its clients: connections, channels and consumers.
//
// Threads   plain values.
#pragma once

#include "broker/telemetry/node_totals.hpp"

#include <array>
#include <cstdint>
#include <string>
#include <vector>

namespace posthorn {

struct consumer_report {
  std::string tag, queue;
  std::string arguments;  // a field table, encoded without its length
  bool acknowledges = true, exclusive = false;
  bool is_active = true;  // receives messages; false while it waits behind a single active consumer
  std::uint16_t prefetch = 0;
  std::int64_t timeout = 0;  // the consumer timeout in milliseconds; 0 if none
  std::uint64_t id = 0;
  std::uint64_t held = 0;  // unacked messages
  bool has_more = false;   // further messages wait in its queue
};

struct channel_report {
  std::uint16_t number = 0;
  std::uint16_t prefetch = 0, prefetch_of_all = 0;  // per consumer; for the whole channel
  bool confirms = false, is_transactional = false, is_closing = false;
  std::uint64_t unacknowledged = 0, unconfirmed = 0;
  std::uint64_t uncommitted = 0, uncommitted_answers = 0;  // in its transaction
  // Message counts since the channel was opened, and rates per second since the last sample, indexed by
  // `node_total`.
  std::array<std::uint64_t, channel_number_count> passed{};
  std::array<double, channel_number_count> rates{};
  std::vector<consumer_report> consumers;
};

// A filter of an AMQP 1.0 source, as readable text.
struct filter_report {
  std::string name, descriptor, value;
};

// A link of an AMQP 1.0 session.
struct session_link_report {
  std::uint32_t handle = 0;
  std::string name;
  bool is_incoming = false;  // The client sends, and the node receives.
  std::string address;       // The target of an incoming link, the source of an outgoing one; empty if null.
  std::string queue;         // An outgoing link consumes from this queue.
  std::uint8_t snd_settle_mode = 0;    // As on the wire: 0 unsettled, 1 settled, 2 mixed.
  std::uint64_t max_message_size = 0;  // 0: no limit
  std::uint32_t delivery_count = 0, credit = 0;
  std::uint64_t unsettled = 0;  // unconfirmed publishes, or unacknowledged deliveries
  std::vector<filter_report> filters;
};

// An AMQP 1.0 session.
struct session_report {
  std::uint16_t channel = 0;
  std::uint32_t handle_max = 0;
  std::uint32_t next_incoming_id = 0, incoming_window = 0, next_outgoing_id = 0;
  std::uint32_t remote_incoming_window = 0, remote_outgoing_window = 0;
  std::uint64_t outgoing_unsettled = 0;
  std::vector<session_link_report> links;
};

// The socket of a ZeroMQ peer, and what it is connected to.
struct socket_report {
  std::string type;                 // The peer's, such as "PUSH". Empty for other protocols.
  std::string exchange, queue;      // Empty if this socket uses none.
  std::uint64_t subscriptions = 0;  // of SUB and XSUB
};

struct client_report {
  std::uint64_t id = 0;  // identifies the connection until the node stops
  std::string peer_host, host;
  std::uint16_t peer_port = 0, port = 0;
  std::string user, vhost, mechanism;
  std::string state;              // "running", "blocking", "blocked", "flow", "closing"
  std::string tls;                // "TLSv1.3, TLS_AES_256_GCM_SHA384"; empty: none
  std::string properties;         // a field table that the client has sent, encoded without its length
  std::int64_t connected_at = 0;  // milliseconds since 1970
  std::uint32_t frame_max = 0;    // bytes
  std::uint16_t channel_max = 0, heartbeat = 0;
  std::uint64_t bytes_received = 0, bytes_sent = 0, reads = 0, writes = 0;
  double receive_rate = 0, send_rate = 0;  // bytes per second
  std::vector<channel_report> channels;
  std::string alarm;                    // why publishers are blocked; empty if they are not
  bool reads_slowly = false;            // output is waiting because the socket's buffer is full
  std::string node{};                   // set if the connection is on another node
  std::string protocol = "AMQP 0-9-1";  // or "MQTT 5.0", "Web STOMP 1.2", …
  std::string client_id{};              // empty if the protocol has none
  std::vector<session_report> sessions{};
  socket_report socket{};
  std::string auth_backend = "internal";  // the back end that authenticated the user
  bool uses_registry = true;              // The user has the rights of the local user of its name.
};

}  // namespace posthorn
