#include "cluster/links/peers.hpp"

#include "base/fault_injection.hpp"
#include "base/readable_text.hpp"
#include "cluster/links/loop.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn::cluster::linking {

namespace {

// Leaves both as they are if it throws.
void append_frames(std::vector<addressed_frame>& to, std::vector<addressed_frame>& from) {
  to.reserve(to.size() + from.size());
  std::move(from.begin(), from.end(), std::back_inserter(to));
  from.clear();
}

}  // namespace

void peer::send(std::size_t lane_index, addressed_frame what) {
  auto& frames = shared.lane_at(lane_index);
  frames.push(std::move(what));
  if (!frames.has_room()) now.was_full.at(lane_index) = true;
  if (const auto& carrier = now.connections.at(lane_index)) carrier->flush_soon();
}

peer* peers::find(store_id store) {
  const auto found = peers_.find(store);
  return found != peers_.end() && found->second.shared.is_open() ? &found->second : nullptr;
}

bool peers::lacks_connection(store_id store, std::size_t lane_index) {
  if (const auto* known = find(store)) {
    const auto& carrier = known->now.connections.at(lane_index);
    return carrier == nullptr || carrier->yields_to_direct();
  }
  return lane_index == small_lane && store != self_.node.store && !is_closing_;
}

void peers::on_secure(connection& from) {
  auto ours = self_;
  ours.lane_index = from.lane_index();
  from.say(ours);
}

void peers::on_hello(connection& from) {
  const auto& theirs = from.other();
  const auto store = theirs.node.store;
  if (const auto matched = check_match(self_, theirs); !matched) {
    if (auto* known = find(store); known != nullptr && known->who.process == theirs.process)
      end(*known, severity::info, matched.error().text);
    if (told_.on_mismatch) told_.on_mismatch(theirs.node);
    return from.linger(matched.error());
  }
  if (store == self_.node.store || store == store_id{}) return from.linger(store);
  auto& known = peers_[store];
  if (known.who.process != theirs.process) {
    if (turns_rival_away(known, from)) return;
    end(known, severity::info, "it has restarted");
    known = peer{};
    known.who = theirs;
  }
  if (is_closing_ && !known.shared.is_open())
    return from.linger(error{errc::unreachable, "this node is stopping"});
  if (const auto carrier = known.now.connections.at(from.lane_index());
      carrier && carrier->yields_to_direct() && !from.is_in_tunnel())
    carrier->leave_tunnel();
  if (self_.node.store > store) from.say(known.shared.offer_for(from.lane_index()));
}

// A new process with a known store is a restart if the old one falls silent, and a copy if that goes on talking.
bool peers::turns_rival_away(peer& known, connection& from) {
  auto& state = known.now;
  const auto now = time_since_boot();
  if (std::exchange(state.rival, from.other().process) != from.other().process) {
    state.rival_since = now;
    state.is_rival_a_copy = false;
  }
  if (known.has_connection() && now - state.rival_since > 2 * silence_max()) state.is_rival_a_copy = true;
  if (state.is_rival_a_copy) {
    const auto words = words_for_copy(known.who.node, from.other().node);
    from.say(rejection{words});
    from.linger(refused(words));
    return true;
  }
  if (!known.has_connection()) return false;
  from.linger(error{errc::unreachable, "another process with its store is still connected"});
  return true;
}

void peers::on_greeting(connection& from, const handshake_message& message) {
  if (std::holds_alternative<hello>(message)) return on_hello(from);
  if (const auto* no = std::get_if<rejection>(&message)) return from.linger(refused(no->words));
  const auto store = from.other().node.store;
  auto& known = peers_.at(store);
  if (known.who.process != from.other().process)
    return from.linger(error{errc::unreachable, "it has restarted"});
  // This node may have joined a cluster since the hello.
  if (const auto matched = check_match(self_, from.other()); !matched) return from.linger(matched.error());
  const auto* offered = std::get_if<offer>(&message);
  if ((offered != nullptr) != (self_.node.store < store))
    return from.linger(refused("its handshake is out of order"));
  std::optional<choice> chosen;
  if (offered != nullptr) chosen = known.shared.choose(from.lane_index(), *offered);
  if (const auto* theirs = std::get_if<choice>(&message)) chosen = *theirs;
  if (chosen && is_closing_ && known.shared.begins_anew(*chosen)) {
    end(known, severity::debug, "this node is stopping");
    chosen.reset();
  }
  if (offered != nullptr) from.say(chosen ? handshake_message{*chosen} : handshake_message{spare{}});
  if (!chosen || known.shared.is_outdated(from.lane_index(), *chosen)) return from.linger(store);
  follow(known, from, *chosen);
}

