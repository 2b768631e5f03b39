#include "management/live/live_relay.hpp"

#include "access/directory_admin.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/views/cluster_view.hpp"

#include <boost/json/object.hpp>

#include <array>
#include <random>
#include <utility>

namespace posthorn::http {
namespace {

boost::json::object relayed_request_of(const live_subscription& want) {
  constexpr std::array figures{"waiting", "rate", "restarts"};
  boost::json::object out;
  out["op"] = "want";
  out["id"] = want.id;
  out["what"] = want.what == live_subject::tree    ? "tree"
                : want.what == live_subject::actor ? "actor"
                                                   : "failures";
  out["node"] = json_of_text(want.node);
  out["path"] = json_of_text(want.path);
  out["cells"] = want.cells;
  out["figure"] = figures.at(static_cast<std::size_t>(want.figure));
  if (want.slot) out["slot"] = *want.slot;
  return out;
}

}  // namespace

live_relay::live_relay(const node_parts& node)
    : node_{node},
      session_prefix_{std::to_string(std::random_device{}()) + '-' + std::to_string(std::random_device{}())} {
}

void live_relay::begin(std::int64_t now) {
  now_ = now;
  for (auto& [name, one] : peers_) {
    take_reply(name, one);
    if (!one.awaited && has_passed(one.asked_at, one.pause)) ask(name, one);
  }
  std::erase_if(peers_, [](const auto& known) { return known.second.views.empty(); });
}

live_outcome live_relay::snapshot_of(const live_subscription& want) {
  auto& from = peers_[want.node];
  auto key = want.key();
  auto found = from.views.find(key);
  if (found == from.views.end()) {
    if (from.views.size() >= 4 * live_client::wants_max)
      return live_fault{want.id, 429, "too many views of the node " + in_quotes(want.node) + " are open"};
    found =
        from.views.emplace(std::move(key), view{want, live_mirror{want.what == live_subject::actor}}).first;
    found->second.want.id = ++last_id_;
    found->second.wanted_at = now_;
    // A new view is often a click, which does not wait for the interval.
    from.pause = 0;
    if (!from.awaited) ask(want.node, from);
  }
  found->second.wanted_at = now_;
  return found->second.mirror.outcome(last_version_);
}

void live_relay::take_reply(const std::string& name, peer& from) {
  if (!from.awaited) return;
  std::optional<result<response>> arrived;
  {
    const std::lock_guard guard{from.awaited->mutex};
    arrived.swap(from.awaited->told);
  }
  if (!arrived) return;
  from.awaited = nullptr;
  // No tick ran while no browser was connected, so the views are too old to show.
  if (has_passed(from.asked_at, 2 * cluster_view::list_time.count())) return from.views.clear();
  if (!*arrived) return fail(from, 503, arrived->error().text);
  const auto& told = **arrived;
  const auto who = "the node " + in_quotes(name);
  if (told.status == 410) {
    from.session.clear();
    return;
  }
  if (told.status != 200) return fail(from, 503, who + " responded with " + told.body);
  std::map<std::uint32_t, live_mirror*> mirrors;
  for (auto& [key, one] : from.views) mirrors.emplace(one.want.id, &one.mirror);
  if (const auto applied = live_mirror::apply(told.body, mirrors); !applied)
    fail(from, 503, who + " sent an invalid response: " + applied.error().text);
}

boost::json::array live_relay::requests_for(peer& to) {
  boost::json::array out;
  std::size_t subscribed = 0;
  for (auto at = to.views.begin(); at != to.views.end();) {
    auto& one = at->second;
    const auto seq = one.mirror.take_seq();
    if (to.session.empty()) one.is_subscribed = false;
    if (has_passed(one.wanted_at, view_kept)) {
      if (one.is_subscribed) out.push_back(boost::json::object{{"op", "drop"}, {"id", one.want.id}});
      at = to.views.erase(at);
      continue;
    }
    if (one.is_subscribed) {
      ++subscribed;
      if (seq) out.push_back(boost::json::object{{"op", "got"}, {"id", one.want.id}, {"seq", *seq}});
    }
    ++at;
  }
  for (auto& [key, one] : to.views) {
    if (one.is_subscribed || subscribed == live_client::wants_max) continue;
    out.push_back(relayed_request_of(one.want));
    one.is_subscribed = true;
    ++subscribed;
  }
  return out;
}

void live_relay::ask(const std::string& name, peer& to) {
  to.asked_at = now_;
  to.pause = poll_interval;
  auto requests = requests_for(to);
  if (to.views.empty()) return;  // the session expires by itself
  auto* const cluster = if_member(node_.cluster);
  if (!to.number && cluster != nullptr) {
    const auto members = cluster->summary();
    if (const auto* const member = members.find(name)) to.number = member->number;
  }
  if (!to.number || cluster == nullptr) return fail(to, 404, "there is no node " + in_quotes(name));
  boost::json::object body;
  body["is_new"] = to.session.empty();
  if (to.session.empty()) to.session = session_prefix_ + '-' + std::to_string(++last_session_);
  body["session"] = json_of_text(to.session);
  body["requests"] = std::move(requests);
  // All browsers share the mirrors, and this node checks the tags of each.
  passed_call passed{std::string{directory_admin_name}, {}};
  passed.asked.method = "POST";
  passed.asked.path = route;
  passed.asked.body = json_text(body);
  to.awaited = std::make_shared<reply>();
  cluster->pass(*to.number, std::move(passed), cluster_view::list_time,
                [into = to.awaited](result<response> told) {
                  const std::lock_guard guard{into->mutex};
                  into->told = std::move(told);
                });
}

void live_relay::fail(peer& of, unsigned status, const std::string& reason) {
  for (auto& [key, one] : of.views) one.mirror.fail(status, reason);
  of.number.reset();
  of.session.clear();
  of.pause = retry_interval;
}

}  // namespace posthorn::http
