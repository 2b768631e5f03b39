// One HTTP request to etcd or Kubernetes, on its own connection, with a deadline and a limit on the size of
// the response.
//
// Threads   the discovery thread; the call blocks.
#pragma once

#include "cluster/discovery/source.hpp"

#include <functional>

namespace posthorn::cluster::discovering {

struct web_request {
  std::string path;
  std::string body{};           // is JSON for a POST, and empty for a GET
  std::string authorization{};  // the value of that header; empty: none is sent
  std::chrono::milliseconds wait_max{3000};
  // For a streaming response: reading stops when this returns true for the body received so far.
  std::function<bool(std::string_view)> is_enough{};
  // If the server's name has several addresses and one does not answer, the next one is asked.
  bool tries_every_address = true;
};

struct web_answer {
  unsigned status = 0;
  std::string body;

  // Returns the error for a rejected request, with the server's own message if there is one.
  [[nodiscard]] error refusal() const;
};

// The TLS files are read for each request, so they can be rotated. `address_index` selects which address of
// the server's name is tried first, and is set to the one that responded.
[[nodiscard]] result<web_answer> ask_server(const web_address& server, const web_request& request,
                                            const discovery_settings& files, const stop_signal& stop,
                                            std::size_t& address_index);
[[nodiscard]] result<void> check_tls_files(const discovery_settings& files);

}  // namespace posthorn::cluster::discovering
