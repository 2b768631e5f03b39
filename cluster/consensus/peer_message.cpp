#include "cluster/consensus/peer_message.hpp"

#include "cluster/consensus/group_wire.hpp"

namespace posthorn::cluster {
namespace {

struct peer_frame_writer {
  wire::PeerFrame::Builder root;

  void operator()(const group_note& sent) { to_wire(sent, root.initNote()); }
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
  void operator()(const member_start& start) {
    to_wire(start, start.is_standby ? root.initStandbyStart() : root.initStart());
  }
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

peer_message::content read_peer_content(wire::PeerFrame::Reader root, store_id sender) {
  switch (root.which()) {
    case wire::PeerFrame::NOTE: return from_wire(root.getNote(), sender);
    case wire::PeerFrame::FORMING: {
      const auto from = root.getForming();
      return formation_status{from.getContent(), from.getListed(),       from.getStands(),
                              from.getRound(),   {from.getPromisedTo()}, from.getPromisedRound()};
    }
    case wire::PeerFrame::LEADER_ADDRESS: return leader_hint{octets_from(root.getLeaderAddress())};
    case wire::PeerFrame::START:
    case wire::PeerFrame::STANDBY_START: {
      const auto start = root.isStart() ? root.getStart() : root.getStandbyStart();
      require_on_wire(start.getStore() == sender.value, "the sender does not match the message");
      return from_wire(start);
    }
    case wire::PeerFrame::START_REFUSED: return start_refused{octets_from(root.getStartRefused())};
    case wire::PeerFrame::BATCH:
      require_on_wire(root.getBatch().getStore() == sender.value, "the sender does not match the message");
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
