#include "mailbox/kafka/group_membership.hpp"

#include "base/random.hpp"
#include "base/result.hpp"
#include "mailbox/kafka/group_limits.hpp"
#include "mailbox/kafka/group_payloads.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

constexpr std::size_t member_overhead = 512, protocol_overhead = 64;  // The first includes the member's id.
constexpr std::size_t member_id_prefix_size_max = 200;

// `Member` is a `group_member` or a `group_join`. The assignment is not counted.
template <class Member>
std::size_t joined_size(const Member& member, const std::optional<std::string>& instance) noexcept {
  auto size = member_overhead + member.client_id.size() + member.client_host.size() +
              (instance ? instance->size() : 0);
  for (const auto& one : member.protocols) size += protocol_overhead + one.name.size() + one.metadata.size();
  return size;
}

const std::string* protocol_metadata(const std::vector<group_protocol>& protocols,
                                     std::string_view name) noexcept {
  for (const auto& one : protocols) {
    if (one.name == name) return &one.metadata;
  }
  return nullptr;
}

std::string new_member_id(const group_join& request, std::uint64_t random) {
  const auto& name = request.member.instance ? *request.member.instance : request.client_id;
  auto id = (name.size() <= member_id_prefix_size_max ? name : std::string{"member"}) + '-';
  for (int digit = 0; digit < 32; ++digit)
    id += std::string_view{"0123456789abcdef"}[next_random(random) % 16];
  return id;
}

void update_member(group_member& member, group_join& request, std::int64_t now) {
  member.client_id = std::move(request.client_id);
  member.client_host = std::move(request.client_host);
  member.session_timeout = request.session_timeout;
  member.rebalance_timeout =
      request.rebalance_timeout > 0 ? request.rebalance_timeout : request.session_timeout;
  member.protocols = std::move(request.protocols);
  member.heard_at = now;
}

void reply_in_step(const group_step& step, group_answer answer) {
  step.out.replies.push_back({step.ticket, std::move(answer)});
}

void reply_if_waiting(group_member& member, group_answer answer, const group_step& step) {
  if (member.waiting == 0) return;
  member.heard_at = step.now;
  step.out.replies.push_back({std::exchange(member.waiting, 0), std::move(answer)});
}

error_code check_join_fields(const group_join& request) {
  if (request.session_timeout < request.session_timeout_min ||
      request.session_timeout > request.session_timeout_max)
    return error_code::invalid_session_timeout;
  if (request.protocol_type.empty()) return error_code::inconsistent_group_protocol;
  auto longest =
      std::max(request.protocol_type.size(), request.member.instance ? request.member.instance->size() : 0);
  for (const auto& one : request.protocols) longest = std::max(longest, one.name.size());
  if (longest > group_limits::name_size_max || request.protocols.size() > group_limits::protocol_count_max)
    return error_code::invalid_request;
  return error_code::none;
}

}  // namespace

std::string_view group_state_name(group_state state) noexcept {
  switch (state) {
    case group_state::preparing_rebalance: return "PreparingRebalance";
    case group_state::completing_rebalance: return "CompletingRebalance";
    case group_state::stable: return "Stable";
    case group_state::empty: break;
  }
  return "Empty";
}

group_membership::group_membership(group_roster stored, std::int64_t now) : roster_{std::move(stored)} {
  for (auto& [id, member] : roster_.members) member.heard_at = now;
  if (is_empty()) {
    roster_.state = group_state::empty;
  } else if (roster_.state != group_state::stable) {
    roster_.state = group_state::preparing_rebalance;
    phase_deadline_ = now + longest_rebalance_timeout();
  }
}

// --- identifying members ---

group_membership::member_place group_membership::find_member(const member_identity& who) {
  auto& members = roster_.members;
  const auto by_id = members.find(who.id);
  if (!who.instance || (by_id != members.end() && by_id->second.instance == who.instance)) return by_id;
  return std::find_if(members.begin(), members.end(),
                      [&who](const auto& one) { return one.second.instance == who.instance; });
}

error_code group_membership::check_member(member_place found, const member_identity& who) const {
  if (found == roster_.members.end()) return error_code::unknown_member_id;
  return found->first == who.id ? error_code::none : error_code::fenced_instance_id;
}

error_code group_membership::hear_from(const member_identity& who, std::int32_t generation,
                                       std::int64_t now) {
  const auto found = find_member(who);
  if (const auto wrong = check_member(found, who); wrong != error_code::none) return wrong;
  if (generation != roster_.generation) return error_code::illegal_generation;
  found->second.heard_at = now;
  return error_code::none;
}

