// The handshake is all that a client and the node say to each other before the client has opened a virtual host.
//
//   header --on_header--> start --log_in--> login --on_login--> tune --on_tune_ok--> open --on_open--> a session
//
//   From everywhere: a refusal, or the client's close. In `login`, passwords are checked on another thread, and all input
//   waits for the answer.
//
// Owns      what was agreed with the client so far. It lives in its connection, which carries out what it decides.
// Threads   its connection's.
#pragma once

#include "gateway/amqp091/frame.hpp"
#include "gateway/amqp091/methods.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn::amqp091 {

class connection;

// These terms hold from the opening of the virtual host to the end of the connection.
struct client_terms {
  std::uint16_t channel_max = 0;  // 0: no limit
  std::uint32_t frame_max = 0;    // bytes, with the frame's header and end
  std::chrono::milliseconds heartbeat{0};
  bool wants_cancel_notify = false, wants_blocked = false;  // it understands these methods
};

class handshake {
public:
  explicit handshake(connection& of) : connection_{of} {}

  // The protocol header, which is no frame, has not come yet.
  [[nodiscard]] bool awaits_header() const noexcept { return step_ == step::header; }
  // It has come, and was understood.
  void on_header();
  void on_frame(const frame& f);
  void on_login(bool is_accepted);

private:
  enum class step : std::uint8_t { header, start, login, tune, open };

  void on(const method::connection_start_ok& m);
  void on(const method::connection_tune_ok& m);
  void on(const method::connection_open& m);
  void log_in(std::string_view mechanism, std::string_view response);

  connection& connection_;  // whose phase this is
  step step_ = step::header;
  client_terms terms_;
  std::string mechanism_;
  bool wants_failure_close_ = false;  // it understands our close after a login that was refused
  std::string properties_;            // what it says of itself: a field table, encoded without its length
};

}  // namespace posthorn::amqp091
