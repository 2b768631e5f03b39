// The state machine of one Kafka connection: framing, admission, the login, and the order of responses.
//
//   fresh --SaslHandshake--> exchanging --last token--> checking --accepted--> open
//   fresh --any other request but ApiVersions--------> checking, by certificate or as the anonymous user
//   open --SaslHandshake--> exchanging, for a client that replaces its token (KIP-368)
//
// A request that has to wait stays in the socket: only its first bytes are read.
//
// Threads   its connection's.
// Limits    64 open requests, of which only Produce requests overlap. Large requests count against the node's budgets.
#pragma once

#include "broker/limits/quota_registry.hpp"
#include "gateway/kafka/call.hpp"
#include "gateway/kafka/sasl.hpp"

#include <list>

namespace posthorn::kafka {

class session final : public gateway::protocol, call_owner {
public:
  session(hub& shared, gateway::connection& client);

  std::size_t on_input(gateway::bytes input) override;
  [[nodiscard]] std::size_t missing_size(gateway::bytes partial) const noexcept override {
    return partial.empty() ? missing_ : 0;
  }
  void on_timer() override;
  void on_drained() override { unsent_ = {}; }
  void on_close_request(gateway::end_cause cause, const std::string& reason) override;
  void on_end(gateway::end_cause cause, const std::string& reason) override;
  void describe(client_report& report) const override;

  // A Kafka client has no channel, so the broker session never calls these.
  void on_delivery(gateway::session_channel&, const gateway::channel_holder&, const delivery&,
                   std::uint64_t) override {}
  void on_settled(gateway::session_channel&, std::uint64_t, std::span<const std::uint64_t>) override {}
  void on_consumer_ended(gateway::session_channel&, const gateway::channel_holder&,
                         gateway::consumer_end) override {}

private:
  enum class phase : std::uint8_t { fresh, exchanging, checking, open };

  struct open_call {
    std::shared_ptr<call> running;
    std::size_t size;        // of the request
    std::string response{};  // It waits for earlier responses.
  };

  // session.cpp
  // These return how many bytes they have consumed.
  std::size_t begin_request(std::string_view input);
  std::size_t continue_request(std::string_view input);
  // These get the first bytes of a request, and return false if it has to wait.
  [[nodiscard]] bool admit(std::string_view first, std::size_t size);
  [[nodiscard]] bool admit_produce(std::string_view first);
  [[nodiscard]] bool may_begin(api_key key) const;
  void retry_after(std::chrono::nanoseconds delay);
  void on_request(std::string_view bytes);
  void on_produce(call& c, wire& in, std::size_t size);
  std::string& buffer_for(call& done) override;
  void on_response(call& done) override;

  // session_login.cpp
  [[nodiscard]] bool expects_raw_token() const noexcept {
    return phase_ == phase::exchanging && has_raw_tokens_;
  }
  void on_api_versions(call& c, wire& in);
  void on_handshake(call& c, wire& in);
  void on_authenticate(call& c, wire& in);
  void on_token(std::string_view token);
  void send_token(std::string token);
  void log_in_without_sasl();
  void log_in(sasl_step last);
  void renew_token(std::string token);
  void enter_open();
  void refuse_to_open(const gateway::open_refusal& no);
  [[nodiscard]] std::optional<gateway::open_refusal> open(const std::string& vhost);
  void refuse_login(const std::string& why);

  hub& hub_;
  gateway::connection& client_;
  gateway::broker_session& broker_;

  phase phase_ = phase::fresh;
  std::unique_ptr<sasl_exchange> sasl_;
  bool has_raw_tokens_ = false;
  std::optional<api_versions_request> software_;
  std::string client_id_;
  call_origin origin_;

  // the request that is being read
  std::string partial_;
  std::size_t missing_ = 0;
  std::optional<publish_budget::share> upload_;
  bool has_passed_quota_ = false, is_retry_timed_ = false;
  quota_turn quota_slot_;
  std::string blocked_by_;  // the alarm or quota that held up the last Produce request
  std::optional<std::chrono::steady_clock::time_point> blocked_since_;

  std::list<open_call> calls_;
  std::size_t calls_size_ = 0;
  const call* checking_ =
      nullptr;  // This Produce request has not handed all its batches to their partitions.
  publish_budget::share unsent_;
};

}  // namespace posthorn::kafka