void group_membership::on(const group_heartbeat& request, const group_step& step) {
  auto code = hear_from(request.member, request.generation, step.now);
  if (code == error_code::none && roster_.state == group_state::preparing_rebalance)
    code = error_code::rebalance_in_progress;
  reply_in_step(step, {code});
}

error_code group_membership::admit_commit(const member_identity& who, std::int32_t generation,
                                          std::int64_t now) {
  if (generation < 0 && is_empty()) return error_code::none;
  if (const auto wrong = hear_from(who, generation, now); wrong != error_code::none) return wrong;
  return roster_.state == group_state::completing_rebalance ? error_code::rebalance_in_progress
                                                            : error_code::none;
}

error_code group_membership::admit_transactional_commit(const member_identity& who, std::int32_t generation) {
  if (!who.id.empty() || (who.instance && generation >= 0)) {
    if (const auto wrong = check_member(find_member(who), who); wrong != error_code::none) return wrong;
  }
  return generation < 0 || generation == roster_.generation ? error_code::none
                                                            : error_code::illegal_generation;
}

// --- joining ---

void group_membership::on(group_join request, const group_step& step) {
  const auto found = find_member(request.member);
  if (const auto wrong = check_join(request, found, step); wrong != error_code::none)
    return reply_in_step(step, {wrong});
  if (found == roster_.members.end()) return add(request, step);
  if (request.member.id.empty()) return replace(found, request, step);
  rejoin(found, request, step);
}

error_code group_membership::check_join(const group_join& request, member_place found,
                                        const group_step& step) const {
  if (const auto wrong = check_join_fields(request); wrong != error_code::none) return wrong;
  const auto& who = request.member;
  const bool was_offered = !who.instance && offered_ids_.contains(who.id);
  if (const auto wrong = check_member(found, who);
      wrong != error_code::none && !who.id.empty() && !was_offered)
    return wrong;
  const auto* known = found != roster_.members.end() ? &found->second : nullptr;
  if ((!is_empty() && request.protocol_type != roster_.protocol_type) ||
      std::none_of(request.protocols.begin(), request.protocols.end(),
                   [&](const group_protocol& one) { return is_common(one.name, known); }))
    return error_code::inconsistent_group_protocol;
  const bool is_full = roster_.members.size() + offered_ids_.size() >= group_limits::member_count_max;
  if ((known == nullptr && !was_offered && is_full) ||
      !can_grow(known != nullptr ? joined_size(*known, who.instance) : 0, joined_size(request, who.instance),
                step))
    return error_code::group_max_size_reached;
  return error_code::none;
}

void group_membership::add(group_join& request, const group_step& step) {
  const auto& who = request.member;
  const auto id = who.id.empty() ? new_member_id(request, step.random) : who.id;
  if (who.id.empty() && !who.instance && request.gets_id_first) {
    offered_ids_[id] = step.now + request.session_timeout;
    return reply_in_step(step, {.error = error_code::member_id_required, .member = id});
  }
  offered_ids_.erase(id);
  if (is_empty()) gathers_until_ = step.now + group_limits::first_join_delay;
  roster_.protocol_type = request.protocol_type;
  auto& member = roster_.members[id];
  member.instance = who.instance;
  member.is_new = true;
  update_member(member, request, step.now);
  await_join(member, step);
}

// A member that has missed its reply gets it again. The leader of a stable group rejoins to assign anew.
void group_membership::rejoin(member_place found, group_join& request, const group_step& step) {
  auto& member = found->second;
  const bool is_repeat = member.protocols == request.protocols &&
                         (roster_.state == group_state::completing_rebalance ||
                          (roster_.state == group_state::stable && found->first != roster_.leader));
  update_member(member, request, step.now);
  if (is_repeat) return reply_in_step(step, join_answer(found->first, roster_.leader));
  await_join(member, step);
}

// Only the topics of the two subscriptions are compared, since a restarted consumer no longer lists what it owns.
void group_membership::replace(member_place found, group_join& request, const group_step& step) {
  const auto* before = protocol_metadata(found->second.protocols, roster_.protocol);
  const auto* after = protocol_metadata(request.protocols, roster_.protocol);
  const bool keeps_assignment = roster_.state == group_state::stable && before != nullptr &&
                                after != nullptr &&
                                (roster_.protocol_type != consumer_protocol_type ||
                                 subscribed_topics(*before) == subscribed_topics(*after));
  reply_if_waiting(found->second, {error_code::fenced_instance_id}, step);

  const auto id = new_member_id(request, step.random);
  const auto former_leader =
      found->first == roster_.leader ? std::exchange(roster_.leader, id) : roster_.leader;
  auto& member = roster_.members[id] = std::move(found->second);
  roster_.members.erase(found);
  update_member(member, request, step.now);
  has_changed_ = true;
  if (!keeps_assignment || elected_protocol() != roster_.protocol) return await_join(member, step);

  // An assignment would be ignored. So a client that cannot skip it must not learn that it leads.
  auto answer = join_answer(id, request.can_skip_assignment ? roster_.leader : former_leader);
  answer.skips_assignment = answer.leader == id;
  reply_in_step(step, std::move(answer));
}

