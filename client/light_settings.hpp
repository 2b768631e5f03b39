// Where a light client finds its cluster, and how long it waits: docs/actors-reference.md.
#pragma once

#include <chrono>
#include <cstddef>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

// The files with which a light client speaks TLS, all in PEM. A node's certificate has to name the host of its address.
struct light_tls {
  std::filesystem::path ca{};  // has signed the nodes' certificates; empty: an authority of the system has
  std::filesystem::path certificate{};  // the client's own, if the nodes ask for one
  std::filesystem::path key{};          // belongs to it, and has no passphrase
};

// Only the addresses have to be given.
struct light_settings {
  std::vector<std::string> addresses{};  // "host:port" of the nodes' AMQP doors, tried in this order
  std::string user = "guest";            // the login, which is the same on all nodes
  std::string password = "guest";        // belongs to the user
  std::string vhost = "/";               // durable actors are in "/"
  std::optional<light_tls> tls{};        // nothing: all travels in the clear
  // A node that says nothing for so long, or takes so long for a step of the login, is left. It is 2 s at least.
  std::chrono::milliseconds silence_max{5000};
  // A message, a declaration or the start of a consumer is tried for so long, at whichever nodes.
  std::chrono::milliseconds deadline{60'000};
  // So many messages may be unconfirmed or unanswered; one more is `overloaded` at once.
  std::size_t waiting_max = 10'000;
  std::size_t waiting_size_max = std::size_t{64} << 20;  // the same for their bytes; one alone may have more
  // Hears a sentence when a node is reached or lost, and when a consumer is interrupted. It runs on the client's thread, and must
  // neither wait nor throw.
  std::function<void(const std::string&)> log{};
};

}  // namespace posthorn
