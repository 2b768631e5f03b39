#include "durable/kinds/kind_sweeps.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/tables/run_index.hpp"

#include <algorithm>
#include <sstream>
#include <vector>

namespace posthorn {

namespace {

// This many actors of one journal are woken at a time, and share a commit.
constexpr std::size_t swept_at_once_max = 128;
constexpr std::int64_t sweep_retry_delay = 2000;

std::string sweep_key(const actor_kind& kind) { return 'x' + std::to_string(lasting_hash(kind.name)); }

// A new schema version may change what an index function returns.
std::string sweep_item(const actor_kind& kind, const std::string& index) {
  if (index == run_index_name) return index;
  return index + '@' + std::to_string(kind.schema_version);
}

constexpr std::string_view loss_item = "loss ", torn_loss_item = "torn loss ";

bool checks_waits(const actor_kind& kind) { return kind.waits || kind.is_activity(); }

std::string item_of_loss(std::string_view prefix, std::uint64_t number) {
  return std::string{prefix} + std::to_string(number);
}

std::set<std::string> wanted_items(const node_context& node, const actor_kind& kind) {
  std::set<std::string> out;
  if (checks_waits(kind) && node.members_support_0_5()) {
    const auto losses = node.access->snapshot()->losses();
    if (losses.count != 0) out.insert(item_of_loss(loss_item, losses.count));
    if (losses.last_torn != 0) out.insert(item_of_loss(torn_loss_item, losses.last_torn));
  }
  for (const auto& [name, indexer] : kind.indexes) out.insert(sweep_item(kind, name));
  if (kind.is_workflow && node.members_support_controls()) out.emplace(run_index_name);
  if (kind.forget_after.count() != 0) out.insert("forget_after");
  return out;
}

std::string lines_of(const std::set<std::string>& items) {
  std::string out;
  for (const auto& item : items) out += item + '\n';
  return out;
}

}  // namespace

struct kind_sweeps::sweep {
  std::shared_ptr<const actor_kind> kind;
  std::shared_ptr<journal> lead;
  group_id group{};

  std::mutex mutex;  // guards what follows
  std::set<std::string> wanted, complete;
  bool is_done = false, is_paused = false;
  std::string after, next_after;  // paths; the orders under way are for those in between
  std::size_t open_count = 0;
  std::string failure;
  std::int64_t retry_at = 0;