void group_membership::await_join(group_member& member, const group_step& step) {
  begin_rebalance(step);
  reply_if_waiting(member, {error_code::rebalance_in_progress}, step);
  member.waiting = step.ticket;
  end_joining_if_due(step);
}

void group_membership::begin_rebalance(const group_step& step) {
  if (roster_.state == group_state::preparing_rebalance) return;
  roster_.state = group_state::preparing_rebalance;
  phase_deadline_ = step.now + longest_rebalance_timeout();
  for (auto& [id, member] : roster_.members)
    reply_if_waiting(member, {error_code::rebalance_in_progress}, step);
}

void group_membership::end_joining_if_due(const group_step& step) {
  auto& members = roster_.members;
  if (gathers_until_ && (is_empty() || step.now >= *gathers_until_)) gathers_until_.reset();
  if (roster_.state != group_state::preparing_rebalance || gathers_until_ ||
      std::any_of(members.begin(), members.end(), [](const auto& one) { return one.second.waiting == 0; }))
    return;
  roster_.generation = roster_.generation == INT32_MAX ? 1 : roster_.generation + 1;
  has_changed_ = true;
  if (is_empty()) {
    roster_.state = group_state::empty;
    roster_.protocol.clear();
    roster_.leader.clear();
    return;
  }
  ++step.out.rebalance_count;
  roster_.state = group_state::completing_rebalance;
  roster_.protocol = elected_protocol();
  if (!members.contains(roster_.leader)) {
    const auto came_earlier = [](const auto& a, const auto& b) {
      return a.second.waiting < b.second.waiting;
    };
    roster_.leader = std::min_element(members.begin(), members.end(), came_earlier)->first;
  }
  phase_deadline_ = step.now + longest_rebalance_timeout();
  for (auto& [id, member] : members) {
    member.is_new = false;
    member.owes_sync = true;
    std::string{}.swap(member.assignment);
    reply_if_waiting(member, join_answer(id, roster_.leader), step);
  }
}

bool group_membership::is_common(std::string_view protocol, const group_member* except) const {
  return std::all_of(roster_.members.begin(), roster_.members.end(), [&](const auto& one) {
    return &one.second == except || protocol_metadata(one.second.protocols, protocol) != nullptr;
  });
}

// Each member votes for its first common protocol. In a tie, the first name wins.
std::string group_membership::elected_protocol() const {
  std::map<std::string_view, int> votes;
  for (const auto& one : roster_.members.begin()->second.protocols) {
    if (is_common(one.name)) votes[one.name] = 0;
  }
  expects(!votes.empty(), "the members of a group have a common protocol");
  for (const auto& [id, member] : roster_.members) {
    const auto choice =
        std::find_if(member.protocols.begin(), member.protocols.end(),
                     [&votes](const group_protocol& one) { return votes.contains(one.name); });
    ++votes[choice->name];
  }
  const auto has_fewer = [](const auto& a, const auto& b) { return a.second < b.second; };
  return std::string{std::max_element(votes.begin(), votes.end(), has_fewer)->first};
}

group_answer group_membership::join_answer(const std::string& member, const std::string& leader) const {
  group_answer answer{.group = describe(false), .member = member, .leader = leader};
  if (member != leader) return answer;
  for (const auto& [id, one] : roster_.members) {
    answer.group.members.push_back(
        {.identity = {id, one.instance}, .metadata = *protocol_metadata(one.protocols, roster_.protocol)});
  }
  return answer;
}

// --- assigning ---

void group_membership::on(group_sync request, const group_step& step) {
  if (const auto wrong = hear_from(request.member, request.generation, step.now); wrong != error_code::none)
    return reply_in_step(step, {wrong});
  if ((request.protocol_type && *request.protocol_type != roster_.protocol_type) ||
      (request.protocol && *request.protocol != roster_.protocol))
    return reply_in_step(step, {error_code::inconsistent_group_protocol});
  if (roster_.state == group_state::preparing_rebalance)
    return reply_in_step(step, {error_code::rebalance_in_progress});

  auto& member = roster_.members.at(request.member.id);
  member.owes_sync = false;
  if (roster_.state == group_state::stable)
    return reply_in_step(step, {.group = describe(false), .assignment = member.assignment});
  reply_if_waiting(member, {error_code::rebalance_in_progress}, step);
  member.waiting = step.ticket;
  if (request.member.id == roster_.leader) assign(request.assignments, step);
}

