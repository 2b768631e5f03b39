#include "cluster/schema/schema_follower.hpp"

#include "access/access_record.hpp"
#include "broker/broker.hpp"
#include "cluster/schema/topology_difference.hpp"

#include <algorithm>
#include <set>

namespace posthorn::cluster {

namespace {

// A step takes a vhost's actor and the committer a few milliseconds.
constexpr std::size_t changes_in_step_max = 256;
// When more steps wait, they are dropped for a comparison.
constexpr std::size_t waiting_steps_max = 4096;
constexpr std::chrono::seconds slow_step{5};

// Between its removal and its last binding, messages for such a queue would be confirmed as unroutable. A
// replicated exchange needs its bindings at once, too: this node may lead it, and route messages that are due.
bool replaces_a_queue(const topology::changes& changes) {
  std::set<std::string_view> removed;
  for (const auto& one : changes) {
    if (const auto* gone = std::get_if<queue_removed>(&one)) removed.insert(gone->queue->name);
    if (const auto* made = std::get_if<exchange_added>(&one); made && made->exchange.group != group_id{})
      return true;
    const auto* added = std::get_if<queue_added>(&one);
    if (added != nullptr && added->queue->group != group_id{} && removed.contains(added->queue->name))
      return true;
  }
  return false;
}

// No snapshot may show a topic without all its partitions, or a partition without its topic.
bool changes_partitions(const topology::changes& changes) {
  return std::any_of(changes.begin(), changes.end(), [](const topology_change& one) {
    if (const auto* gone = std::get_if<queue_removed>(&one)) return gone->queue->role != stream_role::plain;
    const auto* added = std::get_if<queue_added>(&one);
    return added != nullptr && added->queue->role != stream_role::plain;
  });
}

// A node hears of such a group after its queues. Of one that is filled it has to hear before.
bool adopts_own_mailboxes(const std::string& name, const std::string& text) {
  if (!name.starts_with(record_kind::group)) return false;
  const auto group = group_record::of_text(text).value();
  return group.adopts && group.fills.empty() && group.ancestors.empty();
}

}  // namespace

schema_image image_of(const broker& running) {
  schema_image out{.last_binding = running.context().last_binding.load()};
  // The store may have belonged to another cluster.
  const auto note_id = [&out](mailbox_id id) {
    if (source_of(id) == id_source::schema)
      out.last_mailbox = std::max(out.last_mailbox, id.value & mailbox_count_max);
  };
  running.context().bin.for_each([&](const trash_entry& entry) { note_id(entry.mailbox); });
  const auto access = running.access();
  for (const auto& name : access->record_names()) out.records.emplace(name, access->record(name).value());
  for (const auto& port : running.vhosts()) {
    const auto where = port->snapshot();
    where->for_each_queue([&](const queue_ptr& queue) { note_id(queue->id); });
    where->for_each_exchange([&](const exchange_state& exchange) { note_id(exchange.definition.id); });
    out.vhosts.emplace(port->name(), shared_vhost{*where});
  }
  return out;
}

void schema_follower::add(schema_effects effects, role part) {
  if (steps_.size() > waiting_steps_max) compare_anew();
  if (has_to_compare_) return;
  const auto& image = with_.truth.image();
  if (effects.records_come_first)
    steps_.push_back({records_step{std::exchange(effects.records, {}), image.access_version}});
  for (auto& [vhost, changes] : effects.topologies) add_changes(vhost, std::move(changes), part);
  if (!effects.records.empty())
    steps_.push_back({records_step{std::move(effects.records), image.access_version}});
  (steps_.empty() ? followed_ : steps_.back().completes) = image.index;
}

// A step that waits for other nodes holds no change for which they wait in turn.
void schema_follower::add_changes(const std::string& vhost, topology::changes changes, role part) {
  const auto& image = with_.truth.image();
  const bool goes_last = part == role::tells_last, is_deleted = !image.vhosts.contains(vhost);
  const bool stays_whole = replaces_a_queue(changes) || changes_partitions(changes);
  const auto last_has_room = [&] {
    if (steps_.size() <= (handed_at_ || replaced_ ? 1U : 0U) ||
        (steps_.back().after_others != 0) != goes_last)
      return false;
    const auto* last = std::get_if<vhost_step>(&steps_.back().what);
    return last != nullptr && last->vhost == vhost && last->is_deleted == is_deleted &&
           (stays_whole || last->changes.size() < changes_in_step_max);
  };
  for (auto& change : changes) {
    if (!closed_.empty() && concerns_closed_queue(vhost, change)) continue;
    if (!last_has_room())
      steps_.push_back({.what = vhost_step{vhost, {}, is_deleted}, .since = with_.network.now()});
    std::get<vhost_step>(steps_.back().what).changes.push_back({std::move(change), part != role::follows});
    if (goes_last) steps_.back().after_others = image.index;
  }
}

void schema_follower::close_queues(const std::string& vhost, const std::vector<queue_ptr>& queues) {
  topology::changes removals;
  for (const auto& queue : queues) removals.emplace_back(queue_removed{queue});
  if (!has_to_compare_) add_changes(vhost, std::move(removals), role::follows);
  for (const auto& queue : queues) closed_[{vhost, queue->name}] = queue->id;
}

// A closed queue gets no new binding. It is forgotten when the log removes it.
bool schema_follower::concerns_closed_queue(const std::string& vhost, const topology_change& change) {
  if (const auto* removed = std::get_if<queue_removed>(&change)) {
    const auto found = closed_.find({vhost, removed->queue->name});
    if (found != closed_.end() && found->second == removed->queue->id) closed_.erase(found);
  }
  const auto* bound = std::get_if<binding_added>(&change);
  return bound != nullptr && bound->binding->kind == destination_kind::queue &&
         closed_.contains({vhost, bound->binding->destination});
}

void schema_follower::compare_anew() {
  has_to_compare_ = true;
  replaced_.reset();
  steps_.erase(steps_.begin() + (handed_at_ ? 1 : 0), steps_.end());
}

// No actor has a step, so the broker's snapshots stand still.
void schema_follower::compare() {
  const auto& image = with_.truth.image();
  const auto closed = std::exchange(closed_, {});
  decltype(closed_) still_closed;
  const auto access = with_.running.access();
  // A virtual host that was deleted and created again ends first, with its connections and its trash.
  const auto is_replaced = [&](const std::string& name) {
    const auto own = access->find_vhost(name), decided = with_.truth.find_vhost(name);
    return own && decided && own->identity < decided->identity;
  };
  // No proposal may build on the registry between the two steps, so this one has an outdated version.
  records_step ended{{}, image.access_version - 1};
  for (const auto& port : with_.running.vhosts()) {
    const auto& name = port->name();
    if (is_replaced(name)) ended.records.push_back({record_kind::vhost + name, std::nullopt});
    if (!image.vhosts.contains(name) || is_replaced(name))
      add_changes(name, difference(*port->snapshot(), topology{name}), role::follows);
  }
  if (!ended.records.empty()) steps_.push_back({std::move(ended)});
  records_step differing{{}, image.access_version}, adopting = differing;
  for (const auto& name : access->record_names()) {
    if (!image.records.contains(name)) differing.records.push_back({name, std::nullopt});
  }
  for (const auto& [name, text] : image.records) {
    if (access->record(name) == text) continue;
    (adopts_own_mailboxes(name, text) ? adopting : differing).records.push_back({name, text});
  }
  steps_.push_back({std::move(differing)});
  for (const auto& [name, vhost] : image.vhosts) {
    const auto port = is_replaced(name) ? nullptr : with_.running.find_vhost(name);
    auto wanted = vhost.where;
    topology::changes ignored;
    for (const auto& [key, id] : closed) {
      const auto* found = key.first == name ? vhost.where.find_queue(key.second) : nullptr;
      if (found == nullptr || (*found)->id != id) continue;
      wanted.follow(queue_removed{*found}, ignored);
      still_closed.emplace(key, id);
    }
    add_changes(name, difference(port ? *port->snapshot() : topology{name}, wanted), role::follows);
  }
  closed_ = std::move(still_closed);
  if (!adopting.records.empty()) steps_.push_back({std::move(adopting)});
  steps_.back().completes = image.index;
}

void schema_follower::go_on() {
  const auto now = with_.network.now();
  if (handed_at_) {
    if (now - *handed_at_ < slow_step || std::exchange(has_warned_, true)) return;
    return with_.log(severity::warning,
                     "a change of the cluster metadata cannot be written yet and blocks all later changes: "
                     "check whether the disk is full");
  }
  if (std::exchange(has_to_compare_, false)) compare();
  if (steps_.empty()) return;
  auto& next = steps_.front();
  if (!with_.others.end_wait(next.after_others, now - next.since)) return;
  if (const auto* changes = std::get_if<vhost_step>(&next.what);
      changes && !are_outboxes_saved(*changes, now))
    return;
  handed_at_ = now;
  // Posted work is dropped once the thread has stopped, and the follower lives until then.
  const auto when_followed = [this, &network = with_.network] { network.post([this] { on_step_done(); }); };
  std::visit([&](auto& what) { hand_over(what, when_followed); }, next.what);
}

bool schema_follower::are_outboxes_saved(const vhost_step& next, std::chrono::milliseconds now) {
  const auto port = with_.running.find_vhost(next.vhost);
  if (!port) return true;
  if (!replaced_) replaced_.emplace(with_.truth, *port->snapshot(), next.changes);
  if (replaced_->is_over()) {
    replaced_.reset();
    return true;
  }
  if (replaced_->has_just_stalled(now))
    with_.log(severity::warning,
              "changes of the cluster's metadata wait until the outbox for " +
                  replaced_->left().front()->described +
                  " has saved its messages: `posthorn status` shows whether it has stopped or "
                  "the disk is full");
  return false;
}

void schema_follower::hand_over(vhost_step& next, std::function<void()> when_followed) {
  const auto port = with_.running.find_vhost(next.vhost);
  expects(port != nullptr, "a virtual host is there before anything is in it");
  if (next.is_deleted) with_.running.context().access->follow.leave_vhost(next.vhost);
  port->post(follow_topology{std::move(next.changes), std::move(when_followed)});
}

void schema_follower::hand_over(records_step& next, std::function<void()> when_followed) {
  auto& node = with_.running.context();
  for (const auto& [name, text] : next.records) {
    if (!text && name.starts_with(record_kind::vhost)) node.bin.expire_all_of(name.substr(1));
  }
  node.access->post(follow_access{std::move(next.records), next.version, std::move(when_followed)});
}

void schema_follower::on_step_done() {
  followed_ = std::max(followed_, steps_.front().completes);
  steps_.pop_front();
  handed_at_.reset();
  has_warned_ = false;
  with_.on_step();
}

}  // namespace posthorn::cluster
