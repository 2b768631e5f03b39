// Names of things that are numbers: each is its own type, so that none can be taken for another.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>

namespace posthorn {

template <class Tag>
struct strong_id {
  std::uint64_t value = 0;

  friend constexpr auto operator<=>(const strong_id&, const strong_id&) = default;
};

// A mailbox, for ever: an id is never given to a second mailbox while records of the first exist.
using mailbox_id = strong_id<struct mailbox_tag>;

// The sequence of a message in its mailbox. Counts from 1, in order of arrival, and is never used again.
using sequence = strong_id<struct sequence_tag>;

// A holder of messages of a mailbox: a consumer, or a channel that fetched with `basic.get`.
using consumer_id = strong_id<struct consumer_tag>;

// One stream of publishes that wants to know what became of them: a channel of a connection.
using publisher_id = strong_id<struct publisher_tag>;

using connection_id = strong_id<struct connection_tag>;
using binding_id = strong_id<struct binding_tag>;

// A member of a cluster. Its founder has 0, as a node alone does, and no number is given twice.
using node_number = strong_id<struct node_tag>;
inline constexpr std::uint64_t node_number_max = 4095;

// A Raft group of a cluster. The schema's has 0; for a mailbox, 0 says that it is not replicated.
using group_id = strong_id<struct group_tag>;

// A journal of a cluster: that of a Raft group, or a node's own.
struct journal_key {
  group_id group{};
  node_number node{};  // This is 0 unless `group` is 0.

  friend constexpr auto operator<=>(const journal_key&, const journal_key&) = default;
};

// Ids are unique in a cluster because each holds the number of a node: a mailbox that of its home, a connection or consumer
// that of the node where the client is. A mailbox's id also says who counted it.
enum class id_source : std::uint8_t {
  node = 0,    // the node itself: all that it made while it was alone, and durable actors
  outbox = 1,  // nobody: messages wait under it for a kind of actors of another node
  schema = 2,  // the cluster's schema
  name = 3,    // nobody: it is the hash of an actor's name, and nothing is stored under it
};
inline constexpr std::uint64_t mailbox_count_max = (std::uint64_t{1} << 46U) - 1;

[[nodiscard]] constexpr mailbox_id mailbox_at(node_number home, id_source by, std::uint64_t count) noexcept {
  return {home.value << 48U | std::uint64_t{static_cast<std::uint8_t>(by)} << 46U |
          (count & mailbox_count_max)};
}
[[nodiscard]] constexpr node_number home_of(mailbox_id id) noexcept { return {id.value >> 48U}; }
[[nodiscard]] constexpr id_source source_of(mailbox_id id) noexcept {
  return static_cast<id_source>(id.value >> 46U & 3U);
}
// A node's ids of connections and consumers follow these. A connection's has 48 bits, because a publisher's holds it.
[[nodiscard]] constexpr connection_id connections_of(node_number node) noexcept {
  return {node.value << 36U};
}
[[nodiscard]] constexpr consumer_id consumers_of(node_number node) noexcept { return {node.value << 48U}; }
[[nodiscard]] constexpr node_number node_of(connection_id id) noexcept { return {id.value >> 36U}; }

// Both ends belong to the range.
struct sequence_range {
  sequence first, last;

  friend constexpr bool operator==(const sequence_range&, const sequence_range&) = default;
};

}  // namespace posthorn

template <class Tag>
struct std::hash<posthorn::strong_id<Tag>> {
  std::size_t operator()(posthorn::strong_id<Tag> id) const noexcept {
    return std::hash<std::uint64_t>{}(id.value);
  }
};
