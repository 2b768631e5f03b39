// The schema gives a queue whose group has lost its majority a new mailbox, and keeps the former one until all members have
// said what they had of it (ADR 22).
#include "access/replica_count.hpp"
#include "cluster/schema/schema.hpp"

#include <algorithm>
#include <memory>
#include <utility>

namespace posthorn::cluster {

namespace {

// The record stays small. A message whose range is left out may be kept a second time.
constexpr std::size_t taken_ranges_max = 1024;

std::string free_keeping_name(const topology& where, const std::string& queue) {
  for (unsigned number = 1;; ++number) {
    if (auto name = keeping_name(queue, number); where.find_queue(name) == nullptr) return name;
  }
}

// Nothing but a policy ends what lies in such a queue.
std::string keeping_arguments() {
  const field_table table{{"x-queue-type", field_value::of_string("quorum")},
                          {"x-delivery-limit", field_value::of_int(-1)}};
  std::string out;
  encode_table(table, out);
  return out.substr(sizeof(std::uint32_t));  // a definition has the table without its length
}

}  // namespace

std::optional<group_record> schema::find_group(group_id id) const {
  for (const auto& group : access_.groups()) {
    if (group->id == id) return *group;
  }
  return std::nullopt;
}

void schema::change(const recovery_change& asked, node_number from, schema_effects& out) {
  auto old = find_group(asked.group);
  out.outcomes->resize(std::max<std::size_t>(asked.mailboxes.size(), 1));
  if (!old || !image_.members.contains(from)) return;
  out.records_come_first = true;
  if (asked.what == recovery_change::step::end_group) return end_group(*old, out);
  auto made = plan_group(from, old->size, {});
  made.founders.resize(1);
  made.adopts = true;
  made.has_partitions = old->has_partitions && asked.what == recovery_change::step::replace;
  made.filled_from = old->id;
  bool has_changed = false;
  for (std::size_t i = 0; i < asked.mailboxes.size(); ++i) {
    const auto& one = asked.mailboxes[i];
    const bool is_done = asked.what == recovery_change::step::replace ? replace_queue(one, *old, made, out)
                         : asked.what == recovery_change::step::keep  ? keep_rest(one, *old, made, out)
                                                                      : take_report(one, from, *old);
    (*out.outcomes)[i].has_changed = is_done;
    has_changed = has_changed || is_done;
  }
  if (!made.fills.empty()) keep_group(made, out);
  if (has_changed) keep_group(*old, out);
  if (has_changed && asked.what == recovery_change::step::replace && !old->has_partitions)
    note_loss(/*is_torn=*/false, out);
}

void schema::note_loss(bool is_torn, schema_effects& out) {
  constexpr std::uint16_t wait_check_protocol = 19;
  if (image_.protocol >= wait_check_protocol && access_.has_replicated_kinds())
    administrate(note_data_loss{is_torn}, out);
}

bool schema::replace_queue(const recovery_change::mailbox& asked, group_record& old, group_record& made,
                           schema_effects& out) {
  const auto in = image_.vhosts.find(asked.vhost);
  if (in == image_.vhosts.end()) return false;
  const auto& where = in->second.where;
  const auto is_meant = [&](const auto& one) { return one.id == asked.id && one.group == old.id; };
  if (const auto* queue = where.find_queue(asked.name); queue != nullptr && is_meant(**queue)) {
    renew(in->second, queue_removed{*queue}, made.home, out, made.id);
    made.fills[asked.id] = {(*where.find_queue(asked.name))->id, true};
  } else if (const auto* exchange = where.find_exchange(asked.name);
             exchange && is_meant(exchange->definition)) {
    renew(in->second, exchange_removed{exchange->definition}, made.home, out, made.id);
    made.fills[asked.id] = {where.find_exchange(asked.name)->definition.id, true};
  } else {
    return false;
  }
  auto& open = old.recoveries[asked.id] = {.vhost = asked.vhost, .name = asked.name, .filling = made.id};
  for (const auto& [number, one] : image_.members) {
    // A standby could keep what it has only by founding a group.
    if (!one.is_standby) open.awaited.insert(number);
  }
  return true;
}

// One node fills at a time, and only if none has reported since it looked: so no two keep the same, and none makes an empty queue.
bool schema::keep_rest(const recovery_change::mailbox& asked, group_record& old, group_record& made,
                       schema_effects& out) {
  const auto found = old.recoveries.find(asked.id);
  if (found == old.recoveries.end()) return false;
  auto& open = found->second;
  if (!open.awaited.contains(made.home) || open.filling != group_id{} ||
      open.awaited.size() != asked.awaited_count)
    return false;
  const auto in = image_.vhosts.find(open.vhost);
  if (in == image_.vhosts.end()) return take_report(asked, made.home, old);
  auto queue = std::make_shared<queue_definition>();
  queue->id = mailbox_at(made.home, id_source::schema, ++image_.last_mailbox);
  queue->name = free_keeping_name(in->second.where, open.name);
  queue->durable = true;
  queue->arguments = keeping_arguments();
  queue->group = made.id;
  made.fills[asked.id] = {queue->id, false};
  open.filling = made.id;
  topology::changes added;
  in->second.where.follow(queue_added{std::move(queue)}, added);
  note(in->second, added, out);
  return true;
}

bool schema::take_report(const recovery_change::mailbox& told, node_number from, group_record& old) const {
  const auto found = old.recoveries.find(told.id);
  if (found == old.recoveries.end() || found->second.awaited.erase(from) == 0) return false;
  auto& open = found->second;
  open.taken.add(told.taken);
  open.taken = open.taken.take_ranges(taken_ranges_max);
  open.taken_index = std::max(open.taken_index, told.taken_index);
  if (const auto filling = find_group(open.filling); !filling || filling->home == from) open.filling = {};
  if (open.awaited.empty()) old.recoveries.erase(found);
  return true;
}

void schema::await_no_more(node_number who, schema_effects& out) {
  for (const auto& group : access_.groups()) {
    auto next = *group;
    bool has_changed = false;
    for (const auto& [id, open] : group->recoveries)
      has_changed = take_report({id}, who, next) || has_changed;
    if (has_changed) keep_group(next, out);
  }
}

void schema::end_group(const group_record& group, schema_effects& out) {
  if (group_loads_[group.id] != 0 || !group.kinds.empty() || !group.recoveries.empty()) return;
  expects(access_.replace(group.name(), std::nullopt).has_value(), "a record can be erased");
  keep_records({{group.name(), std::nullopt}}, out);
  out.outcomes->front().has_changed = true;
}

}  // namespace posthorn::cluster
