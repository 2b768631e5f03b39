// Knows the kinds of durable actors, and wakes the actor that a message is for. durable/scheduler/ decides which actors stay in
// memory. The subfolders see the registry through the interfaces that it implements.
//
// In a cluster, an actor belongs to a Raft group, and is awake only on its leader: actor_registry_leadership.cpp.
//
// Owns      the kinds, the ports of the actors that are awake, and the supervisor of each kind, under /actors.
// Threads   any. Waking an actor reads its state from the store on the thread that asks.
#pragma once

#include "base/string_map.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/queue.hpp"
#include "durable/kinds/actor_host.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/router.hpp"
#include "durable/kinds/stored_actors.hpp"

#include <filesystem>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace posthorn {

class supervisor;
class access_port;
class activity_threads;
class actor_owners;
class run_gauges;
struct key_epochs;
namespace live {
class live_hub;
class token_gate;
}  // namespace live

class actor_registry final : public actor_directory,
                             public kind_table,
                             public led_shards,
                             public stored_actors,
                             public actor_host {
public:
  // The actors that have messages in `recovered` wake when their kind is added. `memory_max` is the scheduler's budget.
  actor_registry(node_context& node, const recovered_store& recovered,
                 const std::filesystem::path& data_directory, std::uint64_t memory_max);
  ~actor_registry() override;
  actor_registry(const actor_registry&) = delete;
  actor_registry& operator=(const actor_registry&) = delete;

  // The supervisor of all kinds, to stand in the tree; and the actor of the reminders.
  [[nodiscard]] const std::shared_ptr<supervisor>& tree() const noexcept override { return tree_; }
  // The supervisor of the mailboxes in which clients of this process wait for answers.
  [[nodiscard]] const std::shared_ptr<supervisor>& clients() const noexcept override { return clients_; }

  // Error: the program has a kind of this name, or the name cannot be one. A stored kind in Cap'n Proto is replaced.
  // It adds all of them or none.
  result<void> add(std::vector<std::shared_ptr<const actor_kind>> kinds);
  // Creates a shard without actors under this kind name, unless it exists. Blocks, and only works in a cluster.
  result<void> add_empty_shard(const std::string& kind);
  // The mailbox of "kind/id", awake; or the forwarding_port of a router. Null: there is no such kind, or the name cannot be
  // one. In a cluster, an actor's is a proxy port.
  [[nodiscard]] std::shared_ptr<queue_port> find(std::string_view name) override;
  // The mailbox itself, if it is awake on this node; wakes nobody.
  [[nodiscard]] std::shared_ptr<queue_port> find_awake(std::string_view name) const override;
  // There is such a kind, and the name can be one. Wakes nobody.
  [[nodiscard]] bool knows(std::string_view name) const override;
  // The same for the actor of this name; null: there is no such kind, or the name cannot be one.
  [[nodiscard]] queue_ptr definition_of(std::string_view name) override;
  // The mailbox that takes what is for this queue, which may be an actor's; null: that actor cannot be reached.
  [[nodiscard]] std::shared_ptr<queue_port> port_for(const queue_definition& queue) override;
  // Where a message goes: to the queues that the topology says, or, by the default exchange, to an actor or to whom a
  // router chooses. Of a bound actor that cannot be reached, the forwarding_port, which refuses.
  [[nodiscard]] std::vector<std::shared_ptr<queue_port>> route(const topology& where, const envelope& message,
                                                               const passage& with) override;
  // Like `find_awake`, but it wakes an actor of this node that may have messages.
  [[nodiscard]] std::shared_ptr<queue_port> find_with_messages(std::string_view name);
  // Returns null unless the actor is listed as one that sleeps with messages.
  [[nodiscard]] std::unique_ptr<sleeper> find_sleeper(std::string_view name) const;

  // The subfolders use durable/kinds/node_parts.hpp instead of these.
  [[nodiscard]] const std::shared_ptr<posthorn::workers::worker_hub>& workers() const noexcept {
    return workers_;
  }
  [[nodiscard]] control::control_hub& controls() const noexcept { return *controls_; }
  [[nodiscard]] live::live_hub& watches() const noexcept { return *watches_; }
  [[nodiscard]] live::token_gate& tokens() const noexcept { return *tokens_; }
  [[nodiscard]] permits::permit_keeper& held_permits() const noexcept { return *permits_; }
  [[nodiscard]] const kind_sweeps& sweeps() const noexcept { return *sweeps_; }
  [[nodiscard]] router_table& routers() noexcept { return routers_; }
  [[nodiscard]] const std::shared_ptr<crash_log>& crashes() const noexcept { return crashes_; }
  [[nodiscard]] states::letter_eraser& letter_eraser() const noexcept { return *letter_eraser_; }
  [[nodiscard]] failed_attempts& step_failures() const noexcept { return *step_failures_; }
  [[nodiscard]] reminder_port& reminders() noexcept { return *reminders_; }
  [[nodiscard]] shared_scheduler& scheduler() const noexcept { return *scheduler_; }
  // A mailbox that is always there, such as the one of a client's replies: "clients/…", which is no kind.
  void keep(const std::string& name, std::shared_ptr<queue_port> port);
  std::shared_ptr<queue_port> release(const std::string& name);

  // Like the other `names`, from the given groups, or from all if there are none. `which` has names instead of paths. Returns
  // `unreachable` while an index is incomplete.
  [[nodiscard]] result<std::vector<std::string>> names(actor_selection which,
                                                       const std::vector<group_id>& groups = {}) const;
  // A message, or the state of an actor, as JSON; empty: no kind of this program can read it.
  [[nodiscard]] std::string print_message(std::string_view type, std::span<const std::byte> body,
                                          const actor_kind* receiver = nullptr) const;
  // With the journal, the events that came since the state was written are applied first.
  [[nodiscard]] std::string print_state(const actor_state& of, bool with_journal = true) const;

  [[nodiscard]] std::vector<std::shared_ptr<activity_threads>> activities() const;

  // The queues where the kinds' dead letters are kept, as far as they are there.
  [[nodiscard]] std::vector<std::shared_ptr<queue_port>> dead_letter_queues() const override;

  // The cluster's thread calls these two. They do not wait: the actors that have messages wake a moment later.
  void on_lead_opened(const std::shared_ptr<journal>& lead);
  void on_lead_ended(group_id group);
  // The led port of "kind/id", awake. Null: this node does not lead its group, or lacks the kind.
  [[nodiscard]] std::shared_ptr<queue_port> find_led(std::string_view name) override;
  // `told` is called on any thread, each time that the program has added kinds or stored kinds have changed.
  void on_kinds_added(std::function<void()> told);
  // `told` is called on a handler's thread, when an actor has a state of a newer schema version than its kind.
  using newer_state_listener = std::function<void(group_id, const std::string& kind, std::uint64_t version)>;
  void on_newer_state(newer_state_listener told);
  // Returns how many groups with actors of the kind this node leads.
  [[nodiscard]] std::size_t led_shard_count(std::string_view kind) const;
  // Returns how many turns the actors of the group have had on this node since its start.
  [[nodiscard]] std::uint64_t turns_in(group_id group) const;

  // The node of the cluster where the actors of a kind run now, or the actor of a name. Nothing: no node has the kind, its group
  // has no leader, or this node is alone.
  [[nodiscard]] std::optional<node_number> home_of_kind(std::string_view kind) const;
  [[nodiscard]] std::optional<node_number> home_of_actor(std::string_view name) const;

  // `kind_table`
  [[nodiscard]] std::shared_ptr<const actor_kind> find_kind(std::string_view kind) const override;
  void each_kind(const std::function<void(const actor_kind&, const kind_stats&)>& visit) const override;
  [[nodiscard]] std::uint64_t kinds_version() const noexcept override { return kinds_version_; }
  [[nodiscard]] result<void> check_type(std::string_view name, std::string_view type) const override;
  [[nodiscard]] bool may_lack_handler(std::string_view name, std::string_view type) const override;
  [[nodiscard]] error why_nowhere(std::string_view name) const override;
  [[nodiscard]] std::string address_of_activity(std::string_view activity,
                                                std::uint32_t position) const override;
  void report_newer_state(group_id group, const std::string& kind, std::uint64_t version) const override;

  // `led_shards`
  [[nodiscard]] group_id group_of(std::string_view name) const override;
  [[nodiscard]] std::shared_ptr<journal> lead_of(group_id group) const override;
  [[nodiscard]] std::map<group_id, std::shared_ptr<journal>> leads_with_kinds() const override;
  [[nodiscard]] std::function<bool(std::string_view)> is_in(
      const std::vector<group_id>& groups) const override;

  // `stored_actors`
  [[nodiscard]] result<std::vector<std::string>> names(std::string_view prefix, std::string_view after,
                                                       std::size_t count_max) const override;
  [[nodiscard]] result<std::optional<actor_state>> state_of(std::string_view name) const override;
  void give(std::string_view name, std::shared_ptr<actor_command> command) override;

  // `actor_host`
  [[nodiscard]] std::unique_ptr<message_handler> make_handler(queue_port& port) override;
  bool go_to_sleep(queue_port& port, const sleeper* rest, bool removes) override;
  std::shared_ptr<queue_port> wake_admitted(std::string_view name) override;
  void prepare_leads() override;
  [[nodiscard]] bool do_background_work() override;

  // Actors that are awake.
  [[nodiscard]] std::size_t awake_count() const;
  void each_awake(
      const std::function<void(const std::string& name, const queue_port& port)>& visit) const override;

  // The rest of `actor_directory` is in actor_directory.cpp.
  [[nodiscard]] bool has_kind(std::string_view kind) const override;
  [[nodiscard]] ports route_by_router(const envelope& message) override;
  [[nodiscard]] sleeping_messages messages_asleep() const override;
  void on_memory_low(bool is_low) override;
  void each_meter(
      const std::function<void(const std::string& kind, kind_meter& meter)>& visit) const override;
  void add_metrics(metrics_text& out) const override;
  void find_problems(std::vector<problem>& out) const override;
  void stop_threads() override;
  // It is in actor_registry_services.cpp.
  void start() override;

  // A group has this record in `receipts_of(group)`: the last mailbox id that it had given out when it last removed
  // an actor.
  static constexpr std::string_view last_id_key = "ids";

private:
  struct kind_entry {
    std::shared_ptr<const actor_kind> kind;
    std::shared_ptr<supervisor> members;
    std::shared_ptr<const mailbox_rules> rules;  // of its actors' mailboxes
    kind_stats figures;
    std::shared_ptr<activity_threads>
        threads{};  // null unless it is an activity or a workflow of the program
  };
  struct lead_entry {
    std::shared_ptr<journal> writes;
    mailbox_id last_mailbox{};  // the next new actor gets the id behind it; 0: it is not read yet
    std::shared_ptr<const key_epochs> epochs{};  // null until it is needed
  };
  [[nodiscard]] std::shared_ptr<queue_port> find_in(const journal* lead, std::string_view name,
                                                    bool is_admitted = false);
  [[nodiscard]] std::shared_ptr<queue_port> find_alone(std::string_view name, bool is_admitted);
  [[nodiscard]] std::function<bool(queue_message&)> way_within(const std::shared_ptr<journal>& lead,
                                                               const std::string& name);
  [[nodiscard]] mailbox_id& last_mailbox_in(group_id group);
  std::shared_ptr<const key_epochs> epochs_for(const actor_kind& kind, journal* lead);
  void remove(const queue_port& port);
  [[nodiscard]] std::shared_ptr<outgoing> first_write_of(const std::string& name,
                                                         const actor_state& state) const;
  void end_problems_of_others();
  [[nodiscard]] const kind_entry* kind_of(std::string_view name) const;
  using kind_map = std::map<std::string, std::shared_ptr<const actor_kind>, std::less<>>;
  void follow_services();
  void follow_builtins(const access_registry* before, const access_registry& access);
  void stop_services();
  [[nodiscard]] ports put_stored_kinds(const kind_map& changed, const access_registry& access);
  void put_stored_kind(const std::shared_ptr<const actor_kind>& kind, bool is_deleted);
  [[nodiscard]] result<void> check_addition(const actor_kind& kind) const;
  kind_entry& put_kind(const std::shared_ptr<const actor_kind>& kind, bool is_deleted);
  [[nodiscard]] ports update_awake_actors(const kind_map& changed);
  void announce_kinds(const kind_map& changed, const ports& awake);
  void wake_queues_of(const actor_kind& kind) const;
  void prepare_kind(const kind_entry& of);
  void schedule_kind(const std::string& name);
  std::shared_ptr<queue_port> wake(const kind_entry& of, const std::string& name,
                                   const std::shared_ptr<journal>& lead, bool is_admitted);

  node_context& node_;
  std::shared_ptr<supervisor> tree_, clients_;
  std::shared_ptr<reminder_port> reminders_;
  std::shared_ptr<shared_scheduler> scheduler_;
  router_table routers_;
  std::shared_ptr<crash_log> crashes_;
  std::unique_ptr<failed_attempts> step_failures_;
  std::shared_ptr<states::letter_eraser> letter_eraser_;
  std::unique_ptr<kind_sweeps> sweeps_;
  std::unique_ptr<run_gauges> run_gauges_;
  std::shared_ptr<posthorn::workers::worker_hub> workers_;
  std::unique_ptr<control::control_hub> controls_;
  std::shared_ptr<permits::permit_keeper> permits_;
  std::shared_ptr<live::live_hub> watches_;
  std::shared_ptr<live::token_gate> tokens_;
  std::atomic<std::uint64_t> kinds_version_{0};
  std::unique_ptr<actor_owners> homes_;  // null: the node is alone

  std::weak_ptr<access_port> catalog_;
  std::mutex services_mutex_;  // guards `followed_`, and is taken before `mutex_`
  std::shared_ptr<const access_registry> followed_;

  mutable std::mutex mutex_;  // guards what follows
  std::map<std::string, kind_entry, std::less<>> kinds_;
  // Only `find_led` reaches the actors of deleted services, so that messages in transit do not block their outboxes.
  std::map<std::string, kind_entry, std::less<>> deleted_kinds_;
  string_map<std::shared_ptr<queue_port>> awake_;
  // Forgotten actors whose removal is not yet readable in the store.
  std::map<std::string, std::pair<group_id, mailbox_id>, std::less<>> removing_;
  const sequence_range messages_at_start_;
  std::map<group_id, lead_entry> leads_;
  std::shared_ptr<const key_epochs> own_epochs_;  // those of a standalone node
  std::map<group_id, kind_stats::turn_counter> group_turns_;
  std::function<void()> on_kinds_added_;

  mutable std::mutex listener_mutex_;
  newer_state_listener on_newer_state_;
};

}  // namespace posthorn