void peers::follow(peer& with, connection& from, const choice& chosen) {
  const auto index = from.lane_index();
  const bool is_new = with.shared.begins_anew(chosen);
  if (is_new) end_for_fault(with, "it has closed the link; see its log for the reason");
  if (const auto old = std::exchange(with.now.connections.at(index), from.shared_from_this())) old->close();
  if (chosen.connection > 1) ++with.reconnects;
  with.shared.follow(index, chosen);
  try {
    from.carry(with.shared.lane_at(index), with.counted);
    if (is_new) {
      with.who = from.other();
      log_(with.has_failed ? severity::debug : severity::info,
           "the link to " + described(with.who.node) + " is up");
      with.has_failed = false;
      told_.on_begun(with);
    }
    told_.on_connections_changed(with);
  } catch (...) {
    end_after_exception(with);
  }
}

void peers::on_frames(connection& from, std::vector<addressed_frame>& arrived) {
  auto& with = peers_.at(from.other().node.store);
  const auto index = from.lane_index();
  with.now.silence.at(index) = {};
  if (auto& earlier = with.now.unhandled.at(index); !earlier.empty()) {
    append_frames(earlier, arrived);
    arrived.swap(earlier);
  }
  if (!arrived.empty()) {
    fault_site("link.frames", with.who.node.name);
    with.now.failures.at(index).reading = 0;
  }
  try {
    for (auto& one : arrived) {
      if (!with.shared.is_open() || with.now.is_dropped) return;
      told_.on_frame(with, one);
    }
    if (with.shared.lane_at(index).has_room() && std::exchange(with.now.was_full.at(index), false))
      told_.on_room(with, index);
  } catch (...) {
    end_after_exception(with);
  }
}

// The next connection reads from the start of a frame, and writes from the position that the other side reports. So the lane
// does not depend on the step that the exception has interrupted.
void peers::on_exception(connection& from, direction during, std::vector<addressed_frame>& unhandled) {
  auto& with = peers_.at(from.other().node.store);
  auto& frames = with.shared.lane_at(from.lane_index());
  auto& failures = with.now.failures.at(from.lane_index());
  if (std::exchange(failures.acknowledged, frames.acknowledged_count()) != frames.acknowledged_count())
    failures.writing = 0;
  if (++(during == direction::reading ? failures.reading : failures.writing) == failures_max)
    return end_after_exception(with);
  frames.discard_partial_frame();
  append_frames(with.now.unhandled.at(from.lane_index()), unhandled);
  told_.on_exception("a connection to " + described(with.who.node) + " closed");
  on_cut(from, {errc::unreachable, "an internal error"});
}

void peers::end_after_exception(peer& with) {
  told_.on_exception("the session with " + described(with.who.node) + " ends");
  end_for_fault(with, "an internal error");
}

void peers::on_cut(connection& from, const error& why) {
  auto& with = peers_.at(from.other().node.store);
  if (why.code == errc::corrupted) return end_for_fault(with, why.text);
  log_(severity::debug, "a connection to " + described(with.who.node) + " was lost: " + why.text);
  with.shared.cut(from.lane_index());
  with.now.connections.at(from.lane_index()).reset();
  told_.on_connections_changed(with);
}

void peers::pass_time(std::chrono::microseconds passed) {
  for (auto& [store, one] : peers_) {
    for (std::size_t index = 0; index < lane_count && one.shared.is_open(); ++index) {
      one.now.silence.at(index) += passed;
      if (auto* carrier = one.now.connections.at(index).get()) {
        one.shared.lane_at(index).beat();
        carrier->flush_soon();
        carrier->pass_time(passed, silence_max());
      }
      if (one.now.silence.at(index) > down_after_)
        end(one, severity::warning,
            "it has been silent for " + std::to_string(down_after_.count() / 1000) + " ms");
    }
  }
}

void peers::end_for_fault(peer& with, const std::string& reason) {
  if (!with.shared.is_open()) return;
  with.has_failed = true;
  complaints_.add("the link to " + described(with.who.node) + " was reset: " + one_line(reason),
                  time_since_boot());
  end(with, severity::debug, reason);
}

void peers::end(peer& with, severity level, const std::string& reason) {
  if (!with.shared.is_open()) return;
  log_(level, "the link to " + described(with.who.node) + " is down: " + one_line(reason));
  const auto last = std::exchange(with.now, {});
  for (const auto& carrier : last.connections) {
    if (carrier != nullptr) carrier->close();
  }
  with.shared.end();
  told_.on_ended(with.who.node.store, last);
}

}  // namespace posthorn::cluster::linking
