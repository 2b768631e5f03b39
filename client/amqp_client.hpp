// One AMQP connection, as the load generator and the light client need it. What sets it up waits for the broker, but never so that both
// sides wait for each other to read; `send_some`, `receive_now` and `next` never wait.
//
// Owns      its socket and what was received on it.
// Threads   belongs to one thread.
#pragma once

#include "base/result.hpp"
#include "client/broker_connection.hpp"
#include "client/interruption.hpp"
#include "gateway/amqp091/frame.hpp"
#include "gateway/amqp091/methods.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

// amqp://USER:PASSWORD@HOST:PORT/VHOST, each part optional and percent-encoded.
[[nodiscard]] result<amqp_address> parse_amqp_uri(std::string_view uri);
// Also accepts amqps://, whose default port is 5671. `load_tls` is called only for such a URI.
[[nodiscard]] result<amqp_address> parse_amqp_uri(
    std::string_view uri, const std::function<result<socket_cover::maker>()>& load_tls);

class amqp_client final : public broker_connection {
public:
  // Connected, logged in, and with channel 1 open.
  static result<std::unique_ptr<amqp_client>> open(const amqp_address& address);

  // The channel that is open from the start.
  static constexpr std::uint16_t channel = 1;
  // Opens the channels 2 to `last`; an error when the broker allows fewer.
  [[nodiscard]] result<void> open_channels(std::uint16_t last);
  [[nodiscard]] std::uint32_t frame_max() const noexcept { return frame_max_; }
  [[nodiscard]] std::uint16_t channel_max() const noexcept {
    return channel_max_ == 0 ? UINT16_MAX : channel_max_;
  }

  enum class channel_close : std::uint8_t { is_an_error, is_a_frame };
  // The next frame that came in whole. Its bytes are valid until the next `send` or `receive`. A close of the
  // connection is an error; its other methods are dealt with here.
  [[nodiscard]] result<std::optional<amqp091::frame>> next(channel_close how = channel_close::is_an_error);

  // Sends a method, and waits for its answer; other frames are skipped.
  template <class Answer, class Method>
  [[nodiscard]] result<void> call(const Method& method, std::uint16_t on = channel) {
    amqp091::buffer bytes;
    amqp091::encode(on, method, bytes);
    if (auto sent = send(bytes); !sent) return sent;
    return expect(amqp091::id_of<Answer>);
  }

  result<void> close() override;
  [[nodiscard]] result<void> discard_input() override;

private:
  amqp_client() = default;
  [[nodiscard]] result<void> handshake(const amqp_address& address);
  [[nodiscard]] result<void> expect(amqp091::method_id id);
  [[nodiscard]] result<void> on_connection_method(std::span<const std::byte> payload);

  std::uint32_t frame_max_ = 4096;
  std::uint16_t channel_max_ = 0;      // 0: as many as there are numbers
  std::span<const std::byte> answer_;  // what `expect` found
};

// The methods take a text as octets, and a table without its length.
[[nodiscard]] std::span<const std::byte> as_bytes(std::string_view text);
[[nodiscard]] std::string table_body(const field_table& table);

}  // namespace posthorn
