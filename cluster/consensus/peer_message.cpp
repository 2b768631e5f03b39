#include "cluster/consensus/peer_message.hpp"

#include "cluster/consensus/group_wire.hpp"

namespace posthorn::cluster {
namespace {

struct peer_frame_writer {
  wire::PeerFrame::Builder root;

  void operator()(const group_note& sent) {
    const auto& note = sent.note;
    auto to = root.initNote();
    to.setGroupId(sent.group.value);
    to.setKind(static_cast<std::uint8_t>(note.what));
    to.setTerm(note.term);
    to.setIndex(note.index);
    to.setIndexTerm(note.index_term);
    to.setCommit(note.commit);
    to.setRejected(note.rejected);
    to.setAcknowledged(note.acknowledged);
    to.setTrial(note.is_trial);
    to.setHandedOver(note.is_handed_over);
    to.setGranted(note.is_granted);
    to.setOffset(note.offset);
    to.setSize(note.size);
    if (!note.entries.empty()) to_wire(note.entries, to.initEntries(list_size(note.entries)));
    if (!note.replicas.empty()) to_wire(note.replicas, to.initReplicas(list_size(note.replicas)));
    if (!note.data.empty()) to.setData(as_data(note.data));
  }
  void operator()(const formation_status& status) {
    auto to = root.initForming();
    to.setContent(status.has_content);
    to.setListed(status.is_listed);
    to.setStands(status.stands);
    to.setRound(status.round);
    to.setPromisedTo(status.promised_to.value);
    to.setPromisedRound(status.promised_round);
  }
  void operator()(const leader_hint& hint) { root.setLeaderAddress(as_data(hint.address)); }
  void operator()(const member_start& start) { to_wire(start, root.initStart()); }
  void operator()(const start_refused& answer) { root.setStartRefused(as_data(answer.why)); }
  void operator()(const proposal_batch& batch) { to_wire(batch, root.initBatch()); }
  void operator()(const remove_member& request) { root.setRemove(request.who.value); }
  void operator()(const removal_refused& answer) {
    auto to = root.initRemovalRefused();
    to.setWho(answer.who.value);
    to.setWhy(as_data(answer.why));
  }
  void operator()(member_removed) { root.setRemoved(); }
};

// The library asserts what is checked here.
void check_note(const raft_note& note) {
  require_on_wire(note.what <= raft_note::kind::fetch, "a note is of an unknown kind");
  if (note.what != raft_note::kind::append && note.what != raft_note::kind::piece) return;
  require_on_wire(note.term > 0 && note.index_term <= note.term, "a leader's term is too low");
  require_on_wire((note.index == 0) == (note.index_term == 0), "an index lacks its term");
  require_on_wire(note.what == raft_note::kind::append || !note.replicas.empty(),
                  "a snapshot has no replicas");
  if (note.entries.empty()) return;
  require_on_wire(note.entries.front()->term >= note.index_term && note.entries.back()->term <= note.term,
                  "the terms of entries fall");
}

group_note read_note(wire::RaftNote::Reader from, store_id sender) {
  raft_note note{.what = static_cast<raft_note::kind>(from.getKind()),
                 .peer = sender,
                 .term = from.getTerm(),
                 .index = from.getIndex(),
                 .index_term = from.getIndexTerm(),
                 .commit = from.getCommit(),
                 .rejected = from.getRejected(),
                 .acknowledged = from.getAcknowledged(),
                 .is_trial = from.getTrial(),
                 .is_handed_over = from.getHandedOver(),
                 .is_granted = from.getGranted(),
                 .offset = from.getOffset(),
                 .size = from.getSize()};
  if (from.hasEntries()) note.entries = from_wire(from.getEntries());
  if (from.hasReplicas()) note.replicas = from_wire(from.getReplicas());
  if (from.hasData()) note.data = octets_from(from.getData());
  check_note(note);
  return {{from.getGroupId()}, std::move(note)};
}

peer_message::content read_peer_content(wire::PeerFrame::Reader root, store_id sender) {
  switch (root.which()) {
    case wire::PeerFrame::NOTE: return read_note(root.getNote(), sender);
    case wire::PeerFrame::FORMING: {
      const auto from = root.getForming();
      return formation_status{from.getContent(), from.getListed(),       from.getStands(),
                              from.getRound(),   {from.getPromisedTo()}, from.getPromisedRound()};
    }
    case wire::PeerFrame::LEADER_ADDRESS: return leader_hint{octets_from(root.getLeaderAddress())};
    case wire::PeerFrame::START:
      require_on_wire(root.getStart().getStore() == sender.value, "a node speaks for another");
      return from_wire(root.getStart());
    case wire::PeerFrame::START_REFUSED: return start_refused{octets_from(root.getStartRefused())};
    case wire::PeerFrame::BATCH:
      require_on_wire(root.getBatch().getStore() == sender.value, "a node speaks for another");
      return from_wire(root.getBatch());
    case wire::PeerFrame::REMOVE: return remove_member{{root.getRemove()}};
    case wire::PeerFrame::REMOVAL_REFUSED:
      return removal_refused{{root.getRemovalRefused().getWho()},
                             octets_from(root.getRemovalRefused().getWhy())};
    case wire::PeerFrame::REMOVED: return member_removed{};
  }
  require_on_wire(false, "it is of an unknown kind");
  return {};
}

}  // namespace

frame to_frame(const peer_message& message) {
  return make_frame<wire::PeerFrame>([&message](wire::PeerFrame::Builder root) {
    root.setCluster(message.cluster.value);
    std::visit(peer_frame_writer{root}, message.what);
  });
}

result<peer_message> read_peer_message(const frame& from, store_id sender) {
  peer_message message;
  const auto read = read_frame<wire::PeerFrame>(from, [&message, sender](wire::PeerFrame::Reader root) {
    message.cluster = {root.getCluster()};
    message.what = read_peer_content(root, sender);
  });
  if (!read) return read.error();
  return message;
}

}  // namespace posthorn::cluster
