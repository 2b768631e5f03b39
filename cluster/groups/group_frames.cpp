#include "cluster/groups/group_frames.hpp"

#include "cluster/consensus/group_wire.hpp"

namespace posthorn::cluster {
namespace {

frame joined(tailed_message message) {
  if (message.tail.empty()) return {std::move(message.head)};
  const auto size = message.size();
  auto words = kj::heapArray<capnp::word>((size + sizeof(capnp::word) - 1) / sizeof(capnp::word));
  message.copy_to(words.asChars().begin());
  std::fill(words.asChars().begin() + size, words.asChars().end(), '\0');
  return {std::move(words)};
}

std::string_view octets_in(const frame& from) {
  return {from.head.asChars().begin(), from.head.asChars().size()};
}

}  // namespace

frame to_frame(const groups_frame& sent) {
  return joined(make_tailed<wire::GroupsFrame>([&sent](wire::GroupsFrame::Builder root, wire_tail* tail) {
    root.setMissesReceiver(sent.misses_receiver);
    root.setSentAt(sent.sent_at);
    root.setEcho(sent.echo);
    root.setWriteTime(static_cast<std::uint32_t>(sent.write_time.count()));
    root.setStoreBehind(sent.condition.is_store_behind);
    root.setStoreFull(sent.condition.is_store_full);
    root.setLogShort(sent.condition.is_log_short);
    root.setUnfit(sent.condition.is_unfit);
    root.setLeaving(sent.condition.is_leaving);
    root.setAsksToSpread(sent.orders.asks_to_spread);
    if (!sent.orders.placed.empty()) {
      auto placed = root.initPlaced(list_size(sent.orders.placed));
      for (unsigned i = 0; i < placed.size(); ++i) placed.set(i, sent.orders.placed[i].value);
    }
    if (!sent.damaged.empty()) {
      auto damaged = root.initDamaged(list_size(sent.damaged));
      for (unsigned i = 0; i < damaged.size(); ++i) damaged.set(i, sent.damaged[i].value);
    }
    if (!sent.checks.empty()) {
      auto checks = root.initChecks(list_size(sent.checks));
      for (unsigned i = 0; i < checks.size(); ++i) {
        checks[i].setGroupId(sent.checks[i].group.value);
        checks[i].setIndex(sent.checks[i].index);
        checks[i].setMessages(sent.checks[i].messages);
        checks[i].setHash(sent.checks[i].hash);
      }
    }
    auto notes = root.initNotes(list_size(sent.notes));
    for (unsigned i = 0; i < notes.size(); ++i) to_wire(sent.notes[i], notes[i], tail);
    if (!sent.claims) return;
    auto claims = root.initClaims(list_size(*sent.claims));
    for (unsigned i = 0; i < claims.size(); ++i) {
      const auto& one = (*sent.claims)[i];
      auto to = claims[i];
      to.setGroupId(one.group.value);
      to.setTerm(one.term);
      to.setCommit(one.commit);
      to.setSettled(one.is_settled);
      to.setWeight(one.mobility.weight);
      to.setLeadMayMove(one.mobility.lead_may_move);
      to.setReplicasMayMove(one.mobility.replicas_may_move);
      to.setChanging(one.mobility.is_changing);
      to.setHandingOver(one.mobility.is_handing_over);
      to_wire(one.replicas, to.initReplicas(list_size(one.replicas)));
      if (one.behind.empty()) continue;
      auto behind = to.initBehind(list_size(one.behind));
      for (unsigned place = 0; place < behind.size(); ++place) behind.set(place, one.behind[place].value);
    }
  }));
}

result<groups_frame> read_groups_frame(const frame& from, store_id sender) {
  groups_frame made;
  const auto fill = [&made, sender](wire::GroupsFrame::Reader root, std::string_view* tail) {
    made.misses_receiver = root.getMissesReceiver();
    made.sent_at = root.getSentAt();
    made.echo = root.getEcho();
    made.write_time = std::chrono::milliseconds{root.getWriteTime()};
    made.condition = {root.getStoreBehind(), root.getStoreFull(), root.getLogShort(), root.getUnfit(),
                      root.getLeaving()};
    for (const auto one : root.getNotes()) made.notes.push_back(from_wire(one, sender, tail));
    made.orders.asks_to_spread = root.getAsksToSpread();
    for (const auto group : root.getPlaced()) made.orders.placed.push_back({group});
    for (const auto group : root.getDamaged()) made.damaged.push_back({group});
    for (const auto one : root.getChecks())
      made.checks.push_back({{one.getGroupId()}, one.getIndex(), one.getMessages(), one.getHash()});
    if (!root.hasClaims()) return;
    made.claims.emplace();
    for (const auto one : root.getClaims()) {
      made.claims->push_back({{one.getGroupId()},
                              one.getTerm(),
                              one.getCommit(),
                              from_wire(one.getReplicas()),
                              one.getSettled(),
                              {one.getWeight(), one.getLeadMayMove(), one.getReplicasMayMove(),
                               one.getChanging(), one.getHandingOver()}});
      for (const auto store : one.getBehind()) made.claims->back().behind.push_back({store});
    }
  };
  if (const auto read = read_tailed<wire::GroupsFrame>(octets_in(from), fill); !read) return read.error();
  return made;
}

frame to_frame(const copy_frame& sent) {
  return joined(make_tailed<wire::CopyFrame>([&sent](wire::CopyFrame::Builder root, wire_tail* tail) {
    root.setGroupId(sent.group.value);
    root.setSerial(sent.serial);
    if (const auto* request = std::get_if<copy_request>(&sent.what)) {
      auto to = root.initRequest();
      to.setTerm(request->term);
      to.setIndexMin(request->index_min);
      to.setCarried(request->carried);
      to.setReceived(request->received);
      to.setName(as_data(request->name));
      to.setWindow(request->window);
      to.setTaken(request->taken);
      to.setKept(as_data(request->kept));
      return;
    }
    if (const auto* wanted = std::get_if<patch_request>(&sent.what)) {
      auto to = root.initPatchRequest();
      to.setPartition(wanted->partition.value);
      to.setBase(wanted->base);
      to.setGeneration(wanted->generation);
      to.setPosition(wanted->position);
      return;
    }
    if (const auto* response = std::get_if<patch_response>(&sent.what)) {
      root.setPatchResponse(response->data.size());
      tail->push_back(response->data);
      return;
    }
    const auto& piece = std::get<copy_piece>(sent.what);
    auto to = root.initPiece();
    to.setOutcome(static_cast<std::uint8_t>(piece.how));
    to.setBaseIndex(piece.base.index);
    to.setBaseTerm(piece.base.term);
    to.setBaseLeaseExtension(piece.base.lease_extension);
    to_wire(piece.base.replicas, to.initBaseReplicas(list_size(piece.base.replicas)));
    to.setSize(piece.data.size());
    to.setRest(piece.rest);
    to.setNumber(piece.number);
    to.setNext(as_data(piece.next));
    to_wire(piece.entries, to.initEntries(list_size(piece.entries)), tail);
    tail->push_back(piece.data);
  }));
}

result<copy_frame> read_copy_frame(const frame& from) {
  copy_frame made;
  const auto fill = [&made](wire::CopyFrame::Reader root, std::string_view* tail) {
    made.group = {root.getGroupId()};
    made.serial = root.getSerial();
    if (root.isRequest()) {
      const auto one = root.getRequest();
      made.what = copy_request{one.getTerm(),     one.getIndexMin(),          one.getCarried(),
                               one.getReceived(), octets_from(one.getName()), one.getWindow(),
                               one.getTaken(),    octets_from(one.getKept())};
      return;
    }
    if (root.isPatchRequest()) {
      const auto one = root.getPatchRequest();
      made.what = patch_request{{one.getPartition()}, one.getBase(), one.getGeneration(), one.getPosition()};
      return;
    }
    if (root.isPatchResponse()) {
      made.what = patch_response{std::string{take_from(tail, root.getPatchResponse())}};
      return;
    }
    require_on_wire(root.isPiece(), "it is of an unknown kind");
    const auto one = root.getPiece();
    copy_piece piece{.how = static_cast<copy_piece::outcome>(one.getOutcome()),
                     .rest = one.getRest(),
                     .base = {one.getBaseIndex(),
                              one.getBaseTerm(),
                              from_wire(one.getBaseReplicas()),
                              {},
                              one.getBaseLeaseExtension()},
                     .next = octets_from(one.getNext()),
                     .entries = from_wire(one.getEntries(), tail),
                     .number = one.getNumber()};
    piece.data = take_from(tail, one.getSize());
    made.what = std::move(piece);
  };
  if (const auto read = read_tailed<wire::CopyFrame>(octets_in(from), fill); !read) return read.error();
  return made;
}

}  // namespace posthorn::cluster
