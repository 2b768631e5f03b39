#include "cluster/simulator/network.hpp"

#include <algorithm>

namespace posthorn::cluster::simulated {

void network::review_soon() const {
  for (auto* node : nodes) {
    if (node != nullptr) node->after(1ms + time.chance.up_to(5), [node] { node->review(0ms); });
  }
}

node_links::node_links(network& all, std::size_t place, node_identity self, ms down_after)
    : all_{all},
      place_{place},
      self_{std::move(self)},
      down_after_{down_after},
      booted_before_{10s + all.time.chance.up_to(100'000)},
      sessions_(all.nodes.size()) {}

node_links::~node_links() { node_links::stop(); }

// --- the thread ---

void node_links::start() {
  all_.nodes[place_] = this;
  all_.without_power.erase(place_);
  beat();
}

void node_links::stop() {
  if (std::exchange(is_stopped_, true)) return;
  all_.nodes[place_] = nullptr;
  for (std::size_t with = 0; with < sessions_.size(); ++with) end_session(with);
  posted_.clear();
  timers_.clear();
  all_.review_soon();
}

void node_links::post(task work) {
  if (!is_stopped_) posted_.push_back(std::move(work));
}

void node_links::after(ms delay, task work) {
  if (!is_stopped_) timers_.emplace(all_.time.now + delay, std::move(work));
}

ms node_links::next_work() const {
  if (!posted_.empty()) return all_.time.now;
  return timers_.empty() ? ms::max() : timers_.begin()->first;
}

void node_links::step() {
  const bool is_due = !timers_.empty() && timers_.begin()->first <= all_.time.now;
  if (is_due && (posted_.empty() || all_.time.chance.one_in(2)))
    return timers_.extract(timers_.begin()).mapped()();
  const auto work = std::move(posted_.front());
  posted_.pop_front();
  work();
}

// --- sessions ---

void node_links::beat() {
  after(200ms, [this] {
    review(200ms);
    beat();
  });
}

node_links* node_links::other_end(std::size_t place) const {
  auto* other = all_.nodes[place];
  const auto& out = sessions_[place].out;
  return other != nullptr && out && other->sessions_[place_].in == out ? other : nullptr;
}

bool node_links::is_up_with(std::size_t place) const {
  return sessions_[place].is_up && other_end(place) != nullptr;
}

void node_links::review(ms passed) {
  for (std::size_t with = 0; with < sessions_.size(); ++with) {
    if (with == place_) continue;
    auto& known = sessions_[with];
    auto* other = all_.nodes[with];
    const bool runs = other != nullptr && !other->is_frozen, passes = all_.passes(place_, with);
    const bool is_heard = runs && other_end(with) != nullptr && !all_.cuts.contains({with, place_});
    known.silence = is_heard ? 0ms : known.silence + passed;
    if (known.silence > down_after_) end_session(with);
    for (const bool by_bulk : {false, true}) {
      if (known.in && !(*known.in)[by_bulk].packets.empty())
        after(all_.time.chance.up_to(20), [this, with, by_bulk] { receive(with, by_bulk); });
    }
    const bool is_refused =
        passes ? other == nullptr && !all_.without_power.contains(with) : all_.cuts_refuse;
    if (is_refused && known.is_up) {
      // Nothing comes by a connection that is closed.
      if (passes) *known.in = {};
      tell(&listener::on_refused, known.number);
    }
    if (!runs || !passes || std::find(dialed_.begin(), dialed_.end(), other->self_.address) == dialed_.end())
      continue;
    if (all_.time.now < all_.connects_at[std::minmax(place_, with)]) continue;
    if (other_end(with) == nullptr) connect(*other);
    if (!std::exchange(known.is_dial_told, true)) peers_.on_dialed(known.peer.address, known.peer.store);
  }
}

void node_links::connect(node_links& other) {
  end_session(other.place_);
  other.end_session(place_);
  const auto in = std::make_shared<lanes>(), out = std::make_shared<lanes>();
  sessions_[other.place_] = {in, out, other.self_};
  other.sessions_[place_] = {out, in, self_};
  all_.time.say(self_.name + " has a session with " + other.self_.name);
  peers_.on_up(other.self_);
  other.peers_.on_up(self_);
  review_service(other.place_);
  other.review_service(place_);
}

void node_links::end_session(std::size_t with) {
  const auto last = std::exchange(sessions_[with], {});
  if (!last.in) return;
  all_.time.say(self_.name + " ends its session with " + last.peer.name);
  for (auto& one : *last.out)
    one.packets.resize(all_.passes(place_, with) ? all_.time.chance.below(one.packets.size() + 1) : 0);
  if (last.is_up) {
    up_.erase(last.number);
    tell(&listener::on_down, last.number);
  }
  peers_.on_down(last.peer.store);
}

void node_links::review_service(std::size_t with) {
  auto& known = sessions_[with];
  if (!known.in) return;
  const auto member = std::find_if(members_.begin(), members_.end(),
                                   [&](const auto& one) { return one.store == known.peer.store; });
  const bool is_served = is_serving_ && member != members_.end();
  if (known.ours == service::withdrawn && is_served) return end_session(with);
  if (is_served != (known.ours == service::given)) {
    known.ours = is_served ? service::given : service::withdrawn;
    if (is_served) known.number = member->number;
    for (const bool by_bulk : {false, true}) carry(with, by_bulk, {.notice = known.ours});
  }
  const bool is_mutual = is_served && known.theirs == service::given;
  if (std::exchange(known.is_up, is_mutual) == is_mutual) return;
  up_.erase(known.number);
  if (is_mutual) up_[known.number] = with;
  tell(is_mutual ? &listener::on_up : &listener::on_down, known.number);
}

void node_links::tell(std::function<void(node_number)> listener::*event, node_number about) {
  for (const auto& [which, told] : listeners_) {
    if (told.*event) (told.*event)(about);
  }
}

void node_links::dial(std::vector<std::string> addresses) {
  dialed_ = std::move(addresses);
  after(all_.time.chance.up_to(5), [this] { review(0ms); });
}

void node_links::set_members(cluster_id cluster, std::vector<numbered_store> members) {
  self_.cluster = cluster;
  members_ = std::move(members);
  if (is_serving_) serve();
}

void node_links::serve() {
  is_serving_ = true;
  for (std::size_t with = 0; with < sessions_.size(); ++with) post([this, with] { review_service(with); });
}

void node_links::drop(node_number, const std::string& reason) {
  all_.time.fail("nodes understand each other", reason);
}

std::vector<link_figures> node_links::figures() const {
  std::vector<link_figures> out;
  for (std::size_t with = 0; with < sessions_.size(); ++with) {
    if (sessions_[with].in)
      out.push_back({sessions_[with].peer, other_end(with) != nullptr, 2 * all_.delay_between(place_, with)});
  }
  return out;
}

// --- frames ---

bool node_links::has_mishap() const {
  return all_.mishap_odds != 0 && all_.time.chance.one_in(all_.mishap_odds);
}

void node_links::send_to_peer(store_id to, frame what) {
  const auto found = std::find_if(sessions_.begin(), sessions_.end(),
                                  [to](const auto& one) { return one.peer.store == to; });
  if (found == sessions_.end() || !found->out || has_mishap()) return;
  const auto place = static_cast<std::size_t>(found - sessions_.begin());
  if (has_mishap()) {
    auto copy = kj::heapArray<capnp::word>(what.head.size());
    std::copy(what.head.asBytes().begin(), what.head.asBytes().end(), copy.asBytes().begin());
    carry(place, false, {.what = {std::move(copy)}});
  }
  carry(place, false, {.what = std::move(what)});
}

void node_links::send(node_number to, topic which, frame what) {
  const auto found = up_.find(to);
  if (found == up_.end() || is_stopped_) return;
  if (which == topic::groups && all_.on_groups_frame) all_.on_groups_frame(place_, found->second, what);
  carry(found->second, is_bulk(which), {which, std::move(what)});
}

bool node_links::has_room(node_number to, topic which) const {
  const auto found = up_.find(to);
  return found != up_.end() && !(*sessions_[found->second].out)[is_bulk(which)].is_full;
}

void node_links::carry(std::size_t to, bool by_bulk, packet what) {
  if (is_stopped_) return;
  auto& time = all_.time;
  auto& way = (*sessions_[to].out)[by_bulk];
  what.size = what.what.head.asBytes().size();
  for (const auto& one : what.what.envelopes) what.size += one->footprint();
  what.arrival =
      time.now + all_.delay_between(place_, to) + time.chance.up_to(has_mishap() ? 250 : all_.delay_max);
  way.size += what.size;
  way.is_full = way.is_full || way.size > all_.window_size;
  if (auto* other = other_end(to))
    other->after(what.arrival - time.now,
                 [other, from = static_cast<unsigned>(place_), by_bulk] { other->receive(from, by_bulk); });
  way.packets.push_back(std::move(what));
}

void node_links::receive(std::size_t from, bool by_bulk) {
  auto& known = sessions_[from];
  while (known.in && !all_.cuts.contains({from, place_})) {
    auto& way = (*known.in)[by_bulk];
    if (way.packets.empty() || way.packets.front().arrival > all_.time.now) return;
    auto come = std::move(way.packets.front());
    way.packets.pop_front();
    way.size -= come.size;
    known.silence = 0ms;
    if (auto* other = other_end(from); other != nullptr && way.is_full)
      other->post([other, to = place_, by_bulk] { other->on_room(to, by_bulk); });
    if (come.notice != service::not_yet) {
      known.theirs = std::max(known.theirs, come.notice);
      review_service(from);
    } else if (!come.about) {
      peers_.on_frame(known.peer.store, std::move(come.what));
    } else if (const auto& told = listeners_[*come.about].on_frame; known.is_up && told) {
      told(known.number, std::move(come.what));
    }
  }
}

void node_links::on_room(std::size_t to, bool by_bulk) {
  const auto& known = sessions_[to];
  if (!known.out) return;
  auto& way = (*known.out)[by_bulk];
  if (way.size > all_.window_size / 2 || !std::exchange(way.is_full, false)) return;
  for (const auto& [which, told] : listeners_) {
    if (known.is_up && is_bulk(which) == by_bulk && told.on_room) told.on_room(known.number);
  }
}

}  // namespace posthorn::cluster::simulated