void group_membership::assign(std::vector<member_assignment>& assignments, const group_step& step) {
  std::size_t total = 0;
  for (const auto& one : assignments) total += one.assignment.size();
  if (!can_grow(0, total, step)) {
    reply_if_waiting(roster_.members.at(roster_.leader), {error_code::group_max_size_reached}, step);
    return begin_rebalance(step);
  }
  for (auto& one : assignments) {
    if (const auto found = roster_.members.find(one.member); found != roster_.members.end())
      found->second.assignment.swap(one.assignment);
  }
  roster_.state = group_state::stable;
  has_changed_ = true;
  for (auto& [id, member] : roster_.members)
    reply_if_waiting(member, {.group = describe(false), .assignment = member.assignment}, step);
}

// --- leaving ---

// An administrator names a static member by its instance id alone.
void group_membership::on(const group_leave& request, const group_step& step) {
  group_answer answer;
  for (const auto& who : request.members) {
    const auto found = find_member(who);
    auto code = error_code::none;
    if (found != roster_.members.end() && (who.id.empty() || who.id == found->first)) {
      remove(found, step);
    } else if (offered_ids_.erase(who.id) == 0) {
      code = check_member(found, who);
    }
    answer.member_errors.push_back(code);
  }
  end_joining_if_due(step);
  reply_in_step(step, std::move(answer));
}

// The late members are listed first, because the first removal starts a phase with a new deadline.
void group_membership::on_time(const group_step& step) {
  std::erase_if(offered_ids_, [&step](const auto& one) { return one.second <= step.now; });
  std::vector<member_place> late;
  for (auto one = roster_.members.begin(); one != roster_.members.end(); ++one) {
    if (deadline_of(one->second) <= step.now) late.push_back(one);
  }
  for (const auto one : late) remove(one, step);
  end_joining_if_due(step);
}

void group_membership::remove(member_place found, const group_step& step) {
  reply_if_waiting(found->second, {error_code::unknown_member_id}, step);
  roster_.members.erase(found);
  has_changed_ = true;
  begin_rebalance(step);
}

std::int64_t group_membership::deadline_of(const group_member& member) const noexcept {
  if (member.waiting != 0) return INT64_MAX;
  const bool is_awaited = roster_.state == group_state::preparing_rebalance || member.owes_sync;
  return std::min(member.heard_at + member.session_timeout, is_awaited ? phase_deadline_ : INT64_MAX);
}

std::optional<std::int64_t> group_membership::next_deadline() const {
  auto first = gathers_until_.value_or(INT64_MAX);
  for (const auto& [id, until] : offered_ids_) first = std::min(first, until);
  for (const auto& [id, member] : roster_.members) first = std::min(first, deadline_of(member));
  return first == INT64_MAX ? std::nullopt : std::optional{first};
}

std::int64_t group_membership::longest_rebalance_timeout() const noexcept {
  std::int32_t longest = 0;
  for (const auto& [id, member] : roster_.members) longest = std::max(longest, member.rebalance_timeout);
  return longest;
}

// --- describing ---

std::size_t group_membership::size() const noexcept {
  auto total = roster_.protocol_type.size() + offered_ids_.size() * member_overhead;
  for (const auto& [id, member] : roster_.members)
    total += joined_size(member, member.instance) + member.assignment.size();
  return total;
}

bool group_membership::can_grow(std::size_t from, std::size_t to, const group_step& step) const noexcept {
  return to <= from ||
         (to - from <= step.growth_max && size() + (to - from) <= group_limits::members_size_max);
}

group_description group_membership::describe(bool with_members) const {
  group_description out{.state = roster_.state,
                        .generation = roster_.generation,
                        .protocol_type = roster_.protocol_type,
                        .protocol = roster_.protocol,
                        .member_count = roster_.members.size()};
  if (!with_members) return out;
  for (const auto& [id, member] : roster_.members) {
    out.members.push_back({{id, member.instance}, member.client_id, member.client_host});
    if (roster_.state != group_state::stable) continue;
    out.members.back().metadata = *protocol_metadata(member.protocols, roster_.protocol);
    out.members.back().assignment = member.assignment;
  }
  return out;
}

std::optional<std::set<std::string_view>> group_membership::subscriptions() const {
  std::set<std::string_view> all;
  for (const auto& [id, member] : roster_.members) {
    for (const auto& one : member.protocols) {
      const auto topics = subscribed_topics(one.metadata);
      if (!topics) return std::nullopt;
      all.insert(topics->begin(), topics->end());
    }
  }
  return all;
}

}  // namespace posthorn::kafka
