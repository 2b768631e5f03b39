#include "cluster/actors/remote_watches.hpp"

#include <utility>

namespace posthorn::cluster {

namespace {

void write_tree_event(const event& what, wire::PlainFrame::Event::Builder to) {
  to.setAt(what.at);
  to.setPath(as_data(what.path));
  to.setKind(static_cast<std::uint8_t>(what.kind));
  to.setExitKind(static_cast<std::uint8_t>(what.why.kind));
  to.setReason(as_data(std::string_view{what.why.reason}.substr(0, packed_message::size_max)));
  to.setRestarts(what.restarts);
  to.setDroppedBefore(what.dropped_before);
}

}  // namespace

remote_watches::remote_watches(std::shared_ptr<actor_network> network, event_bus& bus)
    : network_{std::move(network)}, bus_{bus} {
  starts_ = bus_.subscribe(
      {.below = "/user", .kinds = {event_kind::started, event_kind::restarted}},
      [this, way = network_](const event& what) {
        way->post([this, path = what.path] { on_started(path); });
      },
      event_bus::hearing::at_once);
}

void remote_watches::close() {
  starts_.cancel();
  references_.clear();
  watches_.clear();
}

// --- the node that watches ----------------------------------------------------------------------------------------

std::shared_ptr<void> remote_watches::lifetime_of(std::uint64_t id, std::shared_ptr<void> kept) {
  return {nullptr, [this, id, way = network_, held = std::move(kept)](void*) {
            way->post([this, id] { forget(id); });
          }};
}

std::shared_ptr<detail::user_actor> remote_watches::follow(const std::string& node, const std::string& path) {
  const auto id = network_->next_id();
  const auto entry = std::make_shared<detail::user_actor>(node + ":" + path);
  network_->post([this, id, which = own_reference{node, path, entry}] {
    references_.emplace(id, which);
    if (auto* to = network_->session_with(which.node))
      to->send(id, [&which](auto out) { out.setFollow(as_data(which.path)); });
  });
  return {lifetime_of(id, entry), entry.get()};
}

subscription remote_watches::watch(const std::string& node, const event_filter& filter,
                                   event_bus::callback tell) {
  const auto id = network_->next_id();
  auto out = bus_.subscribe(
      filter, [told = std::move(tell), lifetime = lifetime_of(id)](const event& what) { told(what); },
      node.empty() ? event_bus::hearing::in_its_thread : event_bus::hearing::by_feed);
  network_->post([this, id, which = own_watch{node, filter, bus_.feed_of(out)}] {
    watches_.emplace(id, which);
    for (const auto& [name, to] : network_->sessions) {
      if (which.is_of(*to)) announce(*to, id, which);
    }
  });
  return out;
}

void remote_watches::announce(actor_session& to, std::uint64_t id, const own_watch& which) {
  to.send(id, [&filter = which.filter](auto out) {
    out.initWatch().setBelow(as_data(filter.below));
    auto kinds = out.getWatch().initKinds(static_cast<unsigned>(filter.kinds.size()));
    for (unsigned index = 0; index < kinds.size(); ++index)
      kinds.set(index, static_cast<std::uint8_t>(filter.kinds[index]));
  });
}

void remote_watches::forget(std::uint64_t id) {
  if (const auto gone = references_.extract(id)) {
    if (auto* to = network_->session_with(gone.mapped().node))
      to->send(id, [&gone](auto out) { out.setUnfollow(as_data(gone.mapped().path)); });
  }
  if (const auto gone = watches_.extract(id)) {
    for (const auto& [name, to] : network_->sessions) {
      if (gone.mapped().is_of(*to)) to->send(id, [](auto out) { out.setUnwatch(); });
    }
  }
}

void remote_watches::on_up(actor_session& with) {
  for (const auto& [id, which] : references_) {
    if (which.node == with.name())
      with.send(id, [&path = which.path](auto out) { out.setFollow(as_data(path)); });
  }
  for (const auto& [id, which] : watches_) {
    if (!which.is_of(with)) continue;
    announce(with, id, which);
    which.feed({network_->node.clock.date(), "/", event_kind::started, {}, 0, 0, with.name()});
  }
}

void remote_watches::on_down(const actor_session& with) {
  interests_.erase(with.name());
  const failure why{exit_kind::error, with.is_down_text()};
  for (const auto& [id, which] : watches_) {
    if (which.is_of(with))
      which.feed({network_->node.clock.date(), "/", event_kind::failed, why, 0, 0, with.name()});
  }
}

void remote_watches::on_stands(actor_session& from, std::uint64_t id, std::uint64_t actor) {
  auto handle = from.borrow(actor);
  if (const auto found = references_.find(id); found != references_.end())
    found->second.entry->come(std::move(handle));
}

void remote_watches::on_event(const actor_session& from, std::uint64_t id,
                              wire::PlainFrame::Event::Reader told) {
  const auto found = watches_.find(id);
  const auto kind = static_cast<event_kind>(told.getKind());
  const auto how = static_cast<exit_kind>(told.getExitKind());
  // A later version may have more kinds.
  if (found == watches_.end() || kind > event_kind::overran || how > exit_kind::overrun) return;
  found->second.feed({told.getAt(),
                      text_of(told.getPath()),
                      kind,
                      {how, text_of(told.getReason())},
                      told.getRestarts(),
                      told.getDroppedBefore(),
                      from.name()});
}

// --- the node that is watched -------------------------------------------------------------------------------------

void remote_watches::on_follow(actor_session& from, std::uint64_t id, const std::string& path) {
  interests_[from.name()].paths.emplace(path, id);
  tell_who_stands(from, id, path);
}

void remote_watches::on_unfollow(const actor_session& from, std::uint64_t id, const std::string& path) {
  interests_[from.name()].paths.erase({path, id});
}

void remote_watches::on_started(const std::string& path) {
  for (const auto& [node, wanted] : interests_) {
    for (auto one = wanted.paths.lower_bound({path, 0}); one != wanted.paths.end() && one->first == path;
         ++one)
      tell_who_stands(*network_->session_with(node), one->second, path);
  }
}

void remote_watches::tell_who_stands(actor_session& to, std::uint64_t id, const std::string& path) {
  if (const auto found = network_->find_own(path))
    to.send(id, [&](auto out) { out.setStands(to.lend(found->get())); });
}

void remote_watches::on_watch(actor_session& from, std::uint64_t id, wire::PlainFrame::Watch::Reader wanted) {
  event_filter filter{.below = text_of(wanted.getBelow())};
  for (const auto kind : wanted.getKinds()) filter.kinds.push_back(static_cast<event_kind>(kind));
  auto tell = [to = from.shared_from_this(), id,
               dropped = std::make_shared<std::atomic<std::uint64_t>>(0)](event what) {
    what.dropped_before = dropped->exchange(0);
    const bool fits =
        to->post_if_room(what.path.size() + what.why.reason.size(), [id, what](actor_session& session) {
          session.send(id, [&what](auto out) { write_tree_event(what, out.initEvent()); });
        });
    if (!fits) *dropped += what.dropped_before + 1;
  };
  interests_[from.name()].events[id] =
      bus_.subscribe(std::move(filter), std::move(tell), event_bus::hearing::at_once);
}

void remote_watches::on_unwatch(const actor_session& from, std::uint64_t id) {
  interests_[from.name()].events.erase(id);
}

}  // namespace posthorn::cluster