  // A sweep that began before all members were upgraded has left out the index of runs.
  [[nodiscard]] bool lacks_run_index() const {
    return kind->is_workflow && !wanted.contains(std::string{run_index_name});
  }
  [[nodiscard]] bool lacks_loss(std::uint64_t number) const {
    return number != 0 && checks_waits(*kind) && !wanted.contains(item_of_loss(loss_item, number));
  }
  // Returns the commands that each actor needs.
  [[nodiscard]] std::set<order_text::verb> commands() const {
    using verb = order_text::verb;
    std::set<verb> out;
    for (const auto& item : wanted) {
      if (complete.contains(item)) continue;
      const bool is_index = item.find('@') != std::string::npos;
      out.insert(!is_index && item.starts_with(torn_loss_item) ? verb::check_all_waits
                 : !is_index && item.starts_with(loss_item)    ? verb::check_queue_waits
                                                               : verb::refresh);
    }
    if (out.contains(verb::check_all_waits)) out.erase(verb::check_queue_waits);
    // An index was removed.
    if (out.empty()) out.insert(verb::refresh);
    return out;
  }
  void repeat(std::set<std::string> items) {
    wanted = std::move(items);
    after.clear();
    open_count = 0;
    is_done = false;
  }
};

void kind_sweeps::begin(const std::shared_ptr<const actor_kind>& kind, const std::shared_ptr<journal>& lead) {
  const auto group = lead ? lead->group() : group_id{};
  const std::lock_guard guard{mutex_};
  auto& one = sweeps_[{group, kind->name}];
  if (one) return;
  one = std::make_shared<sweep>();
  one->kind = kind;
  one->lead = lead;
  one->group = group;
  const auto stored = node_.store.replicas().record(receipts_of(group), sweep_key(*kind));
  if (!stored) node_.on_store_failure("cannot read from the store: " + stored.error().text);
  const auto& wanted = one->wanted = wanted_items(node_, *kind);
  one->is_done = *stored == lines_of(wanted);
  std::istringstream lines{*stored};
  for (std::string item; std::getline(lines, item);) {
    if (wanted.contains(item)) one->complete.insert(item);
  }
  if (const auto kept = lines_of(one->complete); kept != *stored) write(*one, kept, nullptr);
}

// The store may lag behind the former sweep's writes, so its record is replaced without reading it.
void kind_sweeps::replace(const std::shared_ptr<const actor_kind>& kind, bool is_paused) {
  const auto wanted = wanted_items(node_, *kind);
  const std::lock_guard guard{mutex_};
  for (auto& [key, one] : sweeps_) {
    if (key.second != kind->name) continue;
    const auto former = one;
    std::unique_lock held{former->mutex};
    former->is_paused = is_paused;
    if (wanted == former->wanted) continue;
    one = std::make_shared<sweep>();
    one->kind = kind;
    one->lead = former->lead;
    one->group = former->group;
    one->is_paused = is_paused;
    one->wanted = wanted;
    one->complete = former->complete;
    held.unlock();
    std::erase_if(one->complete, [&wanted](const auto& item) { return !wanted.contains(item); });
    write(*one, lines_of(one->complete), nullptr);
  }
}

void kind_sweeps::on_lead_ended(group_id group) {
  const std::lock_guard guard{mutex_};
  std::erase_if(sweeps_, [group](const auto& one) { return one.first.first == group; });
}

void kind_sweeps::write(const sweep& one, const std::string& text, std::function<void()> done) const {
  auto with = std::make_shared<outgoing>();
  with->writes.records.push_back({receipts_of(one.group), sweep_key(*one.kind), text});
  (one.lead ? *one.lead : *node_.journal)
      .write({nullptr, receipts_of(one.group), {}, std::move(with), std::move(done)});
}

bool kind_sweeps::go_on() {
  std::vector<std::shared_ptr<sweep>> due;
  bool some_wait = false;
  const auto loss = node_.access->snapshot()->losses().count;
  {
    const std::lock_guard guard{mutex_};
    for (const auto& [key, one] : sweeps_) {
      const std::lock_guard own{one->mutex};
      const bool is_outdated = (one->lacks_run_index() && node_.members_support_controls()) ||
                               (one->lacks_loss(loss) && node_.members_support_0_5());
      if (one->is_done && is_outdated) one->repeat(wanted_items(node_, *one->kind));
      some_wait = some_wait || one->lacks_run_index() || one->lacks_loss(loss);
      if (one->is_done || one->is_paused || one->open_count != 0) continue;
      const bool waits = node_.now() < one->retry_at || !supports_orders(node_);
      if (!waits) due.push_back(one);
      some_wait = some_wait || waits;
    }
  }
  for (const auto& one : due) {
    if (scheduler_of(node_).admit(one->kind->name)) step(one);
  }
  return !some_wait;
}

void kind_sweeps::step(const std::shared_ptr<sweep>& one) {
  std::unique_lock held{one->mutex};
  const auto paths = node_.store.select_actors({.prefix = actor_directory::path_of(one->kind->name) + '/',
                                                .after = one->after,
                                                .count_max = swept_at_once_max,
                                                .accepts = shards_of(node_).is_in({one->group})});
  if (!paths) node_.on_store_failure("cannot read the actors from the store: " + paths.error().text);
  const auto commands = one->commands();
  one->open_count = std::max<std::size_t>(paths->size() * commands.size(), 1);
  one->retry_at = 0;
  if (!paths->empty()) one->next_after = paths->back();
  held.unlock();
  if (paths->empty()) {
    const std::lock_guard all{mutex_};
    const auto current = sweeps_.find({one->group, one->kind->name});
    if (current == sweeps_.end() || current->second != one) return;
    // The journal keeps this function, so it must not own the journal.
    return write(*one, lines_of(one->wanted), [weak = std::weak_ptr{one}] {
      const auto done = weak.lock();
      if (!done) return;
      const std::lock_guard guard{done->mutex};
      done->complete = done->wanted;
      done->is_done = true;
    });
  }
  const auto on_refreshed = [&node = node_, weak = std::weak_ptr{one}](const result<void>& how) {
    const auto own = weak.lock();
    if (!own) return;
    std::unique_lock guard{own->mutex};
    if (!how) {
      own->failure = how.error().text;
      own->retry_at = node.now() + sweep_retry_delay;
    }
    if (--own->open_count != 0) return;
    if (own->retry_at == 0) {
      own->after = own->next_after;
      own->failure.clear();
    }
    guard.unlock();
    node.on_reminders();
  };
  for (const auto& path : *paths) {
    for (const auto command : commands)
      stored_actors_of(node_).order(actor_directory::name_of(path), command, on_refreshed);
  }
}

result<void> kind_sweeps::check_complete(const actor_kind& kind, group_id group,
                                         const std::string& index) const {
  const auto which = (index == run_index_name ? "the search index" : "the index '" + index + "'") +
                     " of the kind '" + kind.name + "'";
  if (!supports_orders(node_)) return error{errc::unreachable, which + std::string{orders_need_upgrade}};
  const std::lock_guard guard{mutex_};
  std::string failure;
  if (const auto found = sweeps_.find({group, kind.name}); found != sweeps_.end()) {
    const std::lock_guard own{found->second->mutex};
    if (found->second->complete.contains(sweep_item(kind, index))) return {};
    failure = found->second->failure;
  }
  if (failure.empty()) return error{errc::unreachable, which + " is still being built: try again later"};
  return overloaded(which + " cannot be completed: " + failure);
}

}  // namespace posthorn
