// The AMQP 0-9-1 state machine of one connection (gateway/core/connection.hpp), from the protocol header to the close.
//
//                .----------------a refusal, or a close by either side---------------.
//                |                                                                   v
//            handshake --admit--> session --refuse, on_client_close, shutdown--> closing --> gone
//
//   Each phase is a type, and what it owns exists as long as the phase lasts. A phase is entered in one function: session in
//   `enter_session`, closing in `enter_closing`, gone in `on_end`. From everywhere, a lost socket, a missed heartbeat or a
//   handshake that takes too long leads to gone.
//   A phase that is over says how (`refuse`, `admit`, `on_client_close`, `on_failed_login`). The connection leaves it when
//   the phase's function has returned (`change_phase`), so that nothing is destroyed that is still at work.
//
// Owns      the phase.
// Failure   An exception closes this connection alone, with 541 INTERNAL_ERROR.
#pragma once

#include "gateway/amqp091/handshake.hpp"
#include "gateway/amqp091/headers_told.hpp"
#include "gateway/amqp091/server.hpp"
#include "gateway/amqp091/session.hpp"
#include "gateway/core/connection.hpp"
#include "gateway/core/parked_frames.hpp"

#include <chrono>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

namespace posthorn::amqp091 {

// One side has closed the connection. Of the input, only the answer to a close matters.
struct closing {
  bool by_client = false;  // it has its answer, and closes the socket itself
  buffer withheld{};       // our close, which waits until the connection's exclusive queues are gone [amqp 6]
  request_token removal = 0;  // the vhost says so with this token
};

struct gone {};

class connection final : public gateway::protocol {
public:
  using bytes = gateway::bytes;

  connection(gateway::connection& client, const server_settings& settings, headers_told& oversized);

  std::size_t on_input(bytes input) override;
  [[nodiscard]] std::size_t missing_size(bytes partial) const noexcept override;
  void on_timer() override;
  void on_close_request(gateway::end_cause cause, const std::string& reason) override;
  [[nodiscard]] std::size_t complete_size(bytes output) const noexcept override;
  void on_end(gateway::end_cause cause, const std::string& reason) override;
  void after_callbacks() override {
    if (is_leaving()) change_phase();
  }
  void on_reply(reply& message) override;

  // The core calls these only while the session is open.
  void describe(client_report& report) const override { std::get<session>(phase_).describe(report); }
  [[nodiscard]] std::vector<gateway::transaction*> open_transactions() override {
    return opened().open_transactions();
  }
  void on_delivery(session_channel& c, const gateway::channel_holder& consumer, const delivery& what,
                   std::uint64_t tag) override {
    opened().send_delivery(c, consumer, what, tag);
  }
  void on_settled(session_channel& c, std::uint64_t last, std::span<const std::uint64_t> rejected) override {
    opened().confirm(static_cast<channel&>(c), last, rejected);
  }
  void on_returned(session_channel& c, const envelope& message) override {
    opened().return_message(c, message);
  }
  void on_consumer_ended(session_channel& c, const gateway::channel_holder& consumer,
                         gateway::consumer_end why) override {
    opened().on_consumer_ended(static_cast<channel&>(c), consumer, why);
  }
  void on_ack_timeout(session_channel& c, const gateway::channel_holder& holder) override {
    opened().on_ack_timeout(c, holder);
  }
  void on_blocked(std::string_view reason) override { opened().send_blocked(reason); }
  void on_unblocked() override { opened().send_unblocked(); }

  // --- what its phases may use ---

  [[nodiscard]] gateway::connection& client() const noexcept { return client_; }
  [[nodiscard]] const server_settings& settings() const noexcept { return settings_; }
  [[nodiscard]] headers_told& oversized() const noexcept { return oversized_; }
  [[nodiscard]] gateway::parked_frames& parked() noexcept { return parked_; }
  void log(node_context::severity level, const std::string& text) const { client_.log(level, text); }
  void log_in(gateway::login_request request);
  template <class Method>
  void send(std::uint16_t number, const Method& m) {
    encode(number, m, client_.out());
  }

  // The frame in hand, and all input behind it, waits for an answer, and is read again when one came.
  void stall() noexcept { client_.stall(); }
  // Frames of the client may have this size from now on.
  void set_frame_max(std::uint32_t size) noexcept { frame_max_ = size; }
  void on_heartbeat(const frame& f);

  // How a phase ends. False, as the answer of a caller that goes on no more.
  bool refuse(reply_code code, std::string_view why, method_id about = {});
  void admit(client_terms who) { next_ = std::move(who); }
  void on_client_close() { next_ = closed_by_client{}; }
  // The client does not understand a close now, and the socket stays for a while, so that passwords are not tried fast.
  void on_failed_login() { next_ = login_failed{}; }
  // One of these was called, and the phase is about to be left.
  [[nodiscard]] bool is_leaving() const noexcept { return next_.index() != 0; }

  // `session::send_refusals` is called after this time.
  void send_refusals_after(std::chrono::milliseconds delay);

private:
  struct refused_by_us {
    reply_code code;
    std::string why;
    method_id about;
  };
  struct closed_by_client {};
  struct login_failed {};

  template <class Phase>
  [[nodiscard]] Phase* in() noexcept {
    return std::get_if<Phase>(&phase_);
  }
  [[nodiscard]] session& opened() { return std::get<session>(phase_); }

  // --- phases ---
  void change_phase();
  void enter_session(client_terms who);
  void enter_closing(closing how, std::chrono::milliseconds timeout);
  // We close it, and wait for the client's answer.
  void close(reply_code code, std::string_view text, method_id about);
  // `with_last_words`: the client may still read what was written for it last, and write meanwhile.
  void end(const std::string& why, bool with_last_words = false);
  void on_failure(const std::string& text);

  // --- input ---
  // False: the phase `handshake` waits for more of it, or the connection is gone.
  bool decode_header(bytes input);
  void on_frame(const frame& f);
  [[nodiscard]] bool is_committing(std::uint16_t number);
  [[nodiscard]] bool replay_parked();
  void on_last_frame(const frame& f);
  void check_heartbeats();

  gateway::connection& client_;
  const server_settings& settings_;
  headers_told& oversized_;
  gateway::parked_frames parked_{client_};

  std::uint32_t frame_max_ = 8192;  // until it is negotiated
  std::chrono::milliseconds heartbeat_{0};
  // The connection's byte counts at the last tick. There are two ticks for each heartbeat interval [amqp 74].
  std::uint64_t received_at_tick_ = UINT64_MAX, sent_at_tick_ = 0;
  int silent_ticks_ = 0;

  std::variant<handshake, session, closing, gone> phase_;
  std::variant<std::monostate, refused_by_us, client_terms, closed_by_client, login_failed> next_;
};

}  // namespace posthorn::amqp091
