// Turns the values that stand both in frames and on disk into Cap'n Proto, and back. The readers throw as Cap'n Proto does, so
// they are called within `read_frame` or `read_flat`.
#pragma once

#include "cluster/consensus/consensus.capnp.h"
#include "cluster/consensus/peer_message.hpp"

namespace posthorn::cluster {

template <class Range>
[[nodiscard]] unsigned list_size(const Range& range) noexcept {
  return static_cast<unsigned>(range.size());
}

void to_wire(const replica_set& replicas, capnp::List<wire::RaftReplica>::Builder to);
void to_wire(const std::vector<group_entry_ptr>& entries, capnp::List<wire::RaftEntry>::Builder to);
void to_wire(const member_start& start, wire::MemberStart::Builder to);
void to_wire(const proposal_batch& batch, wire::ProposalBatch::Builder to);

[[nodiscard]] replica_set from_wire(capnp::List<wire::RaftReplica>::Reader from);
[[nodiscard]] std::vector<group_entry_ptr> from_wire(capnp::List<wire::RaftEntry>::Reader from);
[[nodiscard]] member_start from_wire(wire::MemberStart::Reader from);
[[nodiscard]] proposal_batch from_wire(wire::ProposalBatch::Reader from);

// This copies in one piece, also in a build that is not optimized.
[[nodiscard]] inline std::string octets_from(capnp::Data::Reader data) {
  return data.size() == 0 ? std::string{} : std::string{data.asChars().begin(), data.size()};
}

template <class Root, class Fill>
[[nodiscard]] std::string make_flat(Fill&& fill) {
  const auto made = make_frame<Root>(std::forward<Fill>(fill));
  return octets_from(made.head.asBytes());
}

// The octets begin at a multiple of eight, as those of a string do. It returns what follows the message.
template <class Root, class Read>
[[nodiscard]] result<std::string_view> read_flat(std::string_view octets, Read&& read) {
  try {
    const auto* begin = reinterpret_cast<const capnp::word*>(octets.data());
    capnp::ReaderOptions options;
    options.traversalLimitInWords = octets.size() + 1024;
    capnp::FlatArrayMessageReader message{kj::arrayPtr(begin, octets.size() / sizeof(capnp::word)), options};
    read(message.getRoot<Root>());
    return octets.substr(static_cast<std::size_t>(message.getEnd() - begin) * sizeof(capnp::word));
  } catch (const kj::Exception& failure) {
    return corrupted(std::string{"a record cannot be read: "} + failure.getDescription().cStr());
  }
}

// Throws as Cap'n Proto does for a message that it cannot read.
void require_on_wire(bool condition, const char* otherwise);

}  // namespace posthorn::cluster
