// The state machine of one AMQP 1.0 connection, and what its sessions share.
//
//   first_header --> sasl_init --> [sasl_response] --> second_header --> opening --on_open--> open
//         '----------------------without SASL-----------------------------^
//
// Frames take effect in order: the input is stalled while a callback made by `awaited` is due. Transfers, flows and
// dispositions do not wait. Only input destroys sessions and links, so such a callback may hold references to them.
// A commit only parks the frames of its own sessions, and may end these.
//
// Threads   its transport's.
// Limits    docs/reference/limits.md lists them.
#pragma once

#include "gateway/amqp10/coordinator.hpp"
#include "gateway/amqp10/session.hpp"
#include "gateway/amqp10/settings.hpp"
#include "gateway/amqp10/terminus_resolver.hpp"
#include "gateway/core/connection.hpp"
#include "gateway/core/parked_frames.hpp"

#include <map>

namespace posthorn::amqp10 {

class connection final : public gateway::protocol {
public:
  // The settings outlive the connection.
  connection(gateway::connection& transport, const settings& config);

  std::size_t on_input(gateway::bytes input) override;
  [[nodiscard]] std::size_t missing_size(gateway::bytes partial) const noexcept override;
  void on_timer() override;
  void on_close_request(gateway::end_cause cause, const std::string& reason) override;
  void on_end(gateway::end_cause cause, const std::string& reason) override;
  void after_callbacks() override;
  void describe(client_report& report) const override;
  [[nodiscard]] std::vector<gateway::transaction*> open_transactions() override {
    return transactions_.open_parts();
  }
  void on_delivery(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                   const delivery& what, std::uint64_t tag) override;
  void on_settled(gateway::session_channel& channel, std::uint64_t last,
                  std::span<const std::uint64_t> rejected) override;
  void on_consumer_ended(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                         gateway::consumer_end why) override;
  void on_credit_report(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                        std::uint64_t available, bool is_drained) override;
  void on_consumer_active(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                          bool is_active) override;
  void on_grantable() override;

  // --- for its sessions ---

  [[nodiscard]] gateway::connection& transport() noexcept { return transport_; }
  [[nodiscard]] terminus_resolver& termini() noexcept { return termini_; }
  [[nodiscard]] coordinator& transactions() noexcept { return transactions_; }
  [[nodiscard]] gateway::parked_frames& parked() noexcept { return parked_; }
  [[nodiscard]] std::uint32_t send_size_max() const noexcept { return send_size_max_; }
  // The time at which the current input is handled, in milliseconds since 1970.
  [[nodiscard]] std::int64_t date() const noexcept { return date_; }

  // Returns a callback that runs `next`. The input is stalled until it is called, which must happen once.
  template <class Next>
  [[nodiscard]] auto awaited(Next next) {
    ++awaited_count_;
    return [this, resume = std::move(next)](auto&&... results) {
      --awaited_count_;
      resume(std::forward<decltype(results)>(results)...);
    };
  }

  template <class Body>
  void send(std::uint16_t channel, const Body& body) {
    if (transport_.is_closing()) return;
    const auto start = transport_.out().size();
    append_frame(transport_.out(), channel, body);
    if (transport_.out().size() - start > send_size_max_) drop_oversized(start);
    end_frame_message();
  }
  // Each frame is one WebSocket message, because Qpid JMS applies its max-frame-size to those too.
  void end_frame_message() {
    if (transport_.is_websocket()) transport_.end_message(/*is_text=*/false);
  }
  // Makes the description valid UTF-8 that fits into a frame, and returns a view of the error.
  [[nodiscard]] error_info fitted(terminus_error& why) const;
  // Closes the connection with an error.
  void fail(terminus_error why);

  // Ask this before a complete message of a publisher. Returns false if the input is stalled.
  [[nodiscard]] bool admit(std::size_t size);
  // The same before a frame that leaves its message incomplete.
  [[nodiscard]] bool admit_partial(std::size_t size);
  // Counts the bytes of incomplete messages. Returns false, without counting, if they would exceed the limit.
  [[nodiscard]] bool add_partial(std::size_t size);
  void remove_partial(std::size_t size);

private:
  enum class phase : std::uint8_t { first_header, sasl_init, sasl_response, second_header, opening, open };

  // connection.cpp
  // Handles the header or frame at the front, and returns its size; 0 if it is incomplete or has to wait.
  [[nodiscard]] std::size_t take_frame(std::string_view input);
  // Returns false if the frame has to wait.
  [[nodiscard]] bool on_frame(const frame& given);
  [[nodiscard]] bool on_frame_during_commit(const frame& given, std::string_view encoded);
  [[nodiscard]] bool is_committing(std::uint16_t channel);
  [[nodiscard]] bool overtakes_parked_work(const frame& given);
  [[nodiscard]] bool replay_parked();
  void on_begin(std::uint16_t channel, const begin_frame& begin);
  // Runs `then` when the queues have the prefetched messages of these sessions back, which may be at once.
  void release_prefetched(const std::vector<session*>& closing, const std::function<void()>& then);
  void on_session_end(std::uint16_t channel, const end_frame& given);
  void answer_close();
  void on_close(const close_frame& given);
  void count_ended(std::uint16_t channel);
  void announce_session(std::string_view event, std::uint16_t channel) const;
  void follow_blocking();
  void drop_oversized(std::size_t start);
  void send_close(terminus_error why);

  // connection_handshake.cpp
  void on_header(std::string_view header);
  void send_header(std::string_view header);
  void on_sasl(const frame& given);
  void log_in(gateway::login_request login);
  void on_open(const open_frame& given);
  void send_open(bool is_refusal);

  gateway::connection& transport_;
  gateway::broker_session& broker_;
  const settings& config_;

  phase phase_ = phase::first_header;
  const std::uint32_t receive_size_max_;  // of a frame
  std::uint32_t send_size_max_ = min_max_frame_size;
  std::uint16_t channel_max_;
  idle_monitor idle_;
  std::size_t awaited_count_ = 0;
  std::int64_t date_ = 0;

  terminus_resolver termini_;
  coordinator transactions_;
  gateway::parked_frames parked_{transport_};
  std::map<std::uint16_t, session> sessions_;  // Both sides use the client's channel.

  bool is_blocked_ = false;
  std::size_t blocked_size_ = 0;  // of the messages that were admitted while blocked
  std::size_t partial_size_ = 0;
  std::vector<publish_budget::share> uploads_;  // Each covers a message of the largest size.
};

}  // namespace posthorn::amqp10
