#include "durable/kinds/kind_sweeps.hpp"

#include "access/service_manifest.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/kinds/kept_names.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "durable/kinds/sweep_record.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/tables/name_rows.hpp"
#include "persist/tables/run_index.hpp"

#include <algorithm>
#include <vector>

namespace posthorn {

namespace {

// This many actors of one journal are woken at a time, and share a commit.
constexpr std::size_t swept_at_once_max = 128;
constexpr std::int64_t sweep_retry_delay = 2000, failed_retry_delay_max = 60'000;
// Each attempt may end a worker. After this many, an actor waits for a new release or a new state.
constexpr unsigned sweep_attempts_max = 3;
// A sweep stores its position after this many pages.
constexpr unsigned pages_per_record = 16;
constexpr std::size_t sweep_reason_size_max = 1000;
// A pass over ten million names takes about eight minutes. Names end at midnight, so a day has at most one.
constexpr std::size_t names_per_page = 1024;
constexpr std::int64_t name_page_pause = 50, no_name_date = INT64_MAX;

std::string sweep_key(const actor_kind& kind) { return 'x' + std::to_string(lasting_hash(kind.name)); }

// A new schema version may change what an index function returns.
std::string sweep_item(const actor_kind& kind, const std::string& index) {
  if (index == run_index_name) return index;
  return index + '@' + std::to_string(kind.schema_version);
}

// Another release may migrate a state in another way, and the entries of an old state come from its migration.
std::string item_of_release(const actor_kind& kind) {
  return "release " + std::to_string(kind.served ? lasting_hash(kind.served->release) : kind.release);
}

actor_state swept_state(const node_context& node, const std::string& path) {
  auto stored = node.store.read_stored_state(path);
  if (!stored) node.on_store_failure("cannot read the actors from the store: " + stored.error().text);
  return std::move(*stored).value_or(actor_state{});
}

constexpr std::string_view loss_item = "loss ", torn_loss_item = "torn loss ";

bool checks_waits(const actor_kind& kind) { return kind.waits || kind.is_activity(); }

std::string item_of_loss(std::string_view prefix, std::uint64_t number) {
  return std::string{prefix} + std::to_string(number);
}

std::set<std::string> wanted_items(const node_context& node, const actor_kind& kind) {
  std::set<std::string> out;
  if (checks_waits(kind)) {
    const auto losses = node.access->snapshot()->losses();
    if (losses.count != 0) out.insert(item_of_loss(loss_item, losses.count));
    if (losses.last_torn != 0) out.insert(item_of_loss(torn_loss_item, losses.last_torn));
  }
  for (const auto& [name, indexer] : kind.indexes) out.insert(sweep_item(kind, name));
  if (!kind.indexes.empty() && kind.schema_version != 0) out.insert(item_of_release(kind));
  if (kind.is_workflow) out.emplace(run_index_name);
  if (kind.forget_after.count() != 0) out.insert("forget_after");
  return out;
}

}  // namespace

struct kind_sweeps::sweep {
  std::shared_ptr<const actor_kind> kind;
  std::shared_ptr<journal> lead;
  group_id group{};

  std::mutex mutex;  // guards what follows
  std::set<std::string> wanted;
  sweep_record record;
  // A pass visits all actors. After it, the sweep is done, and only retries those that have failed.
  bool is_done = false, is_paused = false;
  std::string retried_after, next_after;  // paths; the orders under way end at the second
  std::size_t open_count = 0;
  unsigned page_count = 0;
  std::uint64_t unlisted_in_pass = 0, unlisted_in_page = 0;
  std::string failure;  // It makes the page repeat.
  std::int64_t retry_at = 0, failed_retry_delay = sweep_retry_delay, failing_since = 0;
  struct attempts {
    std::uint64_t turn = 0;
    unsigned count = 0;
  };
  std::map<std::string, attempts> retries;  // of the failed actors
  bool skips_current =
      false;  // The pass is only for a new release, so it visits only states of older versions.
  bool has_met_old = false;

  // The pass over the names of ended runs. Its times are dates.
  std::string next_name;
  std::int64_t names_due = 0, first_name_end = no_name_date, newest_name_end = 0;
  bool is_erasing_names = false;

