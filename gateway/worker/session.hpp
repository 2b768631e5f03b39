// One connection of the worker protocol: its frames, its login and tokens, and its heartbeats.
//
//   log_in --> open --> greet --> serving or calling
//
// The login starts as soon as the JSON of the first frame is there, so that a large manifest is read only after it.
//
// Threads   its connection's, within an event.
#pragma once

#include "gateway/worker/calling.hpp"
#include "gateway/worker/holder_guard.hpp"
#include "gateway/worker/polling.hpp"
#include "gateway/worker/serving.hpp"
#include "gateway/worker/settings.hpp"

namespace posthorn::worker_gateway {

class session final : public gateway::protocol {
public:
  session(gateway::connection& client, actor_searches& searches, worker_tree& tree, const settings& config)
      : client_{client},
        searches_{searches},
        tree_{tree},
        silence_max_{config.debug ? std::chrono::milliseconds{0} : config.silence_timeout},
        is_debugging_{config.debug},
        takes_only_tokens_{config.takes_only_tokens},
        out_{client} {}

  std::size_t on_input(gateway::bytes input) override;
  void on_timer() override;
  void on_drained() override;
  void on_close_request(gateway::end_cause cause, const std::string& reason) override;
  void on_end(gateway::end_cause cause, const std::string& reason) override;
  void describe(client_report& report) const override;
  void on_permissions_changed() override;
  void on_blocked(std::string_view reason) override {
    if (calling_) calling_->on_blocked(reason);
  }
  void on_unblocked() override { on_blocked({}); }

  void on_delivery(gateway::session_channel&, const gateway::channel_holder&, const delivery& what,
                   std::uint64_t) override {
    calling_->on_reply(*what.message);
  }
  void on_settled(gateway::session_channel&, std::uint64_t last,
                  std::span<const std::uint64_t> rejected) override {
    calling_->on_settled(last, rejected);
  }
  // The only consumer takes direct replies, and ends with the connection.
  void on_consumer_ended(gateway::session_channel&, const gateway::channel_holder&,
                         gateway::consumer_end) override {}

private:
  static constexpr unsigned ticks_per_silence = 8, ticks_per_heartbeat = 2;

  // These three return false if the input cannot go on now.
  [[nodiscard]] bool read_frame(std::string_view input);
  [[nodiscard]] bool handle_items();
  [[nodiscard]] bool handle_call(const workers::item& call);
  void log_in(const workers::item& hello);
  // Returns the login of the token's issuer, or nullopt if the connection is closed.
  [[nodiscard]] std::optional<gateway::login_request> take_call_token(const workers::item& hello);
  void open(broker::login verdict, const gateway::open_request& wanted);
  void greet(const workers::item& hello);
  void welcome(workers::worker_id id);
  // Sets `field` to the time until the token expires. Does nothing if the login has no token that expires.
  void add_expiry(workers::item& to, std::string_view field) const;
  // Handles and removes the frame's `token` items, so that they do not wait for its blocked calls.
  void take_tokens();
  void renew_token(std::string_view token);
  void refuse_token(std::string_view why);
  void arm_timer();
  void watch_outage();
  void leave_in_outage();
  [[nodiscard]] bool is_greeted() const noexcept { return serving_ || polling_; }

  gateway::connection& client_;
  actor_searches& searches_;
  worker_tree& tree_;
  const std::chrono::milliseconds silence_max_;  // 0: no limit
  const bool is_debugging_, takes_only_tokens_;
  item_output out_;

  workers::frame_reader reader_{workers::body_size_max};
  // A frame stays in the connection's input until all its items are handled.
  std::vector<workers::item> items_;
  std::size_t handled_count_ = 0, frame_size_ = 0;
  std::int64_t process_started_at_ = 0;  // see `worker_info::started_at`
  bool is_waiting_ = false;              // for the login or the registration
  bool is_checking_token_ = false;       // Other items go on meanwhile.

  std::unique_ptr<holder_guard> guard_;  // null unless the login was a call token
  // `greet` sets one of the first two. A connection that only watches never needs the third.
  std::unique_ptr<serving> serving_;
  std::optional<polling> polling_;
  std::unique_ptr<calling> calling_;
  calling::caller caller_;
  bool is_call_admitted_ = false;  // The guard has admitted the call that stalls the input.

  // The node has been without an outage at some time since the login.
  bool has_seen_healthy_node_ = false;
  unsigned ticks_ = 0, silent_ticks_ = 0;
  std::uint64_t received_at_tick_ = 0, sent_at_tick_ = 0;
};

}  // namespace posthorn::worker_gateway
