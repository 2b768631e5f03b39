#include "cluster/actors/kind_leaders.hpp"

#include "broker/actor_registry.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::cluster {

namespace {

constexpr std::chrono::milliseconds kinds_look_interval{50};
// A program that has some of the kinds gets so long to add the rest.
constexpr std::chrono::milliseconds kinds_grace{1000};

}  // namespace

void kind_leaders::on_lead_begun(group_id group) {
  leads_[group] = {};
  look();
}

void kind_leaders::on_own_kinds() {
  if (is_closed_) return;
  own_.clear();
  network_->node.actors->each_kind(
      [this](const actor_kind& kind, const kind_stats&) { own_.push_back(kind.name); });
  // A kind has no group while a member runs an older version, which would not know the frame.
  const auto is_early = [this](const std::string& kind) {
    return network_->node.actors->group_of(kind) == group_id{};
  };
  if (std::erase_if(own_, is_early) != 0) network_->way.after(kinds_grace, [this] { on_own_kinds(); });
  for (const auto& [name, session] : network_->sessions) tell(*session);
  look();
}

void kind_leaders::on_kinds(const actor_session& from, capnp::List<capnp::Data>::Reader names) {
  auto& known = others_[from.peer()];
  known.clear();
  for (const auto name : names) known.push_back(text_of(name));
  look();
}

void kind_leaders::close() {
  is_closed_ = true;
  for (const auto& [name, session] : network_->sessions) tell(*session);
}

void kind_leaders::tell(actor_session& whom) const {
  if (own_.empty()) return;
  whom.send(0, [this](wire::PlainFrame::Builder out) {
    auto list = out.initKinds(is_closed_ ? 0 : static_cast<unsigned>(own_.size()));
    for (unsigned index = 0; index < list.size(); ++index) list.set(index, as_data(own_[index]));
  });
}

void kind_leaders::look() {
  if (is_closed_ || leads_.empty()) return;
  // Another node may tell of a kind before this one has followed the schema so far.
  bool looks_again = std::any_of(others_.begin(), others_.end(),
                                 [this](const auto& other) { return count_in({}, other.second) != 0; });
  for (auto& [group, own] : leads_) looks_again = look_at(group, own) || looks_again;
  if (!looks_again || std::exchange(is_armed_, true)) return;
  network_->way.after(kinds_look_interval, [this] {
    is_armed_ = false;
    look();
  });
}

bool kind_leaders::look_at(group_id group, lead& own) {
  const auto own_count = count_in(group, own_);
  bool lacks = false;
  auto most = own_count;
  std::optional<node_number> best;
  std::vector<node_number> able, heirs;
  for (const auto& [node, kinds] : others_) {
    const auto count = count_in(group, kinds);
    if (count != 0) able.push_back(node);
    if (count >= own_count) heirs.push_back(node);
    lacks = lacks || count > own_count;
    if (count <= most || !can_lead(group, node)) continue;
    most = count;
    best = node;
  }
  groups_.prefer(group, std::move(able));
  groups_.name_heirs(group, own_count != 0 ? std::optional{std::move(heirs)} : std::nullopt);
  const auto now = network_->way.now();
  own.lacks_since = lacks ? std::optional{own.lacks_since.value_or(now)} : std::nullopt;
  if (!best || own.is_handed_over || (own_count != 0 && now < *own.lacks_since + kinds_grace)) return lacks;
  own.is_handed_over = true;
  groups_.hand_over(group, best, [this, group, to = *best](const result<void>& how) {
    if (const auto found = leads_.find(group); found != leads_.end()) found->second = {};
    if (!how || is_closed_) return;
    auto& node = network_->node;
    node.log(node_context::severity::info,
             "node '" + node.others->name_of(to) + "' leads group " + std::to_string(group.value) +
                 " now, because its program has kinds of actors that this one lacks");
  });
  return true;
}

std::size_t kind_leaders::count_in(group_id group, const kind_names& kinds) const {
  const auto& actors = *network_->node.actors;
  return static_cast<std::size_t>(
      std::count_if(kinds.begin(), kinds.end(),
                    [&actors, group](const std::string& kind) { return actors.group_of(kind) == group; }));
}

bool kind_leaders::can_lead(group_id group, node_number node) const {
  if (!groups_.hears(node)) return false;
  for (const auto& one : groups_.figures()) {
    if (one.id != group) continue;
    return std::any_of(one.replicas.begin(), one.replicas.end(), [node](const auto& replica) {
      return replica.node == node && replica.votes && replica.answers && !replica.gets_copy;
    });
  }
  return false;
}

}  // namespace posthorn::cluster
