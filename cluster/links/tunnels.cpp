#include "cluster/links/tunnels.hpp"

#include "base/backoff.hpp"

#include <algorithm>

namespace posthorn::cluster::linking {
namespace {

constexpr std::size_t tunnel_count_max = 256;
// Each attempt costs a handshake, which an overloaded node can least afford.
constexpr std::chrono::milliseconds tunnel_delay_min{500}, tunnel_delay_max{2000};

}  // namespace

void tunnels::address(wire::TunnelFrame::Builder root, const route& to) {
  root.setSource(to.source.value);
  root.setTarget(to.target.value);
  root.setTunnel(to.id);
  root.setLane(static_cast<std::uint8_t>(to.lane_index));
}

peer* tunnels::neighbour(store_id store, std::size_t lane_index) {
  auto* known = peers_.find(store);
  const auto* carrier = known != nullptr ? known->now.connections.at(lane_index).get() : nullptr;
  return carrier != nullptr && !carrier->is_in_tunnel() ? known : nullptr;
}

// --- opening ---

bool tunnels::lacks_connection(store_id target, std::size_t lane_index) {
  const auto* known = peers_.find(target);
  return known != nullptr ? known->now.connections.at(lane_index) == nullptr
                          : peers_.lacks_connection(target, lane_index);
}

void tunnels::pass_time(std::chrono::microseconds passed, const std::vector<links::numbered_store>& members) {
  for (const auto& [key, one] : open_) {
    if (one.inner->is_shaking_hands()) one.inner->pass_time(passed, peers_.silence_max());
    if (one.inner->is_closed()) send_close(one.out, one.relay);
  }
  std::erase_if(open_, [](const auto& one) { return one.second.inner->is_closed(); });
  auto before = std::exchange(outages_, {});
  for (const auto& member : members) {
    for (std::size_t index = 0; index < lane_count; ++index) {
      if (!lacks_connection(member.store, index)) continue;
      auto& its = outages_[{member.store, index}] = before[{member.store, index}];
      const auto is_attempt = [&](const auto& one) {
        return one.second.is_ours && one.first.first == member.store && one.second.out.lane_index == index;
      };
      its.waited += passed;
      const auto delay =
          backoff_delay(tunnel_delay_min, static_cast<std::uint32_t>(its.attempt_count), tunnel_delay_max);
      if (its.waited < delay || std::any_of(open_.begin(), open_.end(), is_attempt)) continue;
      its.waited = {};
      open(member.store, index, its.attempt_count++);
    }
  }
}

// The nearest relay is tried first.
void tunnels::open(store_id target, std::size_t lane_index, std::size_t attempt) {
  std::vector<std::pair<std::chrono::microseconds, store_id>> relays;
  for (const auto& [store, one] : peers_.all()) {
    if (neighbour(store, lane_index) != nullptr)
      relays.emplace_back(one.shared.lane_at(small_lane).round_trip(), store);
  }
  if (relays.empty()) return;
  // Later attempts go by store ids, whose order does not vary.
  const auto relay = attempt == 0 ? std::min_element(relays.begin(), relays.end())->second
                                  : relays[attempt % relays.size()].second;
  // During a rotation of the secret, each round of the relays tries the other one.
  begin({{self_, target, ++last_id_, lane_index}, relay, true}, attempt / relays.size());
}

void tunnels::begin(const tunnel& made, std::size_t key_index) {
  const tunnel_key key{made.out.target, made.out.id};
  const auto lane_wanted = made.is_ours ? std::optional{made.out.lane_index} : std::nullopt;
  const auto inner =
      std::make_shared<connection>(context_, tcp::socket{loop_.io()}, lane_wanted, nullptr, key_index);
  open_.emplace(key, made).first->second.inner = inner;
  inner->begin_in_tunnel([this, key](std::string_view data) {
    auto& through = open_.at(key);
    data = data.substr(0, window_size - (through.sent - through.acknowledged));
    if (!data.empty()) send(through, data);
    return data.size();
  });
}

// --- frames ---

// A frame is lost if a session with the relay ends. The offset of the next one shows that.
void tunnels::send(tunnel& through, std::string_view data) {
  auto made = make_frame<wire::TunnelFrame>([&](wire::TunnelFrame::Builder root) {
    address(root, through.out);
    root.setOpens(through.is_ours && through.sent == 0);
    root.setOffset(through.sent);
    root.setReceived(through.received);
    if (!data.empty()) root.setData(as_data(data));
  });
  through.sent += data.size();
  through.reported = through.received;
  if (auto* relay = neighbour(through.relay, through.out.lane_index))
    relay->send(through.out.lane_index, {channel, std::move(made)});
}

void tunnels::send_close(const route& to, store_id relay) {
  auto* next = neighbour(relay, to.lane_index);
  if (next == nullptr) return;
  next->send(to.lane_index, {channel, make_frame<wire::TunnelFrame>([&](wire::TunnelFrame::Builder root) {
                               address(root, to);
                               root.setCloses(true);
                             })});
}

result<void> tunnels::on_frame(peer& from, frame what) {
  route back;
  bool closes = false;
  std::size_t size = 0;
  const auto read = read_frame<wire::TunnelFrame>(what, [&](wire::TunnelFrame::Reader root) {
    back = {{root.getTarget()}, {root.getSource()}, root.getTunnel(), root.getLane()};
    closes = root.getCloses();
    size = root.getData().size();
  });
  if (!read) return read.error();
  const auto sender = from.who.node.store;
  if (back.lane_index >= lane_count || size > window_size || (back.source != self_ && back.target != sender))
    return corrupted("it sent an invalid frame for a tunnel");
  if (back.source == self_) {
    // The inner connection calls listeners, which must not run within a call of the outer one.
    loop_.post([this, back, sender, kept = std::make_shared<frame>(std::move(what))] {
      static_cast<void>(
          read_frame<wire::TunnelFrame>(*kept, [&](auto root) { receive(back, sender, root); }));
    });
  } else if (auto* next = neighbour(back.source, back.lane_index)) {
    next->send(back.lane_index, {channel, std::move(what)});
  } else if (!closes) {
    send_close(back, sender);
  }
  return {};
}

void tunnels::receive(const route& back, store_id relay, wire::TunnelFrame::Reader root) {
  const tunnel_key key{back.target, back.id};
  if (root.getOpens() && !open_.contains(key) && open_.size() < tunnel_count_max) begin({back, relay});
  const auto found = open_.find(key);
  if (found == open_.end()) {
    if (!root.getCloses()) send_close(back, relay);
    return;
  }
  auto& through = found->second;
  if (root.getCloses() || root.getOffset() != through.received) return through.inner->leave_tunnel();
  const bool was_full = through.sent - through.acknowledged == window_size;
  through.acknowledged = std::clamp(root.getReceived(), through.acknowledged, through.sent);
  const auto data = root.getData();
  through.received += data.size();
  through.inner->on_tunnel_data(std::as_bytes(std::span{data.begin(), data.size()}));
  if (was_full) through.inner->on_tunnel_room();
  if (through.received - through.reported >= window_size / 4) send(through, {});
}

// A new tunnel is left out, because it may only have been quicker than a direct connection.
std::string tunnels::relay_to(store_id other) const {
  for (const auto& [key, one] : open_) {
    if (key.first == other && one.inner->yields_to_direct() && !one.inner->is_shaking_hands() &&
        !one.inner->is_closed())
      return peers_.all().at(one.relay).who.node.name;
  }
  return {};
}

}  // namespace posthorn::cluster::linking
