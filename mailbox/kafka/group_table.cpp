#include "mailbox/kafka/group_table.hpp"

#include "base/random.hpp"
#include "mailbox/kafka/group_payloads.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

constexpr std::int64_t group_expiry_interval = 60'000;
// Commits to a group without members rewrite its record at most this often.
constexpr std::int64_t use_noting_interval = 3'600'000;

std::size_t bare_group_size(const std::string& id) noexcept { return 512 + 2 * id.size(); }

bool topic_has_partition(const topic_definition* topic, std::int32_t index) noexcept {
  return topic != nullptr && index >= 0 && index < topic->partition_count;
}

template <class Request>
concept membership_request = requires(group_membership& members, const Request& request,
                                      const group_step& step) {
  members.on(request, step);
};

}  // namespace

// The keys of all groups sort before those of the offsets.
result<void> group_table::restore(const group_records& stored, const group_environment& at) {
  std::map<std::uint64_t, place> by_number;
  for (const auto& [key, value] : stored) {
    if (key.starts_with(group_key_prefix)) {
      auto read = read_group_record(key, value);
      if (!read || groups_.contains(read->id)) return corrupted("the record of a consumer group is damaged");
      const auto group = by_number[read->number] = groups_.try_emplace(read->id, read->number).first;
      group->second.empty_since = read->empty_since;
      group->second.members = group_membership{std::move(read->roster), at.now};
      group->second.is_stored = true;
      last_number_ = read->number;
    } else if (key.starts_with(offset_key_prefix)) {
      const auto read = read_offset_record(key, value);
      if (!read || !by_number.contains(read->group))
        return corrupted("the record of a committed offset is damaged");
      by_number[read->group]->second.offsets.restore(*read);
    } else if (!restore_pending(key, value)) {
      return corrupted("the record of a transaction's offsets is damaged");
    }
  }
  for (const auto& [number, group] : by_number) settle(group, at);
  return {};
}

void group_table::on(group_ticket ticket, const std::string& id, group_request request,
                     const group_environment& at, group_effects& out) {
  if (auto* list = std::get_if<group_list>(&request))
    return out.replies.push_back({ticket, answer(groups_.end(), *list, at)});
  if (id.empty() || id.size() > group_limits::name_size_max)
    return out.replies.push_back({ticket, {error_code::invalid_group_id}});
  if (std::holds_alternative<group_join>(request) || std::holds_alternative<group_commit>(request))
    make_room(id, at, out);
  const auto group = find_or_add(id);
  const group_step step{at.now, out, ticket, next_random(random_), growth_max(group)};
  std::visit(
      [&]<class Request>(Request& one) {
        if constexpr (membership_request<Request>) {
          group->second.members.on(std::move(one), step);
        } else {
          out.replies.push_back({ticket, answer(group, one, at)});
        }
      },
      request);
  settle(group, at);
}

// --- transactions ---

// The keys of the transactions sort before those of their offsets.
bool group_table::restore_pending(const std::string& key, const std::string& value) {
  if (key.starts_with(participant_key_prefix)) return participant_.restore(value);
  if (!key.starts_with(pending_offset_key_prefix)) return true;
  const auto number = number_in_record_key(pending_offset_key_prefix, key);
  auto read = read_pending_offset(value);
  if (!number || !read || !participant_.table().open().contains(read->producer)) return false;
  pending_.restore(*number, std::move(*read));
  return true;
}

step_reply group_table::on(const step_request& request, const group_environment& at, group_effects& out) {
  const auto producer = request.producer.id;
  const auto outcome = participant_.on(request, at.date, changes_);
  if (outcome.closed) {
    for (const auto& one : pending_.end(producer, request.step == transaction_step::commit, changes_))
      commit(one, at);
  } else if (outcome.reply.result == step_result::wait && participant_.table().open().contains(producer)) {
    out.inquiries.push_back(participant_.table().find(producer)->open->inquiry());
  }
  return outcome.reply;
}

// The pending offset has reserved its memory.
void group_table::commit(const pending_offset& offset, const group_environment& at) {
  const auto* topic = at.find_topic(offset.topic);
  if (topic == nullptr || topic->id != offset.id) return;
  const auto group = find_or_add(offset.group);
  group->second.offsets.erase_if_deleted(offset.topic, topic, changes_);
  (void)group->second.offsets.commit(offset.topic, offset.id, offset.value, SIZE_MAX, changes_);
  settle(group, at);
}

// --- offsets ---

error_code group_table::admit(place group, const group_commit& request, const group_environment& at) {
  auto& members = group->second.members;
  if (!request.transaction) return members.admit_commit(request.member, request.generation, at.now);
  const auto wrong = members.admit_transactional_commit(request.member, request.generation);
  return wrong != error_code::none ? wrong : participant_.admit(*request.transaction, changes_);
}

