// Converts the values that appear both in frames and on disk to and from Cap'n Proto. The readers throw Cap'n
// Proto's exceptions, so call them within `read_frame` or `read_flat`.
#pragma once

#include "cluster/consensus/consensus.capnp.h"
#include "cluster/consensus/peer_message.hpp"

namespace posthorn::cluster {

template <class Range>
[[nodiscard]] unsigned list_size(const Range& range) noexcept {
  return static_cast<unsigned>(range.size());
}

// Large data follows its message, so that it is copied only once, to its final place.
using wire_tail = std::vector<std::string_view>;
struct tailed_message {
  kj::Array<capnp::word> head{};
  wire_tail tail{};

  [[nodiscard]] std::size_t size() const noexcept;
  void copy_to(char* target) const;
};
[[nodiscard]] std::string_view take_from(std::string_view* tail, std::size_t size);

void to_wire(const replica_set& replicas, capnp::List<wire::RaftReplica>::Builder to);
void to_wire(const std::vector<group_entry_ptr>& entries, capnp::List<wire::RaftEntry>::Builder to,
             wire_tail* tail);
void to_wire(const group_note& sent, wire::RaftNote::Builder to, wire_tail* tail = nullptr);
void to_wire(const member_start& start, wire::MemberStart::Builder to);
void to_wire(const proposal_batch& batch, wire::ProposalBatch::Builder to);

[[nodiscard]] replica_set from_wire(capnp::List<wire::RaftReplica>::Reader from);
[[nodiscard]] std::vector<group_entry_ptr> from_wire(capnp::List<wire::RaftEntry>::Reader from,
                                                     std::string_view* tail);
[[nodiscard]] group_note from_wire(wire::RaftNote::Reader from, store_id sender,
                                   std::string_view* tail = nullptr);
[[nodiscard]] member_start from_wire(wire::MemberStart::Reader from);
[[nodiscard]] proposal_batch from_wire(wire::ProposalBatch::Reader from);

// Copies the bytes as one block, even in an unoptimized build.
[[nodiscard]] inline std::string octets_from(capnp::Data::Reader data) {
  return data.size() == 0 ? std::string{} : std::string{data.asChars().begin(), data.size()};
}

template <class Root, class Fill>
[[nodiscard]] std::string make_flat(Fill&& fill) {
  const auto made = make_frame<Root>(std::forward<Fill>(fill));
  return octets_from(made.head.asBytes());
}

template <class Root, class Fill>
[[nodiscard]] tailed_message make_tailed(Fill&& fill) {
  tailed_message made;
  made.head = make_frame<Root>([&made, &fill](typename Root::Builder root) { fill(root, &made.tail); }).head;
  return made;
}

// The input must be aligned to eight bytes, as the buffer of a string is. Returns the part of the tail that
// `read` has not consumed.
template <class Root, class Read>
[[nodiscard]] result<std::string_view> read_tailed(std::string_view octets, Read&& read) {
  try {
    const auto* begin = reinterpret_cast<const capnp::word*>(octets.data());
    capnp::ReaderOptions options;
    options.traversalLimitInWords = octets.size() + 1024;
    capnp::FlatArrayMessageReader message{kj::arrayPtr(begin, octets.size() / sizeof(capnp::word)), options};
    auto tail = octets.substr(static_cast<std::size_t>(message.getEnd() - begin) * sizeof(capnp::word));
    read(message.getRoot<Root>(), &tail);
    return tail;
  } catch (const kj::Exception& failure) {
    return corrupted(std::string{"a record cannot be read: "} + failure.getDescription().cStr());
  }
}

template <class Root, class Read>
[[nodiscard]] result<std::string_view> read_flat(std::string_view octets, Read&& read) {
  return read_tailed<Root>(octets, [&read](typename Root::Reader root, std::string_view*) { read(root); });
}

// If `condition` is false, throws the same exception as Cap'n Proto does for an unreadable message.
void require_on_wire(bool condition, const char* otherwise);

}  // namespace posthorn::cluster
