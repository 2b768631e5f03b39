#include "durable/backlog_waker.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/journal/committer.hpp"
#include "durable/kinds/actor_host.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "persist/replicas/replicas.hpp"

#include <utility>
#include <vector>

namespace posthorn {

namespace {

// A page takes a few milliseconds, for which reminders wait.
constexpr std::size_t scanned_at_once = 256;
// A sleeper whose kind or shard is changing is tried again after this many milliseconds.
constexpr std::int64_t unreachable_delay = 1000;
// Moving this much takes about 20 ms. The log's own limit took 100 ms, which was then the p99 of other kinds' calls.
constexpr std::uint64_t draining_log_size_max = 384 << 10U;

class workers_listener final : public workers::task_owner {
public:
  explicit workers_listener(std::function<void()> on_change) : on_change_{std::move(on_change)} {}
  bool push(workers::task_event) override { return true; }
  void wake() override { on_change_(); }

private:
  const std::function<void()> on_change_;
};

using mailbox_page = std::vector<std::pair<mailbox_id, std::string>>;

result<mailbox_page> read_mailbox_page(const store& from, shared_scheduler::scan where) {
  if (where.group == group_id{}) return from.mailboxes_with_messages(where.from, scanned_at_once);
  auto found = from.replicas().mailboxes_of(where.group, where.from, scanned_at_once);
  if (!found) return found.error();
  mailbox_page out;
  for (auto& one : *found) out.emplace_back(one.id, std::move(one.path));
  return out;
}

}  // namespace

backlog_waker::backlog_waker(node_context& node, std::function<void()> on_change)
    : node_{node}, listener_{std::make_shared<workers_listener>(std::move(on_change))} {}

bool backlog_waker::update_list() {
  auto& scheduler = scheduler_of(node_);
  // The end of a flush asks for the next call.
  if (!scheduler.flush()) return false;
  const bool has_dropped = scheduler.change([](auto& core) { return core.sleepers().tidy(scanned_at_once); });
  return scan_page() || has_dropped;
}

bool backlog_waker::scan_page() {
  auto& scheduler = scheduler_of(node_);
  const auto where = scheduler.begin_page();
  if (!where) return false;
  const auto page = read_mailbox_page(node_.store, *where);
  if (!page) node_.on_store_failure("cannot read the actors from the store: " + page.error().text);
  std::vector<sleeper> found;
  const auto now = node_.now();
  for (const auto& [id, path] : *page) {
    if (path.empty() || node_.durable->find_awake(actor_directory::name_of(path))) continue;
    // The actor reports a damaged mailbox when it wakes.
    const auto counted = node_.store.survey(id);
    if (counted && counted->count == 0) continue;
    found.push_back(untried_sleeper(std::string{actor_directory::name_of(path)}, id, where->group,
                                    counted ? *counted : recovered_mailbox{.count = 1}, now));
    // The actor reads them itself.
    found.back().deliveries = nullptr;
  }
  scheduler.end_page(std::move(found),
                     page->empty() ? std::nullopt : std::optional{mailbox_id{page->back().first.value + 1}});
  return true;
}

void backlog_waker::on_time() {
  kinds_ = scheduler_of(node_).change([this](auto& core) { return core.on_time(node_.now()); });
}

kind_supply backlog_waker::supply_of(const std::string& service) {
  if (service.empty()) return {};
  auto& hub = *worker_hub_of(node_);
  const auto generation = hub.generation(service);
  if (auto& watch = watches_[service]; watch.grant == 0 || watch.generation != generation) {
    if (watch.grant != 0) hub.finish(watch.grant);
    watch = {generation, hub.watch(service, generation, listener_)};
  }
  return {hub.has_workers(service, {}), generation};
}

void backlog_waker::wake_sleepers() {
  auto& scheduler = scheduler_of(node_);
  for (const auto& one : std::exchange(kinds_, {})) {
    const auto& kind = one.first;
    const auto supply = supply_of(one.second);
    for (const auto& chosen :
         scheduler.change([&](auto& core) { return core.choose_sleepers(kind, supply, node_.now()); })) {
      wake(chosen);
      if (!scheduler.change([&](auto& core) { return core.has_memory(kind); })) break;
    }
  }
}

void backlog_waker::keep_log_short(bool has_due_reminders) {
  const auto is_long = [&node = node_] {
    return node.store.figures_of_log().waiting > draining_log_size_max;
  };
  if (!is_long()) return;
  if (!has_due_reminders && !scheduler_of(node_).change([](auto& core) { return core.is_draining(); }))
    return;
  node_.committer->post(write_replicas{[&node = node_, is_long] {
    const auto emptied = is_long() ? node.store.empty_log() : result<void>{};
    if (!emptied && emptied.error().code != errc::overloaded)
      node.on_store_failure("cannot write to the store: " + emptied.error().text);
  }});
}

void backlog_waker::wake(const sleeper& chosen) {
  const bool is_reached = host_of(node_).wake_admitted(chosen.name) != nullptr;
  scheduler_of(node_).change([&](actor_scheduler& core) {
    auto left = core.sleepers().find(chosen.mailbox);
    if (!left || left->serial != chosen.serial) return;
    // If the name leads to another mailbox, this one was removed.
    if (is_reached) return void(core.sleepers().take(chosen.mailbox));
    left->cause = wait_cause::delayed;
    left->release = core.release_of(kind_in_name(chosen.name));
    left->until = static_cast<std::uint64_t>(node_.now() + unreachable_delay);
    core.put_sleeper(std::move(*left), node_.now());
  });
}

}  // namespace posthorn