group_answer group_table::answer(place group, group_commit& request, const group_environment& at) {
  auto& offsets = group->second.offsets;
  if (const auto wrong = admit(group, request, at); wrong != error_code::none) return {wrong};
  // `settle` stores the new time.
  if (at.shared_time() - group->second.empty_since >= use_noting_interval) group->second.empty_since = 0;
  const auto size_max = offsets.size() + growth_max(group);
  for (auto& [name, partitions] : request.offsets) {
    const auto* topic = at.find_topic(name);
    offsets.erase_if_deleted(name, topic, changes_);
    for (auto& one : partitions) {
      one.committed_at = at.date;
      if (!topic_has_partition(topic, one.partition)) {
        one.error = error_code::unknown_topic_or_partition;
      } else if (one.metadata.size() > group_limits::offset_metadata_size_max) {
        one.error = error_code::offset_metadata_too_large;
      } else if (request.transaction) {
        if (!pending_.add({request.transaction->producer.id, group->first, name, topic->id, one},
                          growth_max(group), changes_))
          one.error = error_code::policy_violation;
      } else if (offsets.commit(name, topic->id, one, size_max, changes_)) {
        pending_.supersede(group->first, name, one.partition, changes_);
      } else {
        one.error = error_code::policy_violation;
      }
    }
  }
  return {.group = {.offsets = std::move(request.offsets)}};
}

group_answer group_table::answer(place group, group_read_offsets& request, const group_environment& at) {
  auto& offsets = group->second.offsets;
  if (!request.partitions) {
    offsets.erase_deleted_topics(at.find_topic, changes_);
    auto all = offsets.all();
    if (request.requires_stable) pending_.mark_unstable(group->first, all, /*adds_missing=*/true);
    return {.group = {.offsets = std::move(all)}};
  }
  for (auto& [name, partitions] : *request.partitions) {
    offsets.erase_if_deleted(name, at.find_topic(name), changes_);
    for (auto& one : partitions) {
      const auto* found = offsets.find(name, one.partition);
      one = found != nullptr ? *found : partition_offset{one.partition};
    }
  }
  if (request.requires_stable)
    pending_.mark_unstable(group->first, *request.partitions, /*adds_missing=*/false);
  return {.group = {.offsets = std::move(*request.partitions)}};
}

group_answer group_table::answer(place group, group_delete_offsets& request, const group_environment& at) {
  const auto& members = group->second.members;
  if (is_blank(group->second) && !pending_.contains(group->first)) return {error_code::group_id_not_found};
  if (!members.is_empty() && members.roster().protocol_type != consumer_protocol_type)
    return {error_code::non_empty_group};
  const auto subscribed = members.subscriptions();
  for (auto& [name, partitions] : request.partitions) {
    const auto* topic = at.find_topic(name);
    for (auto& one : partitions) {
      if (!topic_has_partition(topic, one.partition)) {
        one.error = error_code::unknown_topic_or_partition;
      } else if (!subscribed || subscribed->contains(name) ||
                 pending_.contains(group->first, name, one.partition)) {
        one.error = error_code::group_subscribed_to_topic;
      } else {
        group->second.offsets.erase(name, one.partition, changes_);
      }
    }
  }
  return {.group = {.offsets = std::move(request.partitions)}};
}

// --- administration ---

group_answer group_table::answer(place group, group_describe& request, const group_environment& at) {
  if (is_blank(group->second)) return {error_code::group_id_not_found};
  return {.group = describe(group, /*with_members=*/true, request.with_offsets, at)};
}

group_answer group_table::answer(place group, group_delete&, const group_environment&) {
  if (pending_.contains(group->first)) return {error_code::non_empty_group};
  if (is_blank(group->second)) return {error_code::group_id_not_found};
  if (!group->second.members.is_empty()) return {error_code::non_empty_group};
  make_blank(group);
  return {};
}

group_answer group_table::answer(place, group_list& request, const group_environment& at) {
  group_answer out;
  for (auto group = groups_.begin(); group != groups_.end();) {
    out.groups.push_back(describe(group, request.with_members, request.with_offsets, at));
    settle(group++, at);
  }
  return out;
}

group_description group_table::describe(place group, bool with_members, bool with_offsets,
                                        const group_environment& at) {
  auto out = group->second.members.describe(with_members);
  out.id = group->first;
  if (!with_offsets) return out;
  group->second.offsets.erase_deleted_topics(at.find_topic, changes_);
  out.offsets = group->second.offsets.all();
  return out;
}

// --- time ---

