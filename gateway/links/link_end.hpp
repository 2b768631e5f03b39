// The client at one end of a link, in any protocol and without its socket: bytes go in, and bytes and callbacks
// come out.
//
// Threads   a plain value.
// Errors    `link_failure`, also from the callbacks. Only `close`, `out` and `encode_publish` may be used afterwards.
#pragma once

#include "access/links/link_uri.hpp"
#include "base/readable_text.hpp"
#include "mailbox/message/link_parcel.hpp"

#include <functional>
#include <stdexcept>

namespace posthorn::gateway {

// The link has to reconnect. The text is for operators.
class link_failure : public std::runtime_error {
public:
  using std::runtime_error::runtime_error;
};

// The source is not involved, so the link may keep its messages.
class destination_failure : public link_failure {
public:
  using link_failure::link_failure;
};

class link_end {
public:
  // Each may be null. The message is valid during the call.
  std::function<void(std::uint64_t tag, const parcel_message&)> on_delivery;
  // Publishes are numbered from 1. The range may include some that were confirmed earlier.
  std::function<void(std::uint64_t first, std::uint64_t last, bool is_accepted)> on_confirm;
  // A publish had no route. Its confirm follows, and does not tell so. The message is valid during the call.
  std::function<void(const parcel_message&)> on_unroutable;

  virtual ~link_end() = default;
  link_end(const link_end&) = delete;
  link_end& operator=(const link_end&) = delete;

  // Returns how many bytes it has consumed.
  virtual std::size_t on_input(std::span<const std::byte> input) = 0;
  [[nodiscard]] std::string& out() noexcept { return out_; }
  [[noreturn]] void fail(std::string_view reason) const {
    const auto text = one_line(title_ + ": " + std::string{reason});
    if (is_destination_) throw destination_failure{text};
    throw link_failure{text};
  }
  // Sends a heartbeat if the peer expects one after this time without output.
  virtual void keep_alive(std::chrono::milliseconds silence) = 0;
  // Begins the closing handshake. No callback runs after this.
  virtual void close() = 0;

  [[nodiscard]] const link_uri& uri() const noexcept { return uri_; }
  [[nodiscard]] virtual bool is_open() const noexcept = 0;
  [[nodiscard]] virtual bool is_closed() const noexcept = 0;
  [[nodiscard]] virtual bool awaits_reply() const = 0;
  // Returns true while a request about a queue, an exchange or an address has no reply.
  [[nodiscard]] virtual bool is_declaring() const = 0;
  [[nodiscard]] std::uint64_t reply_count() const noexcept { return reply_count_; }

  virtual void acknowledge_up_to(std::uint64_t tag) = 0;

  // Empty unless the peer has announced that an alarm or a quota blocks publishes.
  [[nodiscard]] const std::string& blocked_by() const noexcept { return blocked_by_; }
  // The reason why the last publish that failed was not accepted.
  [[nodiscard]] const std::string& rejection() const noexcept { return rejection_; }
  virtual void encode_publish(const parcel_message& message, bool is_mandatory, std::string& to) const = 0;
  [[nodiscard]] virtual bool can_publish() const = 0;
  // Sends the result of `encode_publish`.
  virtual void publish(std::string_view encoded) = 0;

protected:
  // `role` begins each error text: "source".
  link_end(link_uri uri, const std::string& role)
      : uri_{std::move(uri)}, title_{role + ' ' + uri_.shown()}, is_destination_{role == "destination"} {}

  const link_uri uri_;
  const std::string title_;
  const bool is_destination_;
  std::string out_, blocked_by_;
  static constexpr std::string_view usual_rejection = "a queue there is full or unavailable";
  std::string rejection_{usual_rejection};
  std::uint64_t reply_count_ = 0;
};

}  // namespace posthorn::gateway
