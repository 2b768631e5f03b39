#include "cli/cluster/former_node.hpp"

#include "access/access_record.hpp"
#include "access/group_record.hpp"
#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/consensus/schema_group.hpp"
#include "cluster/groups/change_joiner.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replica_writer.hpp"

#include <algorithm>
#include <set>

namespace posthorn {

result<former_node> former_node::open(const std::filesystem::path& directory) {
  if (std::error_code unknown; !std::filesystem::exists(directory / "data.mdb", unknown))
    return refused(directory.string() + " has no store: name the data directory of a stopped node");
  former_node out;
  auto opened = store::open({.directory = directory});
  if (!opened) return opened.error();
  out.store_ = std::move(*opened);
  if (const auto listed = out.list_queues(); !listed) return listed.error();
  if (const auto emptied = out.store_->empty_log(); !emptied) return emptied.error();
  if (const auto read = out.read_log(directory); !read) return read.error();
  return out;
}

result<void> former_node::list_queues() {
  const auto found = store_->recover();
  if (!found) return found.error();
  std::set<mailbox_id> exchanges;
  for (const auto& [vhost, in] : found->vhosts) {
    for (const auto& one : in.queues) queues_.push_back({vhost, one.name, one.id, one.group});
    for (const auto& one : in.exchanges) exchanges.insert(one.id);
  }
  const auto actors = store_->actor_paths("/actors/", "", 1);
  has_more_ = !actors || !actors->empty();
  for (const auto& [id, exchange] : found->stateful_exchanges)
    has_more_ = has_more_ || !exchange.waiting.empty();
  for (const auto& [id, mailbox] : found->mailboxes)
    has_more_ = has_more_ || (is_between_journals(id) && mailbox.count != 0);
  for (const auto& record : found->access) {
    if (!record.name.starts_with(record_kind::group)) continue;
    const auto group = group_record::of_text(*record.text);
    if (!group) return group.error();
    for (const auto& [id, open] : group->recoveries)
      queues_.push_back({open.vhost, open.name, id, group->id});
    const auto mailboxes = content().mailboxes_of(group->id);
    if (!mailboxes) return mailboxes.error();
    for (const auto& one : *mailboxes)
      has_more_ =
          has_more_ || ((is_between_journals(one.id) || exchanges.contains(one.id)) && one.may_have_messages);
  }
  return {};
}

// What is known to be committed is carried out, in memory. The rest counts as the end of a replica's log does.
result<void> former_node::read_log(const std::filesystem::path& directory) {
  if (std::error_code unknown; !std::filesystem::exists(directory / "cluster", unknown)) return {};
  const auto standing = cluster::read_standing(directory);
  if (!standing) return standing.error();
  const auto log = cluster::open_cluster_directory(directory, standing->name);
  if (!log)
    return refused(log.error().text +
                   ". To import the messages in its store, move the folder 'cluster' aside");
  cluster_ = standing->cluster.value;
  store_id_ = standing->store.value;
  std::map<group_id, std::set<mailbox_id>> wanted;
  for (const auto& one : queues_) wanted[one.group].insert(one.id);
  wanted.erase(group_id{});
  auto& writer = content().writer();
  for (const auto& [group, ids] : wanted) {
    const auto state = (*log)->take(group);
    if (state.marks.lacks_store) continue;
    auto index = state.snapshot ? state.snapshot->index : 0;
    const auto stored = writer.stored_index(group);
    cluster::change_joiner joiner;
    std::vector<cluster::change_ptr> uncertain;
    for (const auto& entry : state.entries) {
      auto change = ++index > stored ? joiner.add(entry) : nullptr;
      if (!change) continue;
      if (index > state.marks.commit) {
        uncertain.push_back(std::move(change));
      } else if (const auto carried = writer.carry_out(group, index, std::move(change), 0); !carried) {
        return carried.error();
      }
    }
    last_indices_[group] = std::max(index, stored);
    auto rest = read_log_remains(uncertain, ids, 0);
    if (!rest) return rest.error();
    of_log_.merge(*rest);
  }
  return {};
}

std::optional<std::uint64_t> former_node::last_index(group_id group) const {
  const auto found = last_indices_.find(group);
  return found != last_indices_.end() ? std::optional{found->second} : std::nullopt;
}

result<mailbox_salvage> former_node::read(const queue& one, sequence_set taken) {
  return mailbox_salvage::open(content(), one.id, std::move(of_log_[one.id]), std::move(taken));
}

}  // namespace posthorn