  // Takes over what is stored, for a kind that may need other items.
  void adopt(sweep_record former) {
    const auto is_for_release = [](const std::string& item) { return item.starts_with("release "); };
    auto needed = wanted, had = former.complete;
    std::erase_if(needed, is_for_release);
    std::erase_if(had, is_for_release);
    skips_current = needed == had && former.unlisted_count == 0 && wanted.contains(item_of_release(*kind));
    record = std::move(former);
    record.restrict_to(wanted);
  }
  [[nodiscard]] bool has_work() const { return !is_done || !record.failed.empty() || !retried_after.empty(); }
  [[nodiscard]] bool lacks_loss(std::uint64_t number) const {
    return number != 0 && checks_waits(*kind) && !wanted.contains(item_of_loss(loss_item, number));
  }
  // Returns the commands that each actor needs.
  [[nodiscard]] std::set<order_text::verb> commands() const {
    using verb = order_text::verb;
    std::set<verb> out;
    for (const auto& item : wanted) {
      if (is_done || record.complete.contains(item)) continue;
      const bool is_index = item.find('@') != std::string::npos;
      out.insert(!is_index && item.starts_with(torn_loss_item) ? verb::check_all_waits
                 : !is_index && item.starts_with(loss_item)    ? verb::check_queue_waits
                                                               : verb::refresh);
    }
    if (out.contains(verb::check_all_waits)) out.erase(verb::check_queue_waits);
    // An index was removed, or actors have failed.
    if (out.empty()) out.insert(verb::refresh);
    return out;
  }
  void repeat(std::set<std::string> items) {
    wanted = std::move(items);
    record.restrict_to(wanted);
    record.after.clear();
    open_count = unlisted_in_pass = 0;
    retry_at = 0;
    is_done = skips_current = false;
  }
  // Returns the next failed actor that is worth another attempt. It comes alone, because one that hangs makes others
  // fail. A split has moved those that the group does not have.
  [[nodiscard]] std::vector<std::string> next_failed(const node_context& node,
                                                     const std::function<bool(std::string_view)>& is_own) {
    if (is_own) std::erase_if(record.failed, [&is_own](const auto& one) { return !is_own(one.first); });
    if (retried_after.empty())
      std::erase_if(retries, [this](const auto& one) { return !record.failed.contains(one.first); });
    for (auto at = record.failed.upper_bound(retried_after); at != record.failed.end(); ++at) {
      auto& own = retries[at->first];
      if (const auto turn = swept_state(node, at->first).turn; turn != own.turn) own = {turn, 0};
      if (own.count + 1 < sweep_attempts_max) return {at->first};
    }
    return {};
  }
  // Removes the actors that the pass skips, and those beyond a page. Returns the last one that it has looked at.
  std::string keep_old_states(const node_context& node, std::vector<std::string>& paths) {
    std::vector<std::string> old;
    std::string last;
    for (auto one = paths.begin(); one != paths.end() && old.size() < swept_at_once_max; ++one) {
      const auto stored = swept_state(node, last = *one);
      if (!stored.state.empty() && stored.schema_version < kind->schema_version) old.push_back(*one);
    }
    has_met_old = has_met_old || !old.empty();
    paths = std::move(old);
    return last;
  }
  // Returns true after the last order of a page.
  bool take_outcome(node_context& node, const std::string& path, order_text::verb what,
                    const result<void>& how) {
    const bool is_refresh = what == order_text::verb::refresh;
    if (how && is_refresh) record.failed.erase(path);
    if (!how && is_refresh && how.error().code == errc::refused) {
      if (is_done) ++retries[path].count;
      if (record.failed_count() == 0 || failing_since == 0) failing_since = node.clock.date();
      if (record.failed.size() < sweep_record::failed_max || record.failed.contains(path)) {
        record.failed[path] = cut_between_characters(without_stack(how.error().text), sweep_reason_size_max);
      } else {
        ++unlisted_in_page;
      }
    } else if (!how) {
      failure = how.error().text;
      retry_at = node.now() + sweep_retry_delay;
    }
    if (--open_count != 0) return false;
    if (retry_at != 0) return true;
    (is_done ? retried_after : record.after) = next_after;
    unlisted_in_pass += unlisted_in_page;
    record.unlisted_count = std::max(record.unlisted_count, unlisted_in_pass);
    failure.clear();
    return true;
  }
  void plan_retry(std::int64_t now) {
    open_count = 0;
    retried_after.clear();
    retry_at = now + failed_retry_delay;
    failed_retry_delay = std::min(2 * failed_retry_delay, failed_retry_delay_max);
    // Only another pass finds the actors for which the list had no room.
    if (record.unlisted_count != 0 && record.failed.size() < sweep_record::failed_max) repeat(wanted);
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
  one->wanted = wanted_items(node_, *kind);
  auto& record = one->record = sweep_record::read(*stored);
  one->is_done = record.complete == one->wanted && record.after.empty() &&
                 (record.unlisted_count == 0 || record.failed.size() == sweep_record::failed_max);
  one->adopt(record);
  if (record.complete == one->wanted) one->skips_current = false;
  if (!record.after.empty()) one->unlisted_in_pass = record.unlisted_count;
  if (const auto kept = record.text(); kept != *stored) write(*one, kept, nullptr);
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
    // The new code may accept the actors that have failed.
    former->failed_retry_delay = sweep_retry_delay;
    former->retries.clear();
    if (former->open_count == 0) former->retry_at = 0;
    if (wanted == former->wanted) continue;
    one = std::make_shared<sweep>();
    one->kind = kind;
    one->lead = former->lead;
    one->group = former->group;
    one->is_paused = is_paused;
    one->wanted = wanted;
    one->adopt(former->record);
    one->failing_since = former->failing_since;
    held.unlock();
    write(*one, one->record.text(), nullptr);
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

void kind_sweeps::write_if_current(const std::shared_ptr<sweep>& one, const std::string& text,
                                   std::function<void()> done) const {
  const std::lock_guard guard{mutex_};
  const auto current = sweeps_.find({one->group, one->kind->name});
  if (current != sweeps_.end() && current->second == one) write(*one, text, std::move(done));
}

bool kind_sweeps::go_on() {
  std::vector<std::shared_ptr<sweep>> due;
  bool some_wait = false;
  const auto loss = node_.access->snapshot()->losses().count;
  {
    const std::lock_guard guard{mutex_};
    for (const auto& [key, one] : sweeps_) {
      const std::lock_guard own{one->mutex};
      if (one->is_done && one->open_count == 0 && one->lacks_loss(loss))
        one->repeat(wanted_items(node_, *one->kind));
      some_wait = some_wait || one->lacks_loss(loss);
      if (!one->has_work() || one->is_paused || one->open_count != 0) continue;
      const bool waits = node_.now() < one->retry_at;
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
  const auto is_own = shards_of(node_).is_in({one->group});
  const bool skips = !one->is_done && one->skips_current;
  auto paths = one->is_done
                   ? one->next_failed(node_, is_own)
                   : node_.store.select_actors({.prefix = actor_directory::path_of(one->kind->name) + '/',
                                                .after = one->record.after,
                                                .count_max = swept_at_once_max * (skips ? 8 : 1),
                                                .accepts = is_own});
  if (!paths) node_.on_store_failure("cannot read the actors from the store: " + paths.error().text);
  one->retry_at = 0;
  one->unlisted_in_page = 0;
  const bool is_at_end = paths->empty();
  if (!is_at_end) one->next_after = skips ? one->keep_old_states(node_, *paths) : paths->back();
  if (!is_at_end && paths->empty()) {
    one->record.after = one->next_after;
    held.unlock();
    return node_.on_reminders();
  }
  const auto commands = one->commands();
  one->open_count = std::max<std::size_t>(paths->size() * commands.size(), 1);
  const auto position = !one->is_done && ++one->page_count % pages_per_record == 0 ? one->record.text() : "";
  held.unlock();
  if (paths->empty()) return end_pass(one);
  if (!position.empty()) write_if_current(one, position, nullptr);
  for (const auto& path : *paths) {
    for (const auto command : commands) {
      const auto on_outcome = [&node = node_, weak = std::weak_ptr{one}, path,
                               command](const result<void>& how) {
        const auto own = weak.lock();
        if (!own) return;
        std::unique_lock guard{own->mutex};
        if (!own->take_outcome(node, path, command, how)) return;
        guard.unlock();
        node.on_reminders();
      };
      stored_actors_of(node_).order(actor_directory::name_of(path), command, on_outcome);
    }
  }
}

// It also ends a round of retries.
void kind_sweeps::end_pass(const std::shared_ptr<sweep>& one) {
  std::unique_lock held{one->mutex};
  auto next = one->record;
  if (!one->is_done && one->commands().contains(order_text::verb::refresh))
    next.unlisted_count = one->unlisted_in_pass;
  next.complete = one->wanted;
  next.stale.clear();
  next.after.clear();
  held.unlock();
  // The journal keeps this function, so it must not own the journal.
  write_if_current(one, next.text(), [&node = node_, weak = std::weak_ptr{one}, next] {
    const auto done = weak.lock();
    if (!done) return;
    std::unique_lock guard{done->mutex};
    done->record = next;
    done->is_done = true;
    done->plan_retry(node.now());
    const bool has_work = done->has_work();
    guard.unlock();
    if (has_work) node.on_reminders();
  });
}

void kind_sweeps::on_name_kept(const std::string& kind, group_id group, std::int64_t until) const {
  const std::lock_guard guard{mutex_};
  const auto found = sweeps_.find({group, kind});
  if (found == sweeps_.end()) return;
  auto& one = *found->second;
  const std::lock_guard own{one.mutex};
  one.newest_name_end = until;
  one.names_due = std::min(one.names_due, until);
}

std::optional<std::int64_t> kind_sweeps::erase_old_names() const {
  if (!node_.clock.is_date_confirmed()) return std::nullopt;
  const auto date = node_.clock.date();
  auto next = no_name_date;
  std::vector<std::shared_ptr<sweep>> due;
  {
    const std::lock_guard guard{mutex_};
    for (const auto& [key, one] : sweeps_) {
      if (!one->kind->is_workflow) continue;
      const std::lock_guard own{one->mutex};
      if (one->is_erasing_names) continue;
      if (one->names_due <= date) {
        due.push_back(one);
      } else {
        next = std::min(next, one->names_due);
      }
    }
  }
  for (const auto& one : due) {
    erase_page_of_names(one, date);
    const std::lock_guard own{one->mutex};
    next = std::min(next, one->names_due);
  }
  if (next == no_name_date) return std::nullopt;
  return next - date;
}

void kind_sweeps::erase_page_of_names(const std::shared_ptr<sweep>& one, std::int64_t date) const {
  const kept_names names{node_, *one->kind, one->group};
  auto with = std::make_shared<outgoing>();
  std::unique_lock held{one->mutex};
  const auto from = one->next_name;
  held.unlock();
  const auto page = names.page(from, names_per_page);
  held.lock();
  for (const auto& entry : page) {
    if (const auto end = name_keys::end_of(entry.key); end > date) {
      one->first_name_end = std::min(one->first_name_end, end);
    } else {
      names.erase_entry(entry.key, with->writes);
    }
  }
  if (page.size() == names_per_page) {
    one->next_name = page.back().key + '\0';
    one->names_due = date + name_page_pause;
  } else {
    one->next_name.clear();
    // The pass may have missed the newest name.
    one->names_due = std::min(std::exchange(one->first_name_end, no_name_date),
                              one->newest_name_end > date ? one->newest_name_end : no_name_date);
  }
  if (with->writes.entries.empty()) return;
  one->is_erasing_names = true;
  held.unlock();
  write_batch batch;
  batch.mailbox = receipts_of(one->group);
  batch.with = std::move(with);
  batch.when_written = [&node = node_, weak = std::weak_ptr{one}] {
    const auto done = weak.lock();
    if (!done) return;
    std::unique_lock guard{done->mutex};
    done->is_erasing_names = false;
    guard.unlock();
    node.on_reminders();
  };
  (one->lead ? *one->lead : *node_.journal).write(std::move(batch));
}

result<kind_sweeps::coverage> kind_sweeps::coverage_of(const actor_kind& kind, group_id group,
                                                       const std::string& index) const {
  const auto which = (index == run_index_name ? "the search index"
                      : is_list_name(index)   ? "the list " + in_quotes(index.substr(1))
                                              : "the index " + in_quotes(index)) +
                     " of the kind '" + kind.name + "'";
  const std::lock_guard guard{mutex_};
  std::string failure;
  if (const auto found = sweeps_.find({group, kind.name}); found != sweeps_.end()) {
    const std::lock_guard own{found->second->mutex};
    const auto& record = found->second->record;
    const bool is_complete = record.complete.contains(sweep_item(kind, index));
    const bool has_old_entries = !found->second->is_done && found->second->has_met_old;
    if (is_complete || record.stale.contains(index))
      return coverage{!is_complete || has_old_entries, record.failed_count()};
    failure = found->second->failure;
  }
  if (failure.empty()) return error{errc::unreachable, which + " is still being built: try again later"};
  return overloaded(which + " cannot be completed: " + failure);
}

// These searches cannot say how many actors they omit.
result<void> kind_sweeps::check_complete(const actor_kind& kind, group_id group,
                                         const std::string& index) const {
  const auto found = coverage_of(kind, group, index);
  if (!found) return found.error();
  if (found->omitted_count <= sweep_record::failed_max) return {};
  return overloaded("the indexes of the kind '" + kind.name + "' cannot be completed: the code of " +
                    std::to_string(found->omitted_count) + " actors fails; see `posthorn status`");
}

void kind_sweeps::find_problems(std::vector<problem>& out) const {
  std::map<std::string, problem> by_kind;
  const std::lock_guard guard{mutex_};
  for (const auto& [key, one] : sweeps_) {
    const std::lock_guard own{one->mutex};
    if (one->is_paused || one->record.failed.empty() || one->failing_since == 0) continue;
    const auto& [path, reason] = *one->record.failed.begin();
    const auto text = "searches and lists of the kind " + in_quotes(key.second) +
                      " omit actors whose code fails: " + reason;
    by_kind
        .try_emplace(key.second, problem{problem_kind::index_incomplete, path, text, one->failing_since, 0})
        .first->second.count += one->record.failed_count();
  }
  for (auto& [kind, one] : by_kind) out.push_back(std::move(one));
}

}  // namespace posthorn
