#include "cluster/actors/kind_leaders.hpp"

#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "durable/actor_registry.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::cluster {

namespace {

constexpr std::chrono::milliseconds kinds_look_interval{50};
// A program that has some of the kinds, or that leads a new shard, gets this long to add the rest.
constexpr std::chrono::milliseconds kinds_grace{1000};
// The founding entry has index 1.
constexpr std::uint64_t first_epoch = 2;

const char* reason_in_words(leader_choice::reason why) {
  switch (why) {
    case leader_choice::reason::newer_state: return "its program can read states that this one cannot";
    case leader_choice::reason::newer_release: return "a majority of the replicas runs a newer release";
    case leader_choice::reason::more_kinds: break;
  }
  return "its program has kinds of actors that this one lacks";
}

bool are_on_every_node(const access_registry& access, const std::vector<std::string>& kinds) {
  return !kinds.empty() && std::ranges::all_of(kinds, [&access](const std::string& kind) {
    return access.manifest_of_kind(kind) != nullptr || is_builtin_actor(kind);
  });
}

}  // namespace

void kind_leaders::on_lead_begun(group_id group, std::uint64_t epoch) {
  leads_[group] = {.is_first = epoch == first_epoch};
  look();
}

void kind_leaders::on_own_kinds() {
  if (is_closed_) return;
  own_.clear();
  network_->node.actors->each_kind([this](const actor_kind& kind, const kind_stats&) {
    if (!kind.served && !is_builtin_actor(kind.name))
      own_[kind.name] = kind_version{kind.schema_version, kind.release};
  });
  for (const auto& kind : singletons_) own_[kind] = kind_version{};
  // A kind is announced once it has a group.
  const auto is_early = [this](const auto& kind) {
    return network_->node.actors->group_of(kind.first) == group_id{};
  };
  if (std::erase_if(own_, is_early) != 0) network_->way.after(kinds_grace, [this] { on_own_kinds(); });
  for (const auto& [name, session] : network_->sessions) tell(*session);
  on_programs_changed();
}

void kind_leaders::on_kinds(const actor_session& from, wire::PlainFrame::Reader announced) {
  const auto names = announced.getKinds();
  const auto versions = announced.getKindVersions();
  auto& known = others_[from.peer()];
  known.clear();
  for (unsigned index = 0; index < std::min(names.size(), versions.size()); ++index)
    known[text_of(names[index])] = {versions[index].getSchemaVersion(), versions[index].getRelease()};
  on_programs_changed();
}

void kind_leaders::on_newer_state(group_id group, const std::string& kind, std::uint64_t version) {
  const auto found = leads_.find(group);
  if (found == leads_.end() || found->second.newer_states[kind] >= version) return;
  found->second.newer_states[kind] = version;
  look();
}

void kind_leaders::on_programs_changed() {
  groups_.restrict_shards([this](group_id shard, node_number leader, node_number target) {
    return is_shard_target(shard, leader, target);
  });
  look();
}

void kind_leaders::close() {
  is_closed_ = true;
  for (const auto& [name, session] : network_->sessions) tell(*session);
}

void kind_leaders::tell(actor_session& whom) const {
  if (own_.empty()) return;
  whom.send(0, [this](wire::PlainFrame::Builder out) {
    auto names = out.initKinds(is_closed_ ? 0 : static_cast<unsigned>(own_.size()));
    auto versions = out.initKindVersions(names.size());
    auto kind = own_.begin();
    for (unsigned index = 0; index < names.size(); ++index, ++kind) {
      names.set(index, as_data(kind->first));
      versions[index].setSchemaVersion(kind->second.schema_version);
      versions[index].setRelease(kind->second.release);
    }
  });
}

void kind_leaders::look() {
  if (is_closed_ || leads_.empty() || (own_.empty() && others_.empty())) return;
  const auto access = network_->node.access->snapshot();
  // Another node may announce a kind before this one has applied its metadata.
  bool looks_again = false;
  for (const auto& other : others_) {
    for (const auto& kind : other.second)
      looks_again = looks_again || access->placement_of(kind.first) == nullptr;
  }
  std::map<group_id, group_figures> figures;
  for (const auto& one : groups_.figures()) figures[one.id] = one;
  for (auto& [id, own] : leads_) {
    const auto* const group = access->find_group(id);
    if (group != nullptr && !group->kinds.empty())
      looks_again = look_at(*group, figures[id], own) || looks_again;
  }
  if (!looks_again || std::exchange(is_armed_, true)) return;
  network_->way.after(kinds_look_interval, [this] {
    is_armed_ = false;
    look();
  });
}