void group_table::on_time(const group_environment& at, group_effects& out) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= at.now) {
    const auto group = groups_.find(deadlines_.begin()->second);
    group->second.members.on_time({at.now, out});
    settle(group, at);
  }
  if (at.now >= next_inquiry_) {
    next_inquiry_ = at.now + participant_table::inquiry_interval;
    out.inquiries = participant_.table().inquiries(at.date);
  }
  if (at.now < next_expiry_) return;
  participant_.forget_closed(at.date, changes_);
  next_expiry_ = at.now + group_expiry_interval;
  for (auto group = groups_.begin(); group != groups_.end();) {
    expire(group, at);
    settle(group++, at);
  }
}

std::optional<std::int64_t> group_table::next_deadline() const {
  const bool has_transactions = !participant_.table().open().empty();
  if (groups_.empty() && !has_transactions) return std::nullopt;
  const auto due = has_transactions ? std::min(next_expiry_, next_inquiry_) : next_expiry_;
  return deadlines_.empty() ? due : std::min(due, deadlines_.begin()->first);
}

bool group_table::is_idle(place group) const {
  const auto& members = group->second.members;
  return members.is_empty() && !members.awaits_member() && !pending_.contains(group->first);
}

void group_table::expire(place group, const group_environment& at) {
  auto& one = group->second;
  one.offsets.erase_deleted_topics(at.find_topic, changes_);
  if (is_idle(group) && one.offsets.is_empty() &&
      one.empty_since <= at.shared_time() - group_limits::unused_group_retention)
    make_blank(group);
}

// It begins a margin before new groups are refused, and frees a second margin, so that few requests pay for a search.
void group_table::make_room(const std::string& asked, const group_environment& at, group_effects& out) {
  const auto margin = size_max_ / 32, full = size_max_ - reserve() - margin;
  if (size() <= full || at.now < next_search_for_room_) return;
  const auto stops = at.shared_stops();
  std::vector<place> abandoned;
  for (auto group = groups_.begin(); group != groups_.end(); ++group) {
    const auto& [id, one] = *group;
    if (id != asked && is_idle(group) &&
        stops.end_of(one.empty_since, group_limits::abandoned_after) <= at.shared_time() &&
        !one.offsets.has_commit_after(at.date - group_limits::abandoned_after))
      abandoned.push_back(group);
  }
  std::ranges::stable_sort(abandoned, {}, [](place group) { return group->second.empty_since; });
  for (const auto group : abandoned) {
    out.dropped_groups.push_back(group->first);
    make_blank(group);
    settle(group, at);
    if (size() <= full - margin) return;
  }
  next_search_for_room_ = at.now + group_expiry_interval;
}

// --- bookkeeping ---

group_table::place group_table::find_or_add(const std::string& id) {
  const auto group = groups_.try_emplace(id, last_number_ + 1).first;
  last_number_ = std::max(last_number_, group->second.number);
  return group;
}

bool group_table::is_blank(const entry& group) noexcept {
  return !group.is_stored && group.members.is_empty() && !group.members.awaits_member();
}

void group_table::make_blank(place group) {
  auto& one = group->second;
  one.offsets.erase_all(changes_);
  one.members = {};
  changed_groups_.erase(group->first);
  if (std::exchange(one.is_stored, false)) changes_[group_record_key(one.number)].clear();
}

std::size_t group_table::growth_max(place group) const noexcept {
  const auto taken = size() + (is_blank(group->second) ? bare_group_size(group->first) + reserve() : 0);
  return size_max_ - std::min(size_max_, taken);
}

void group_table::settle(place group, const group_environment& at) {
  auto& [id, one] = *group;
  const bool has_emptied = one.members.is_empty() && one.empty_since == 0;
  if (has_emptied) one.empty_since = at.shared_time();
  if (!one.members.is_empty()) one.empty_since = 0;
  if (one.members.take_change() || (one.is_stored ? has_emptied : !one.offsets.is_empty())) {
    one.is_stored = true;
    changed_groups_.insert(id);
  }
  if (const auto due = one.members.next_deadline(); due != one.due) {
    if (one.due) deadlines_.erase({*one.due, id});
    if (due) deadlines_.emplace(*due, id);
    one.due = due;
  }
  size_ -= one.counted;
  if (is_blank(one)) {
    groups_.erase(group);
    return;
  }
  one.counted = bare_group_size(id) + one.members.size() + one.offsets.size();
  size_ += one.counted;
}

group_records group_table::take_changes() {
  for (const auto& id : std::exchange(changed_groups_, {})) {
    const auto& one = groups_.at(id);
    changes_[group_record_key(one.number)] = group_record_value(id, one.empty_since, one.members.roster());
  }
  return std::exchange(changes_, {});
}

}  // namespace posthorn::kafka
