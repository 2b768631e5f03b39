// An AMQP 1.0 client with one session, without its socket. Shovels and the load generator use it.
//
//   idle --start--> sasl_header --> mechanisms --> outcome --> header --> opening --> beginning --> open
//   open --close--> flushing --> ending --> closing --> closed
//
// Each function appends the frames to send to `out`. Messages are numbered from 1 in each direction.
//
// Threads   a plain value.
// Errors    are for operators, and call the peer "it". Only `close` and `next` may be used afterwards.
#pragma once

#include "gateway/amqp10/flow_control.hpp"
#include "gateway/amqp10/performatives.hpp"

#include <deque>
#include <map>

namespace posthorn::amqp10 {

struct client_options {
  std::string container_id{}, hostname{}, connection_name{};
  std::string mechanism = "PLAIN";  // SASL is skipped if it is empty.
  std::string user{}, password{};
  std::uint32_t idle_timeout = 0;  // milliseconds
  std::uint32_t frame_size_max = 128U << 10U;
  std::size_t message_size_max = (std::size_t{512} << 20) - 1;
};

struct client_link_options {
  link_role role = link_role::sender;
  std::string name{}, address{};
  bool is_presettled = false;
};

// Its views are valid until the next call of `next`, and as long as the input.
struct client_event {
  enum class kind : std::uint8_t { incomplete, other, message, settled };

  kind what = kind::other;
  std::uint64_t first = 0, last = 0;  // The number of the message, or the range of sent ones that is settled.
  std::uint32_t link = 0;
  std::string_view payload{};
  state_kind outcome = state_kind::none;
  std::string_view reason{};  // of a rejection
};

class client {
public:
  explicit client(client_options options) : options_{std::move(options)} {}

  void start(std::string& out);
  // Removes one frame from the front of `input`.
  [[nodiscard]] result<client_event> next(std::string_view& input, std::string& out);
  // The peer has handled all earlier frames once `is_closed`. No message or outcome is reported after this call.
  void close(std::string& out);

  [[nodiscard]] bool is_open() const noexcept { return phase_ == phase::open; }
  [[nodiscard]] bool is_closed() const noexcept { return phase_ == phase::closed; }
  // The peer expects a frame this often, unless it is zero.
  [[nodiscard]] std::chrono::milliseconds peer_idle_timeout() const noexcept { return peer_idle_timeout_; }

  // Returns the link's number, from 0. The peer's terminus is durable, and lasts until `detach`.
  [[nodiscard]] result<std::uint32_t> attach(client_link_options options, std::string& out);
  // Unless this was called, a link that the peer refuses or ends is an error.
  void detach(std::uint32_t link, std::string& out);
  [[nodiscard]] bool awaits_reply() const noexcept;

  [[nodiscard]] bool can_send(std::uint32_t link) const {
    return is_open() && links_.at(link).sent.remaining() != 0 && sent_frames_.remaining() != 0;
  }
  [[nodiscard]] std::uint64_t peer_message_size_max(std::uint32_t link) const {
    return links_.at(link).size_max;
  }
  // Needs `can_send`. Frames beyond the session's window wait here.
  void send(std::uint32_t link, payload_parts message, std::string& out);

  // Allows `count` more messages. To save frames, credit is raised only once half of that is left.
  void keep_credit(std::uint32_t link, std::uint32_t count, std::string& out);
  // Settles the received messages up to this number.
  void settle_up_to(std::uint64_t number, state_kind outcome, std::string& out);

private:
  enum class phase : std::uint8_t {
    idle,
    sasl_header,
    mechanisms,
    outcome,
    header,
    opening,
    beginning,
    open,
    flushing,
    ending,
    closing,
    closed
  };
  struct partial_message {
    std::uint32_t id = 0;
    bool is_settled = false;
    std::string payload{};
  };
  struct link_state {
    enum class step : std::uint8_t { attaching, attached, detaching, detached };

    client_link_options options;
    step at = step::attaching;
    bool is_answered = false, owes_flow = false, drains = false;
    std::uint64_t size_max = UINT64_MAX;
    send_window sent = send_window{};
    receive_window received = receive_window{};
    std::optional<partial_message> partial{};
  };
  struct unsettled_message {
    std::uint64_t number;
    std::uint32_t id;
  };
  using handled = result<client_event>;

  // client.cpp
  handled on_header(std::string_view& input);
  handled on_sasl(std::string_view body, std::string& out);
  void send_open(std::string& out);
  handled on(const open_frame& given, std::string& out);
  handled on(const begin_frame& given, std::string& out);
  handled on(const end_frame& given, std::string& out);
  handled on(const close_frame& given, std::string& out);
  void end_if_flushed(std::string& out);
  [[nodiscard]] static error ended_by_peer(std::string what, const std::optional<error_info>& why);

  // client_links.cpp
  handled on(const attach_frame& given, std::string& out);
  handled on(const detach_frame& given, std::string& out);
  handled on(const flow_frame& given, std::string& out);
  handled on(const transfer_frame& given, std::string& out);
  handled on(const disposition_frame& given, std::string& out);
  [[nodiscard]] result<std::uint32_t> link_of(std::uint32_t peer_handle) const;
  void send_flow(std::optional<std::uint32_t> link, std::string& out);

  // Link credit limits the input, so the session's window never closes. Every flow frame renews it.
  static constexpr std::uint32_t window_size = INT32_MAX;

  const client_options options_;
  phase phase_ = phase::idle;
  std::chrono::milliseconds peer_idle_timeout_{0};
  std::uint32_t peer_frame_size_max_ = min_max_frame_size, peer_handle_max_ = 0;
  std::vector<link_state> links_;                        // by this side's handle
  std::map<std::uint32_t, std::uint32_t> peer_handles_;  // to this side's

  send_window sent_frames_;
  std::deque<std::string> held_frames_;  // The rest of one message. The window is closed while there are any.
  std::uint64_t sent_count_ = 0;

  std::uint32_t next_incoming_id_ = 0;
  std::uint64_t received_count_ = 0;
  std::deque<unsettled_message> unsettled_;
  std::string assembled_;  // the last message, if it had several frames
};

}  // namespace posthorn::amqp10
