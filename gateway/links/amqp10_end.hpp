// The AMQP 1.0 client at one end of a shovel. The `body` of its messages contains all of their sections.
//
// Threads   a plain value.
#pragma once

#include "gateway/amqp10/client.hpp"
#include "gateway/links/link_end.hpp"
#include "gateway/links/link_spec.hpp"

namespace posthorn::gateway {

class amqp10_end final : public link_end {
public:
  amqp10_end(link_uri uri, const std::string& role, const link_spec& spec);

  // Call this once, when it is open.
  void attach(amqp10::client_link_options options);
  // Allows the source this many more messages.
  void keep_credit(std::uint32_t count) { client_.keep_credit(link_.value(), count, out_); }
  // Returns the unacknowledged messages to the source, without counting failed deliveries.
  void requeue();
  // This also deletes a subscription to a topic.
  void detach() { client_.detach(link_.value(), out_); }

  std::size_t on_input(std::span<const std::byte> input) override;
  void keep_alive(std::chrono::milliseconds silence) override;
  void close() override { client_.close(out_); }
  [[nodiscard]] bool is_open() const noexcept override { return client_.is_open(); }
  [[nodiscard]] bool is_closed() const noexcept override { return client_.is_closed(); }
  [[nodiscard]] bool awaits_reply() const override { return client_.awaits_reply(); }
  [[nodiscard]] bool is_declaring() const override { return client_.awaits_reply(); }

  void acknowledge_up_to(std::uint64_t tag) override {
    client_.settle_up_to(tag, amqp10::state_kind::accepted, out_);
  }
  void encode_publish(const parcel_message& message, bool, std::string& to) const override {
    to += amqp10::chars_of(message.body);
  }
  [[nodiscard]] bool can_publish() const override { return link_ && client_.can_send(*link_); }
  void publish(std::string_view encoded) override;

private:
  void on_settled(const amqp10::client_event& event);

  amqp10::client client_;
  std::optional<std::uint32_t> link_;
  std::size_t largest_size_ = 0;  // of the published messages
};

}  // namespace posthorn::gateway
