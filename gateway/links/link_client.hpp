// The AMQP 0-9-1 client at one end of a link, without its socket: bytes go in, and bytes and callbacks come out.
//
// Messages use the data channel, where an error ends the link. Declarations use the control channel, which is
// opened again after an error.
//
// Threads   a plain value.
// Errors    `link_failure`, also from the callbacks. Only `close` and `out` may be used afterwards.
#pragma once

#include "access/links/link_uri.hpp"
#include "gateway/amqp091/methods.hpp"
#include "mailbox/message/link_parcel.hpp"

#include <deque>
#include <functional>
#include <stdexcept>

namespace posthorn::gateway {

namespace method = amqp091::method;

// The link has to reconnect. The text is for operators.
class link_failure : public std::runtime_error {
public:
  using std::runtime_error::runtime_error;
};

class link_client {
public:
  static constexpr std::uint16_t data_channel = 1, control_channel = 2;

  // Each may be null.
  std::function<void()> on_cancelled;
  // The message has well-formed properties, and is valid during the call.
  std::function<void(std::uint64_t tag, const parcel_message&)> on_delivery;
  std::function<void(std::uint64_t number, bool multiple, bool is_accepted)> on_confirm;

  // `role` begins each error text: "source".
  link_client(link_uri uri, const std::string& role, std::string connection_name);

  // Returns how many bytes it has consumed.
  std::size_t on_input(std::span<const std::byte> input);
  [[nodiscard]] std::string& out() noexcept { return out_; }
  [[noreturn]] void fail(std::string_view reason) const;

  [[nodiscard]] const link_uri& uri() const noexcept { return uri_; }
  [[nodiscard]] bool is_open() const noexcept { return phase_ == phase::open; }
  [[nodiscard]] bool is_closed() const noexcept { return phase_ == phase::closed; }
  [[nodiscard]] bool supports_parcels() const noexcept { return supports_parcels_; }
  [[nodiscard]] const std::string& cluster_name() const noexcept { return cluster_name_; }
  // Empty unless an alarm or a quota blocks publishes.
  [[nodiscard]] const std::string& blocked_by() const noexcept { return blocked_by_; }

  // Replies come in the order of a channel's requests. If the object does not exist, `if_missing` runs instead
  // of `then`, and without it the link fails.
  using reply_handler = std::function<void(const amqp091::any_method&)>;
  void request(std::uint16_t channel, const amqp091::any_method& what, reply_handler then = {},
               std::function<void()> if_missing = {});
  [[nodiscard]] bool has_requests(std::uint16_t channel) const {
    return !channels_.at(channel - 1U).requests.empty();
  }
  [[nodiscard]] std::uint64_t reply_count() const noexcept { return reply_count_; }

  void acknowledge_up_to(std::uint64_t tag);
  void encode_publish(const parcel_message& message, bool is_mandatory, std::string& to) const;
  // Begins the closing handshake. No callback runs after this.
  void close();

private:
  enum class phase : std::uint8_t { opening, open, closing, closed };
  struct open_request {
    std::string frame;
    reply_handler then;
    std::function<void()> if_missing;
  };
  struct channel_state {
    std::deque<open_request> requests;
    std::size_t sent_count = 0;
  };
  struct incoming_message {
    enum class part : std::uint8_t { none, header, body };
    part expected = part::none;
    std::uint64_t tag = 0, size = 0;
    bool redelivered = false;
    std::string exchange, routing_key, properties, body;
  };

  void on_frame(const amqp091::frame& frame);
  void on_connection_method(const amqp091::any_method& what);
  void log_in(const method::connection_start& start);
  void on_channel_method(std::uint16_t channel, const amqp091::any_method& what);
  void on_reply(std::uint16_t channel, const amqp091::any_method& what);
  void send_requests(channel_state& channel);
  void on_content(const amqp091::frame& frame);

  const link_uri uri_;
  const std::string title_, connection_name_;
  std::string out_;
  phase phase_ = phase::opening;
  bool is_started_ = false, is_tuned_ = false, supports_parcels_ = false;
  std::string cluster_name_, blocked_by_;
  std::uint32_t frame_max_ = 128U << 10U;
  std::array<channel_state, 2> channels_;
  std::uint64_t reply_count_ = 0;
  incoming_message incoming_;
};

}  // namespace posthorn::gateway
