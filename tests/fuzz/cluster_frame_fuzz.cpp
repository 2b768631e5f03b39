// Reads the input as a peer message, a groups frame, a copy frame, and the frame of a call to a leader.
// It also reads the input as a stamp.
//
// Invariants:
//   1. A frame that was accepted can be encoded and read again, and then has the same encoding.
//   2. A Raft message names its real sender, and the terms of its entries never fall.
#include "cluster/calls/call_frame.hpp"
#include "cluster/consensus/peer_message.hpp"
#include "cluster/groups/group_frames.hpp"
#include "cluster/groups/log_stamp.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>
#include <cstdint>
#include <variant>

using namespace posthorn;
using namespace posthorn::cluster;
using namespace posthorn::fuzz;

namespace {

constexpr store_id sender{7};

template <class Read>
auto read_with_round_trip(const frame& input, Read read) {
  auto first = read(input);
  if (!is_accepted(first)) return first;
  const auto encoded = to_frame(*first);
  const auto second = read(encoded);
  require(second.has_value(), "a node reads what a node wrote");
  require(to_frame(*second).head.asBytes() == encoded.head.asBytes(), "a frame survives a round trip");
  return first;
}

void check_note(const raft_note& note) {
  require(note.peer == sender, "a Raft message names its sender");
  if (note.what != raft_note::kind::append) return;
  auto term = note.index_term;
  for (const auto& entry : note.entries) {
    require(term <= entry->term && entry->term <= note.term, "the terms of entries never fall");
    term = entry->term;
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  frame input{kj::heapArray<capnp::word>(size / sizeof(capnp::word))};
  std::copy_n(data, input.head.asBytes().size(), input.head.asBytes().begin());

  const auto peer = read_with_round_trip(input, [](const frame& f) { return read_peer_message(f, sender); });
  if (peer) {
    if (const auto* sent = std::get_if<group_note>(&peer->what)) check_note(sent->note);
    if (const auto* start = std::get_if<member_start>(&peer->what))
      require(start->store == sender, "no node joins for another");
    if (const auto* batch = std::get_if<proposal_batch>(&peer->what))
      require(batch->store == sender && !batch->parts.empty(), "a batch is the sender's, and is not empty");
  }
  const auto groups =
      read_with_round_trip(input, [](const frame& f) { return read_groups_frame(f, sender); });
  if (groups) {
    for (const auto& sent : groups->notes) check_note(sent.note);
  }
  (void)read_with_round_trip(input, read_copy_frame);
  (void)read_with_round_trip(input, read_call_frame);
  if (const auto stamp = log_stamp::read({reinterpret_cast<const char*>(data), size}))
    require(log_stamp::read(stamp->encoded()) == stamp, "a stamp survives a round trip");
  return 0;
}
