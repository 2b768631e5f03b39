#include "cluster/links/handshake_message.hpp"

#include "base/readable_text.hpp"
#include "cluster/links/link.capnp.h"

#include <boost/endian/conversion.hpp>

#include <cstring>

namespace posthorn::cluster::linking {
namespace {

constexpr std::size_t greeting_size_max = 4096;

struct greeting_filler {
  wire::LinkGreeting::Builder root;

  void operator()(const hello& from) {
    auto to = root.initHello();
    to.setVersionMin(from.version_min);
    to.setVersionMax(from.version_max);
    to.setName(as_data(from.node.name));
    to.setAddress(as_data(from.node.address));
    to.setStore(from.node.store.value);
    to.setIncarnation(from.node.incarnation);
    to.setCluster(from.node.cluster.value);
    to.setProcess(from.process);
    to.setLane(static_cast<std::uint8_t>(from.lane_index));
  }
  void operator()(const offer& from) {
    auto to = root.initOffer();
    to.setSession(from.session);
    to.setConnection(from.connection);
    to.setIsOpen(from.is_open);
    to.setIsConnected(from.is_connected);
  }
  void operator()(const choice& from) {
    auto to = root.initChoice();
    to.setSession(from.session);
    to.setConnection(from.connection);
  }
  void operator()(const spare&) { root.setSpare(); }
  void operator()(const rejection& from) { root.setRefusal(as_data(from.words)); }
};

std::optional<handshake_message> greeting_of(wire::LinkGreeting::Reader root) {
  switch (root.which()) {
    case wire::LinkGreeting::HELLO: {
      const auto from = root.getHello();
      node_identity node{text_of(from.getName()), text_of(from.getAddress()), store_id{from.getStore()},
                         from.getIncarnation(), cluster_id{from.getCluster()}};
      return hello{std::move(node), from.getProcess(), from.getLane(), from.getVersionMin(),
                   from.getVersionMax()};
    }
    case wire::LinkGreeting::OFFER: {
      const auto from = root.getOffer();
      return offer{from.getSession(), from.getConnection(), from.getIsOpen(), from.getIsConnected()};
    }
    case wire::LinkGreeting::CHOICE:
      return choice{root.getChoice().getSession(), root.getChoice().getConnection()};
    case wire::LinkGreeting::SPARE: return spare{};
    case wire::LinkGreeting::REFUSAL: return rejection{one_line(text_of(root.getRefusal()))};
  }
  return std::nullopt;
}

std::string versions_of(const hello& one) {
  if (one.version_min == one.version_max) return "version " + std::to_string(one.version_min);
  return "versions " + std::to_string(one.version_min) + " to " + std::to_string(one.version_max);
}

}  // namespace

std::string encode(const handshake_message& message) {
  const auto made =
      make_frame<wire::LinkGreeting>([&](auto root) { std::visit(greeting_filler{root}, message); });
  const auto octets = made.head.asChars();
  const boost::endian::little_uint32_t size = static_cast<std::uint32_t>(octets.size());
  return std::string{reinterpret_cast<const char*>(&size), sizeof size}.append(octets.begin(), octets.size());
}

result<std::optional<handshake_message>> take_greeting(std::string& octets) {
  constexpr std::size_t prefix = 4;
  std::optional<handshake_message> taken;
  if (octets.size() < prefix) return taken;
  const std::size_t size =
      boost::endian::load_little_u32(reinterpret_cast<const unsigned char*>(octets.data()));
  const auto unreadable = refused("its handshake cannot be read: does it run the same release of Posthorn?");
  if (size == 0 || size > greeting_size_max || size % sizeof(capnp::word) != 0) return unreadable;
  if (octets.size() < prefix + size) return taken;
  frame aligned{kj::heapArray<capnp::word>(size / sizeof(capnp::word))};
  std::memcpy(aligned.head.asBytes().begin(), octets.data() + prefix, size);
  octets.erase(0, prefix + size);
  const auto read = read_frame<wire::LinkGreeting>(aligned, [&](auto root) { taken = greeting_of(root); });
  if (!read || !taken) return unreadable;
  return taken;
}

std::string described(const node_identity& node) {
  return one_line(in_quotes(node.name) + " at " + node.address);
}

std::string words_for_copy(const node_identity& one, const node_identity& other) {
  return described(one) + " and " + described(other) +
         " run on copies of one data directory: stop the copy, and start it with an empty directory";
}

result<void> check_match(const hello& ours, const hello& theirs) {
  if (theirs.version_min > ours.version_max || theirs.version_max < ours.version_min) {
    return refused(described(theirs.node) + " speaks " + versions_of(theirs) +
                   " of the protocol between nodes, and this node " + versions_of(ours) + ": upgrade " +
                   (theirs.version_min > ours.version_max ? "this" : "that") + " node");
  }
  if (theirs.lane_index >= lane_count) return refused("it requests an unknown connection type");
  if (ours.node.cluster != cluster_id{} && theirs.node.cluster != cluster_id{} &&
      ours.node.cluster != theirs.node.cluster) {
    return refused(described(theirs.node) +
                   " belongs to another cluster: correct --cluster-nodes, or move a node over with `posthorn "
                   "cluster leave` and `posthorn cluster join`");
  }
  if (ours.node.store == theirs.node.store && ours.process != theirs.process)
    return refused(words_for_copy(ours.node, theirs.node));
  return {};
}

}  // namespace posthorn::cluster::linking
