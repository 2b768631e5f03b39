// Names the sender of a message to a durable actor, so that the actor can keep that sender's order.
//
// The stamp is the text of the property `cluster_id`, which AMQP reserves for the broker: '@', the sender as a hexadecimal
// number, and perhaps a dot and the position. That property is the last one, so a stamp is appended without decoding.
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/envelope.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

struct sender_stamp {
  std::uint64_t sender = 0;  // It is 0 if the message is independent of all others.
  // A sender that repeats refused messages gives them rising positions, which their copies keep. Others leave it at 0.
  std::uint64_t position = 0;

  friend bool operator==(const sender_stamp&, const sender_stamp&) = default;
};

// Returns a number other than 0, which is the same on every node and in every release.
[[nodiscard]] std::uint64_t sender_named(std::string_view name, std::string_view scope = {}) noexcept;

// Returns true if the properties have a `cluster_id`. It reads only their flags.
[[nodiscard]] bool may_have_stamp(std::span<const std::byte> properties) noexcept;
// Returns an empty stamp if the properties have none.
[[nodiscard]] sender_stamp stamp_of(std::span<const std::byte> properties) noexcept;
// The encoded properties must not have a `cluster_id`.
void append_stamp(std::string& properties, const sender_stamp& stamp);
// Returns a copy with this stamp, or the message itself if its properties have no room for one.
[[nodiscard]] envelope_ptr with_stamp(const envelope_ptr& message, const sender_stamp& stamp);

}  // namespace posthorn
