// The AMQP 0-9-1 client at one end of a link.
//
// Messages use the data channel, where an error ends the link. Declarations use the control channel, which is
// opened again after an error.
//
// Threads   a plain value.
#pragma once

#include "gateway/amqp091/methods.hpp"
#include "gateway/links/link_end.hpp"

#include <deque>

namespace posthorn::gateway {

namespace method = amqp091::method;

// Its messages have well-formed properties.
class link_client final : public link_end {
public:
  static constexpr std::uint16_t data_channel = 1, control_channel = 2;

  std::function<void()> on_cancelled;  // It may be null.
  // Reports an unroutable publish that `on_unroutable` does not get. If it is null, every such publish fails the link.
  std::function<void(std::string_view exchange, std::string_view routing_key)> on_returned;

  link_client(link_uri uri, const std::string& role, std::string connection_name);

  std::size_t on_input(std::span<const std::byte> input) override;
  void keep_alive(std::chrono::milliseconds silence) override;
  void close() override;

  [[nodiscard]] bool is_open() const noexcept override { return phase_ == phase::open; }
  [[nodiscard]] bool is_closed() const noexcept override { return phase_ == phase::closed; }
  [[nodiscard]] bool supports_parcels() const noexcept { return supports_parcels_; }
  [[nodiscard]] std::uint32_t frame_max() const noexcept { return frame_max_; }
  [[nodiscard]] const std::string& cluster_name() const noexcept { return cluster_name_; }

  // Replies come in the order of a channel's requests. If the object does not exist, `if_missing` runs instead
  // of `then`, and without it the link fails.
  using reply_handler = std::function<void(const amqp091::any_method&)>;
  void request(std::uint16_t channel, const amqp091::any_method& what, reply_handler then = {},
               std::function<void()> if_missing = {});
  [[nodiscard]] bool awaits_reply() const override {
    return is_declaring() || !channels_[data_channel - 1U].requests.empty();
  }
  [[nodiscard]] bool is_declaring() const override {
    return !channels_[control_channel - 1U].requests.empty();
  }

  void acknowledge_up_to(std::uint64_t tag) override;
  void encode_publish(const parcel_message& message, bool is_mandatory, std::string& to) const override;
  [[nodiscard]] bool can_publish() const override { return blocked_by_.empty(); }
  void publish(std::string_view encoded) override { out_ += encoded; }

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
    bool redelivered = false, is_returned = false;
    std::string exchange, routing_key, properties, body;
  };

  void on_frame(const amqp091::frame& frame);
  void on_connection_method(const amqp091::any_method& what);
  void log_in(const method::connection_start& start);
  void on_channel_method(std::uint16_t channel, const amqp091::any_method& what);
  void on_reply(std::uint16_t channel, const amqp091::any_method& what);
  void send_requests(channel_state& channel);
  void on_content(const amqp091::frame& frame);
  void on_return(const parcel_message& message);

  const std::string connection_name_;
  phase phase_ = phase::opening;
  bool is_started_ = false, is_tuned_ = false, supports_parcels_ = false;
  std::string cluster_name_;
  std::uint32_t frame_max_ = 128U << 10U;
  std::array<channel_state, 2> channels_;
  incoming_message incoming_;
};

}  // namespace posthorn::gateway
