// One request of HTTP to etcd or Kubernetes, on a connection of its own. It has a deadline, and its answer a largest size.
//
// Threads   that of discovery: the call waits.
#pragma once

#include "cluster/discovery/source.hpp"

#include <functional>

namespace posthorn::cluster::discovering {

struct web_request {
  std::string path;
  std::string body{};           // is JSON for a POST, and empty for a GET
  std::string authorization{};  // the value of that header; empty: none is sent
  std::chrono::milliseconds wait_max{3000};
  // An answer that never ends is read until this says that its body so far is enough.
  std::function<bool(std::string_view)> is_enough{};
  // If the server's name has several addresses and one does not answer, the next one is asked.
  bool tries_every_address = true;
};

struct web_answer {
  unsigned status = 0;
  std::string body;

  // It says what the server has refused, in the server's own words if there are any.
  [[nodiscard]] error refusal() const;
};

// The files of TLS are read for each request, so that they may be renewed. `address_index` says which address of the
// server's name is asked first, and is set to the one that has answered.
[[nodiscard]] result<web_answer> ask_server(const web_address& server, const web_request& request,
                                            const discovery_settings& files, const stop_signal& stop,
                                            std::size_t& address_index);
[[nodiscard]] result<void> check_tls_files(const discovery_settings& files);

}  // namespace posthorn::cluster::discovering
