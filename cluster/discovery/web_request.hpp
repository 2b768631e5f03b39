// One request of HTTP to etcd or Kubernetes, on a connection of its own. It has a deadline, and its answer a largest size.
//
// Threads   that of discovery: the call waits.
#pragma once

#include "cluster/discovery/source.hpp"

#include <functional>

namespace posthorn::cluster::discovering {

struct web_request {
  std::string path;
  std::string body{};   // is JSON for a POST, and empty for a GET
  std::string token{};  // is sent as a bearer's
  std::chrono::milliseconds wait_max{3000};
  // An answer that never ends is read until this says that its body so far is enough.
  std::function<bool(std::string_view)> is_enough{};
};

struct web_answer {
  unsigned status = 0;
  std::string body;

  // It says what the server has refused, in the server's own words if there are any.
  [[nodiscard]] error refusal() const;
};

// The files of TLS are read for each request, so that they may be renewed.
[[nodiscard]] result<web_answer> ask_server(const web_address& server, const web_request& request,
                                            const discovery_settings& files, const stop_signal& stop);
[[nodiscard]] result<void> check_tls_files(const discovery_settings& files);

}  // namespace posthorn::cluster::discovering