bool kind_leaders::look_at(const group_record& group, const group_figures& figures, lead& own) {
  const auto kinds = restricted_to(own_, group.kinds);
  const auto others = candidates_for(group, figures);
  bool lacks = false, is_behind = false;
  std::vector<node_number> able, heirs;
  if (group.is_shard() && !kinds.empty()) able.push_back(network_->node.number);
  for (const auto& other : others) {
    able.push_back(other.node);
    if (can_replace(other.kinds, kinds)) heirs.push_back(other.node);
    lacks = lacks || other.kinds.size() > kinds.size();
    is_behind = is_behind || !is_up_to_date(kinds, other.kinds);
  }
  groups_.prefer(group.id, std::move(able));
  // Workers take over from the last node that has the kinds in its program.
  const bool any_node_inherits =
      kinds.empty() || (heirs.empty() && are_on_every_node(*network_->node.access->snapshot(), group.kinds));
  groups_.name_heirs(group.id, any_node_inherits ? std::nullopt : std::optional{std::move(heirs)});
  const auto now = network_->way.now();
  own.lacks_since = lacks ? std::optional{own.lacks_since.value_or(now)} : std::nullopt;
  const auto voter_count = std::count_if(figures.replicas.begin(), figures.replicas.end(),
                                         [](const auto& one) { return one.votes; });
  const auto choice = choose_leader(kinds, own.newer_states, others, static_cast<std::size_t>(voter_count));
  if (!choice || own.is_handed_over) return is_behind;
  const bool may_add_kinds = !kinds.empty() || (group.is_shard() && own.is_first);
  if (choice->why == leader_choice::reason::more_kinds && may_add_kinds &&
      now < *own.lacks_since + kinds_grace)
    return true;
  own.is_handed_over = true;
  transfer(group.id, *choice);
  return true;
}

void kind_leaders::transfer(group_id group, leader_choice to) {
  groups_.hand_over(group, to.node, [this, group, to](const result<void>& how) {
    if (const auto found = leads_.find(group); found != leads_.end()) {
      found->second.is_handed_over = false;
      found->second.lacks_since.reset();
    }
    if (!how || is_closed_) return;
    auto& node = network_->node;
    node.log(node_context::severity::info, "node '" + node.others->name_of(to.node) + "' leads group " +
                                               std::to_string(group.value) + " now, because " +
                                               reason_in_words(to.why));
  });
}

std::vector<leader_candidate> kind_leaders::candidates_for(const group_record& group,
                                                           const group_figures& figures) const {
  std::vector<leader_candidate> out;
  for (const auto& [node, all] : others_) {
    leader_candidate one{
        .node = node, .kinds = restricted_to(all, group.kinds), .is_fit = groups_.is_fit(node)};
    for (const auto& replica : figures.replicas) {
      if (replica.node != node) continue;
      one.votes = replica.votes;
      one.can_lead = replica.votes && replica.answers && !replica.gets_copy && groups_.hears(node);
    }
    if (!one.kinds.empty()) out.push_back(std::move(one));
  }
  // Shards begin at different candidates, so that a node's leaderships do not all go to the same one.
  if (group.is_shard() && !out.empty())
    std::rotate(out.begin(), out.begin() + static_cast<std::ptrdiff_t>(group.id.value % out.size()),
                out.end());
  return out;
}

bool kind_leaders::is_shard_target(group_id shard, node_number leader, node_number target) const {
  if (is_closed_) return false;
  const auto access = network_->node.access->snapshot();
  const auto kinds = access->kinds_of(shard);
  const auto program_of = [&](node_number node) {
    if (node == network_->node.number) return restricted_to(own_, kinds);
    const auto found = others_.find(node);
    return found != others_.end() ? restricted_to(found->second, kinds) : program_kinds{};
  };
  const auto has_any = [&](const auto& other) { return !program_of(other.first).empty(); };
  if (are_on_every_node(*access, kinds) && program_of(network_->node.number).empty() &&
      std::ranges::none_of(others_, has_any))
    return true;
  const auto its = program_of(target);
  return !its.empty() && is_up_to_date(its, program_of(leader));
}

}  // namespace posthorn::cluster
