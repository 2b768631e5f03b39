// Keeps a C++ worker or client logged in at one of its nodes. A subclass uses each connection.
//
// Threads   belongs to one thread, which must block SIGPIPE.
// Errors    `refused` if a node refuses the `hello`. A token that rotates may be refused after the first login.
#pragma once

#include "client/node_connection.hpp"
#include "client/worker_token.hpp"

#include <map>

namespace posthorn::workers {

class node_loop {
public:
  node_loop(const node_loop&) = delete;
  node_loop& operator=(const node_loop&) = delete;

  // Returns when the process has to stop. `action` is a part of the error, as in "cannot serve at".
  [[nodiscard]] result<void> stay_connected(const std::vector<node_url>& urls, std::string_view action);

protected:
  using clock = node_connection::clock;

  // The first two arguments outlive the loop. `ended_by` may be null. A loop that `is_optional` logs nothing, retries
  // less often, and assumes that another loop has already logged in with these settings.
  node_loop(const worker_settings& settings, const interruption* ended_by, bool is_optional = false)
      : settings_{settings}, ended_by_{ended_by}, is_optional_{is_optional}, was_welcomed_{is_optional} {}
  virtual ~node_loop() = default;

  [[nodiscard]] virtual bool must_stop() const = 0;
  // Completes the `hello`, and returns when the connection has ended. It succeeds only at a stop.
  [[nodiscard]] virtual result<void> use(node_connection& node, boost::json::object hello) = 0;
  // Follows each attempt, also one that has not connected.
  virtual void on_ended(const node_url& url, const result<void>& how) = 0;
  // Runs at least once between two attempts.
  virtual void on_pause() {}

  // Returns true if an attempt has failed since the previous `welcome`.
  bool accept_welcome(node_connection& node, const fields& welcome);
  void renew_token(node_connection& node);
  void accept_token(const node_connection& node, const fields& answer) {
    token_.on_answer(answer, node.polled_at());
  }
  void log(const std::string& text) const;
  void warn(const std::string& text) const;
  static void wait_up_to(std::chrono::milliseconds time, const std::function<bool()>& is_over);

  const worker_settings& settings_;

private:
  [[nodiscard]] result<void> connect(const node_url& url, std::size_t first_address);

  const interruption* const ended_by_;
  const bool is_optional_;
  worker_token token_{[this](const std::string& text) { warn(text); }};
  std::map<std::string, std::string> failures_;  // since the last welcome, so that each is logged once
  bool was_welcomed_;
};

}  // namespace posthorn::workers
