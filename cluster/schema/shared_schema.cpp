#include "cluster/schema/shared_schema.hpp"

#include "access/access_record.hpp"
#include "access/replica_count.hpp"
#include "base/master_keys.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "cluster/consensus/peer_message.hpp"
#include "cluster/schema/lease_keeper.hpp"
#include "cluster/schema/protocol_level.hpp"
#include "cluster/schema/schema_codec.hpp"
#include "cluster/schema/schema_follower.hpp"
#include "cluster/schema/shared_histories.hpp"

#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <mutex>
#include <set>
#include <utility>

namespace posthorn::cluster {

static_assert(schema_protocol_max == member_protocol,
              "a cluster must be able to reach the protocol of its members");
static_assert(upgraded_protocol == member_protocol, "all features of a release share one gate");

namespace {

using std::chrono::milliseconds;

// Deadlines are looked at so often while anything waits.
constexpr milliseconds deadline_interval{100};
// A proposal waits so long for a node that has just started to find a majority.
constexpr milliseconds start_wait_max{5000};
// An answer waits so long for the own broker to make a step.
constexpr milliseconds broker_wait_max{10'000};
// A committed change is answered after this time even if too few voters have reported on the leases.
constexpr milliseconds leases_wait_max{4000};
// A starting node waits this long for silent members, and then assumes that they still run.
constexpr milliseconds survivors_wait_max{1500};
// While a node is absent, the leader looks this often for further queues of it.
constexpr milliseconds absent_queues_interval{5000};
// No error is answered sooner, because some askers try again at once.
constexpr milliseconds error_delay{200};
// An operator's choice of replicas is proposed so often, if other changes of the records come between.
constexpr unsigned choice_attempts_max = 10;
// A founder spreads its queues over as many groups as this many nodes would have made.
constexpr unsigned spread_node_count = 3;

std::vector<group_definition> groups_in(const access_registry& access) {
  std::vector<group_definition> out;
  for (const auto& one : access.groups()) {
    out.push_back({one->id, one->home, one->size, {}, one->adopts});
    out.back().is_filled = !one->fills.empty() || !one->ancestors.empty();
    out.back().is_halted = one->survivor.has_value();
    for (const auto store : one->learners) out.back().learners.push_back({store});
    out.back().chosen = one->chosen;
    out.back().is_shard = one->is_shard();
    for (const auto& [id, open] : one->recoveries)
      out.back().awaited.insert(open.awaited.begin(), open.awaited.end());
    for (const auto store : one->founders) out.back().founders.push_back({store});
  }
  return out;
}

bool may_change_policies(const schema_effects& effects) {
  return std::any_of(effects.records.begin(), effects.records.end(),
                     [](const access_record& one) { return one.name.starts_with(record_kind::vhost); });
}

// Such a queue gets no group, even if it should have one.
bool pins_a_queue(const vhost_change& change) {
  return std::ranges::any_of(change.what.commands, [](const topology_command& command) {
    const auto* declared = std::get_if<declare_queue>(&command);
    return declared != nullptr && declared->stays_here;
  });
}

std::size_t planned_node_count(const cluster_settings& settings) {
  const bool discovers = settings.nodes.empty() && !settings.discovery.source.empty();
  return discovers ? settings.discovery.expected_nodes : settings.nodes.size();
}

// Removals need not wait for leases: a node that has missed one routes to a queue that rejects the message.
bool may_add_routes(const schema_change& change) {
  const auto* asked = std::get_if<vhost_change>(&change);
  return asked == nullptr || !asked->what.commands.empty();
}

topology_proposal removal_of(const std::string& vhost, const std::vector<queue_ptr>& queues) {
  topology_proposal out{.vhost = vhost};
  for (const auto& queue : queues) out.removals.push_back({queue->id, queue->name});
  return out;
}

std::string described_queues(const std::string& vhost, const std::vector<queue_ptr>& queues) {
  return "its exclusive and non-durable queues in vhost " + quoted_name(vhost) + " (" +
         std::to_string(queues.size()) + ", such as " + quoted_name(queues.front()->name) + ")";
}

bool has_transient_exchanges(const schema_image& image) {
  bool found = false;
  for (const auto& vhost : image.vhosts) {
    vhost.second.where.for_each_exchange(
        [&found](const exchange_state& exchange) { found = found || !exchange.definition.durable; });
  }
  return found;
}

// A proposal goes through these phases:
//
//   held --propose_held--> proposed --apply, on_unanswered--> decided --answer_due--> gone
struct open_change {
  struct held {
    schema_change change;
  };
  struct proposed {};
  struct decided {
    result<std::vector<command_outcome>> outcomes;
    std::uint64_t index = 0;         // the answer waits until the nodes have followed so far
    std::uint64_t leased_index = 0;  // it also waits for every lease that does not cover this index
  };
  std::variant<held, proposed, decided> phase;
  milliseconds since;  // the phase began then
  metadata_log::answer told;
};

class running_schema final : public shared_schema, private metadata_log {
public:
  running_schema(links& network, logger log, const cluster_settings& settings, const key_ring* keys)
      : network_{network},
        keys_{keys},
        log_{std::move(log)},
        groups_per_node_{settings.groups_per_node},
        expects_copies_{planned_node_count(settings) >= usual_replica_count},
        down_after_{settings.down_after} {
    network_.listen(topic::schema,
                    {.on_frame = [this](node_number from, const frame& sent) { on_progress(from, sent); },
                     .on_up =
                         [this](node_number node) {
                           others_.on_up(node);
                           if (group_->members()->is_standby(node)) others_.on_lost(node);
                           keeper_->on_up(node);
                         },
                     .on_down =
                         [this](node_number node) {
                           others_.on_down(node);
                           go_on();
                         },
                     .on_refused = [this](node_number node) { on_refused(node); }});
    network_.listen(topic::history,
                    {.on_frame = [this](node_number from, const frame& sent) { on_history(from, sent); }});
  }

  void use(schema_group& group, std::function<bool(node_number)> is_heard) override {
    group_ = &group;
    is_heard_ = std::move(is_heard);
    keeper_.emplace(lease_keeper::parts{network_, group, truth_, log_, down_after_});
  }
  metadata_log& for_actors() noexcept override { return *this; }

  void attach(broker& running, std::function<void()> on_current) override {
    broker_ = &running;
    on_current_ = std::move(on_current);
    tell_groups();
    keeper_->start([this] {
      update_presence();
      end_absent_queues();
      go_on();
    });
    go_on();
  }
  void release_lease() override { keeper_->release(); }
  void detach() override {
    broker_ = nullptr;
    follower_.reset();
    held_.clear();
    tickets_.clear();
    open_.clear();
    on_current_ = nullptr;
    on_followed_.clear();
    on_groups_.clear();
  }

  std::uint64_t known_index() const noexcept override { return follower_ ? truth_.image().index : 0; }
  std::uint64_t followed_index() const noexcept override { return followed_; }
  void on_followed(std::function<void()> told) override { on_followed_.push_back(std::move(told)); }
  void on_groups(std::function<void(std::vector<group_definition>)> told) override {
    on_groups_.push_back(std::move(told));
  }
  std::vector<mailbox_id> deleted_among(std::vector<mailbox_id> ids) const override {
    return follower_ && !has_left_ ? truth_.deleted_among(std::move(ids)) : std::vector<mailbox_id>{};
  }
  std::map<mailbox_id, mailbox_id> successors() const override { return truth_.successors(); }
  void let_groups_move(std::function<void(const result<void>&)> done) override {
    if (!told_groups_ || told_groups_->empty()) return done({});
    enter({open_change::held{departure_change{}}, {}, [done = std::move(done)](const auto& outcomes) {
             done(outcomes ? result<void>{} : result<void>{outcomes.error()});
           }});
  }
  void recover(recovery_change step, std::function<void(const result<bool>&)> done) override {
    enter({open_change::held{std::move(step)}, {}, [done = std::move(done)](const auto& outcomes) {
             if (!outcomes) return done(outcomes.error());
             done(std::any_of(outcomes->begin(), outcomes->end(),
                              [](const auto& one) { return one.has_changed; }));
           }});
  }
  void succeed(succession_change step, std::function<void(const result<bool>&)> done) override {
    enter({open_change::held{std::move(step)}, {}, [done = std::move(done)](const auto& outcomes) {
             done(outcomes ? result<bool>{outcomes->front().has_changed} : result<bool>{outcomes.error()});
           }});
  }
  const std::map<std::string, std::vector<queue_ptr>>& convertible_queues() override {
    if (!follower_ || has_left_) {
      convertible_.clear();
    } else if (std::exchange(may_convert_others_, false)) {
      convertible_ = truth_.convertible_queues(group_->members()->self);
    }
    return convertible_;
  }
  void convert(std::vector<mailbox_id> queues, std::function<void(const result<void>&)> done) override {
    enter({open_change::held{conversion_change{std::move(queues), groups_per_node_}},
           {},
           [done = std::move(done)](const auto& outcomes) {
             done(outcomes ? result<void>{} : result<void>{outcomes.error()});
           }});
  }
  void avoid(std::vector<node_number> drained) override { drained_ = std::move(drained); }
  void choose_replicas(std::map<group_id, std::vector<std::string>> chosen,
                       std::function<void(const result<void>&)> done) override {
    propose_choice(chosen, done, choice_attempts_max);
  }
  std::size_t queue_count(group_id group) const override { return truth_.queue_count(group); }
  bool have_others_followed(std::uint64_t index, milliseconds waited) override {
    return others_.end_wait(index, waited);
  }

  // --- the log ---

  void apply(std::uint64_t index, std::string_view bytes, node_number from, std::uint64_t ticket) override {
    const auto change = decode_change(bytes);
    if (!change)
      return give_up("entry " + std::to_string(index) + " of the cluster metadata cannot be read",
                     change.error());
    auto effects = truth_.apply(index, *change, from);
    if (std::holds_alternative<schema_image>(*change) && !effects.outcomes)
      return give_up("cannot initialize the cluster metadata", effects.outcomes.error());
    on_decided(ticket, {effects.outcomes, index, may_add_routes(*change) ? index : 0});
    if (may_add_routes(*change) && !effects.topologies.empty()) on_declared();
    protocol_ = truth_.image().protocol;
    if (ticket == protocol_ticket_) protocol_ticket_ = 0;
    const auto* asked = std::get_if<vhost_change>(&*change);
    may_convert_others_ = may_convert_others_ || asked == nullptr || pins_a_queue(*asked);
    if (std::holds_alternative<conversion_change>(*change)) return follow(std::move(effects), role::follows);
    if (std::holds_alternative<replication_change>(*change)) {
      if (ticket != 0) {
        replication_ticket_ = 0;
        replication_index_ = index;
      }
      return follow(std::move(effects), role::follows);
    }
    may_replicate_more_ = may_replicate_more_ || may_change_policies(effects) ||
                          std::holds_alternative<protocol_change>(*change);
    const auto own = asked != nullptr && !asked->what.removals.empty() ? role::tells_last : role::tells;
    follow(std::move(effects), follower_ && from == group_->members()->self ? own : role::follows);
  }

  void on_started(std::uint64_t index, const member& who) override {
    may_replicate_more_ = may_convert_others_ = true;
    keeper_->absences().on_heard(who.number);
    follow(truth_.on_started(index, who.number, {who.keeps_queues, who.store.value, who.is_standby},
                             who.is_promoted, who.is_torn),
           role_without_asker());
  }

  void on_removed(std::uint64_t index, node_number who, std::optional<node_number> successor) override {
    // A node that leaves keeps its store as it is.
    if (follower_ && who == group_->members()->self) has_left_ = true;
    may_replicate_more_ = may_convert_others_ = true;
    const auto count_before = truth_.queue_count(who);
    auto effects = truth_.on_removed(index, who, successor);
    publish_replacements();
    if (const auto count = count_before - truth_.queue_count(who); count != 0 && follower_ && !has_left_) {
      log_(severity::warning, "node number " + std::to_string(who.value) +
                                  " is no longer a member, and the messages of its " + std::to_string(count) +
                                  (count == 1 ? " queue" : " queues") + " are lost: " +
                                  (successor ? "durable queues start empty on the node that now has its name"
                                             : "the queues are deleted"));
    }
    follow(std::move(effects), role_without_asker());
  }

  std::optional<std::uint32_t> master_key() const override {
    if (const auto entry = truth_.find_vhost(default_key_vhost))
      return entry->key ? std::optional{entry->key->id().master} : std::nullopt;
    // The founder admits members before it has proposed its records.
    if (keys_ == nullptr || keys_->masters()->empty()) return std::nullopt;
    const auto own = keys_->current(default_key_vhost);
    return own ? own->id.master : keys_->masters()->ids().front();
  }
  std::string snapshot() const override { return encode_schema(truth_); }

  // The snapshot has its own index: the group's may be that of an entry which no schema sees, and no node would ever reach it.
  result<void> restore(std::uint64_t, std::string_view snapshot) override {
    auto restored = decode_schema(snapshot);
    if (!restored) return restored.error();
    truth_ = std::move(*restored);
    publish_replacements();
    protocol_ = truth_.image().protocol;
    may_replicate_more_ = may_convert_others_ = true;
    if (follower_) {
      log_(severity::info, "this node was far behind, and is loading the cluster metadata from a snapshot");
      has_left_ = has_left_ || !truth_.image().members.contains(group_->members()->self);
      follower_->compare_anew();
      on_declared();
    }
    go_on_soon();
    return {};
  }

  void on_current() override {
    is_current_ = true;
    current_at_ = network_.now();
    network_.after(survivors_wait_max, [this] { go_on(); });
    go_on_soon();
  }

  void on_unanswered(std::uint64_t ticket, const error& why) override {
    if (ticket == replication_ticket_) {
      return network_.after(error_delay, [this] {
        replication_ticket_ = 0;
        may_replicate_more_ = true;
        go_on();
      });
    }
    if (ticket == protocol_ticket_) {
      return network_.after(error_delay, [this] {
        protocol_ticket_ = 0;
        go_on();
      });
    }
    if (ticket == serving_ticket_) {
      return network_.after(error_delay, [this] {
        serving_ticket_ = 0;
        go_on();
      });
    }
    if (ticket == founding_ticket_) {
      log_(severity::warning, "the cluster metadata is not initialized yet: " + why.text);
      return network_.after(error_delay, [this] {
        founding_ticket_ = 0;
        go_on();
      });
    }
    on_decided(ticket, {overloaded("the cluster has not confirmed the change, which may still be applied: " +
                                   why.text)});
    go_on_soon();
  }

private:
  using role = schema_follower::role;

  // --- the actors, on their threads ---

  void propose(topology_proposal what, answer told) override {
    const bool is_empty = what.commands.empty() && what.removals.empty() && what.released.empty();
    if (is_empty)
      return enter(
          {open_change::decided{std::vector<command_outcome>{}, 0, unshown_index_}, {}, std::move(told)});
    enter({open_change::held{vhost_change{std::move(what)}}, {}, std::move(told)});
  }
  void propose(std::vector<access_record> records, std::uint64_t built_on, answer told) override {
    enter({open_change::held{access_change{std::move(records), built_on}}, {}, std::move(told)});
  }
  void enter(open_change asked) {
    network_.post([this, asked = std::move(asked)]() mutable {
      auto& one = open_.emplace_back(std::move(asked));
      one.since = network_.now();
      if (std::holds_alternative<open_change::held>(one.phase)) held_.push_back(&one);
      go_on();
    });
  }
  std::uint16_t protocol() const noexcept override { return protocol_; }
  lease_state lease() const noexcept override { return keeper_->state(); }
  bool is_shown_everywhere() const noexcept override { return unshown_index_ == 0; }
  void share(std::string vhost, remember passed) override {
    network_.post([this, vhost = std::move(vhost), passed = std::move(passed)] {
      for (const auto node : others_.running()) send_history(network_, node, vhost, passed);
    });
  }

  // --- the other nodes ---

  // The traffic of queues waits for changes of the schema, so these must not wait for a node that was killed.
  void on_refused(node_number node) {
    others_.on_lost(node);
    group_->on_refused(node);
    go_on();
  }
  void on_history(node_number from, const frame& sent) {
    if (broker_ == nullptr) return;
    if (const auto taken = take_history(*broker_, sent); !taken) network_.drop(from, taken.error().text);
  }
  void on_progress(node_number from, const frame& sent) {
    const auto followed = keeper_->on_frame(from, sent);
    if (!followed) return network_.drop(from, followed.error().text);
    others_.on_followed(from, *followed);
    go_on();
  }
  void on_declared() {
    if (!follower_) return;
    unshown_index_ = truth_.image().index;
    declared_at_ = network_.now();
  }
  [[nodiscard]] bool have_leases_ended(std::uint64_t index, milliseconds waited) {
    return waited >= leases_wait_max || keeper_->is_everywhere(index);
  }

  // --- absent nodes and their queues ---

  void update_presence() {
    const auto all = group_->members();
    auto absent = keeper_->absences().absent_for_majority(*all);
    std::set<node_number> refusing;
    for (const auto& one : all->members) {
      if (group_->has_stopped(one.number)) refusing.insert(one.number);
    }
    const std::lock_guard guard{presence_mutex_};
    down_for_majority_ = std::move(absent);
    refusing_ = std::move(refusing);
  }
  std::map<node_number, member_presence> present_members() const override {
    std::map<node_number, member_presence> out;
    const auto all = group_->members();
    if (!all) return out;
    const std::lock_guard guard{presence_mutex_};
    for (const auto& one : all->members) {
      if (one.number == all->self || one.is_standby || down_for_majority_.contains(one.number)) continue;
      out[one.number] = refusing_.contains(one.number) ? member_presence::refusing : member_presence::running;
    }
    return out;
  }

  void end_absent_queues() {
    if (!follower_ || has_left_) return;
    const auto all = group_->members();
    const auto& absences = keeper_->absences();
    const bool was_cut_off = std::exchange(is_cut_off_, absences.is_cut_off(*all, [this](node_number node) {
      return group_->has_stopped(node);
    }));
    if (is_cut_off_ && !was_cut_off) close_own_queues(all->self);
    auto absent = all->leader == all->self ? absences.absent_for_majority(*all) : std::set<node_number>{};
    const bool is_news = absent != absent_;
    absent_ = std::move(absent);
    if (absent_.empty() || (!is_news && network_.now() < absent_queues_at_)) return;
    absent_queues_at_ = network_.now() + absent_queues_interval;
    for (const auto& [vhost, queues] : transient_queues_of(truth_.image(), absent_)) {
      log_(severity::warning, "a node is down: deleting " + described_queues(vhost, queues));
      propose_removal(removal_of(vhost, queues), false);
    }
  }
  void close_own_queues(node_number self) {
    for (const auto& [vhost, queues] : transient_queues_of(truth_.image(), {self})) {
      log_(severity::warning,
           "this node is cut off from the majority: closing " + described_queues(vhost, queues));
      follower_->close_queues(vhost, queues);
      propose_removal(removal_of(vhost, queues), true);
    }
  }
  void propose_removal(const topology_proposal& what, bool retries) {
    propose(what, [this, what, retries](const auto& outcomes) {
      if (!outcomes && retries && !has_left_) propose_removal(what, true);
    });
  }

  // --- following ---

  void publish_replacements() {
    const std::lock_guard guard{replacements_mutex_};
    replacements_.clear();
    for (const auto& [id, former] : truth_.image().former_ids) replacements_.insert(id);
  }
  bool is_replacement(mailbox_id id) const override {
    const std::lock_guard guard{replacements_mutex_};
    return replacements_.contains(id);
  }

  [[nodiscard]] role role_without_asker() const {
    return follower_ && group_->members()->leader == group_->members()->self ? role::tells : role::follows;
  }
  void follow(schema_effects effects, role part) {
    if (follower_ && !has_left_) follower_->add(std::move(effects), part);
    go_on_soon();
  }
  // A node that passed over an entry would differ from the others for ever.
  void give_up(const std::string& what, const error& why) {
    if (!fault_) fault_ = what + ": " + why.text + "; this node may need the version that the others run";
    if (broker_ != nullptr) broker_->context().on_fatal(*fault_);
  }

  // The group is not called from within its own calls, and the entries that it applies together share a step.
  void go_on_soon() {
    if (std::exchange(is_going_on_, true)) return;
    network_.post([this] {
      is_going_on_ = false;
      go_on();
    });
  }

  void go_on() {
    if (broker_ != nullptr && fault_) return broker_->context().on_fatal(*fault_);
    if (broker_ != nullptr && is_current_ && !follower_) begin();
    for (const auto node : others_.running()) {
      if (!is_heard_(node)) others_.on_lost(node);
    }
    const bool follows = follower_ && !has_left_;
    if (follows) {
      propose_protocol();
      propose_replication();
      follower_->go_on();
      if (follower_->followed_index() > followed_) on_grown();
    }
    if (broker_ != nullptr) keeper_->update(followed_);
    if (unshown_index_ != 0 && have_leases_ended(unshown_index_, network_.now() - declared_at_))
      unshown_index_ = 0;
    if (follows) {
      // The first clients of a node find its mailboxes in their groups.
      if (on_current_ && followed_ != 0 && protocol_ticket_ == 0 && replication_ticket_ == 0 &&
          followed_ >= replication_index_ && lease() != lease_state::awaited)
        std::exchange(on_current_, nullptr)();
    }
    propose_held();
    answer_due();
    if ((open_.empty() && !(follows && follower_->is_busy())) || std::exchange(has_timer_, true)) return;
    network_.after(deadline_interval, [this] {
      has_timer_ = false;
      go_on();
    });
  }

  // The member with the lowest number founds the schema: that is node 0, unless it was forgotten first.
  void begin() {
    const auto all = group_->members();
    if (!truth_.image().members.contains(all->self)) return;
    if (truth_.is_founded()) {
      // The broker relies on every rule up to this protocol. A schema is founded without one.
      if (protocol_ < member_protocol_min) return propose_protocol();
      if (!may_serve(*all)) return;
      follower_.emplace(schema_follower::parts{*broker_, truth_, network_, others_, log_, [this] {
                                                 stepped_at_ = network_.now();
                                                 tell_groups();
                                                 go_on();
                                               }});
    } else if (founding_ticket_ == 0 && all->members.front().number == all->self) {
      founding_ticket_ = group_->propose(encode_change(image_of(*broker_)));
    }
  }

  // The broker gets no non-durable exchange before the log has decided whether the whole cluster had stopped.
  // Otherwise a client could find one that is deleted a moment later.
  [[nodiscard]] bool may_serve(const roster& all) {
    const auto& image = truth_.image();
    const auto& own = image.members.at(all.self);
    if (own.is_standby || own.serves_since != 0) return true;
    if (serving_ticket_ != 0) return false;
    serving_change change{{}, image.index};
    bool has_survivor = false, has_silent = false;
    for (const auto& [number, one] : image.members) {
      if (one.serves_since == 0) continue;
      if (group_->has_stopped(number)) {
        change.stopped.push_back(number);
      } else {
        (network_.is_up(number) ? has_survivor : has_silent) = true;
      }
    }
    if (has_survivor || !has_silent || network_.now() - current_at_ >= survivors_wait_max ||
        !has_transient_exchanges(image))
      serving_ticket_ = group_->propose(encode_change(change));
    return false;
  }

  void on_grown() {
    followed_ = follower_->followed_index();
    keeper_->update(followed_);
    for (const auto& told : on_followed_) told();
  }

  void tell_groups() {
    const auto access = broker_->access();
    if (std::exchange(told_version_, access->version()) == access->version()) return;
    auto groups = groups_in(*access);
    if (groups == told_groups_) return;
    told_groups_ = std::move(groups);
    for (const auto& told : on_groups_) told(*told_groups_);
  }

  // --- proposing ---

  void propose_choice(const std::map<group_id, std::vector<std::string>>& chosen,
                      const std::function<void(const result<void>&)>& done, unsigned attempts) {
    enter({open_change::held{truth_.choice_of_replicas(chosen)},
           {},
           [this, chosen, done, attempts](const auto& outcomes) {
             if (!outcomes) return done(outcomes.error());
             if (outcomes->front().has_changed) return done({});
             if (attempts == 1)
               return done(overloaded("the change conflicted with concurrent changes: try again"));
             propose_choice(chosen, done, attempts - 1);
           }});
  }

  // Gives the members that keep queues and are up, without the drained ones if that leaves any. If none is up, it gives all.
  [[nodiscard]] std::vector<node_number> homes() const {
    const auto self = group_->members()->self;
    std::vector<node_number> up, down;
    for (const auto& [number, one] : truth_.image().members) {
      if (one.keeps_queues) (number == self || network_.is_up(number) ? up : down).push_back(number);
    }
    auto fit = up;
    std::erase_if(fit,
                  [this](node_number one) { return std::count(drained_.begin(), drained_.end(), one) != 0; });
    return !fit.empty() ? fit : !up.empty() ? up : down;
  }

  void propose_protocol() {
    if (protocol_ticket_ != 0 || protocol_ == schema_protocol_max) return;
    const auto change = protocol_to_propose(truth_.image(), *group_->members());
    if (change) protocol_ticket_ = group_->propose(encode_change(*change));
  }

  // Each node asks for the adoption of its own mailboxes, so that none gets a group whose only founder is away.
  void propose_replication() {
    if (replication_ticket_ != 0 || !std::exchange(may_replicate_more_, false)) return;
    const auto all = group_->members();
    replication_change change;
    for (const auto& one : all->members) change.stores[one.number] = one.store.value;
    if (!truth_.image().replicates && truth_.queue_count(all->self) > 1)
      change.group_count = spread_node_count * groups_per_node_;
    if (truth_.has_to_replicate(all->self)) replication_ticket_ = group_->propose(encode_change(change));
  }

  void propose_held() {
    for (; !held_.empty(); held_.pop_front()) {
      auto& one = *held_.front();
      if (follower_) {
        auto& change = std::get<open_change::held>(one.phase).change;
        if (auto* asked = std::get_if<vhost_change>(&change)) {
          asked->homes = homes();
          asked->groups_per_node = groups_per_node_;
          asked->expects_copies = expects_copies_;
        } else if (auto* records = std::get_if<access_change>(&change)) {
          records->up = homes();
        }
        tickets_[group_->propose(encode_change(change))] = &one;
        one.phase = open_change::proposed{};
      } else if (network_.now() - one.since >= start_wait_max) {
        one.phase = open_change::decided{
            overloaded("nothing was changed: this node has reached no majority of the cluster since it "
                       "started; try again when more nodes are running")};
      } else {
        return;
      }
      one.since = network_.now();
    }
  }

  void on_decided(std::uint64_t ticket, open_change::decided how) {
    const auto found = tickets_.extract(ticket);
    if (!found) return;
    found.mapped()->phase = std::move(how);
    found.mapped()->since = network_.now();
  }

  void answer_due() {
    for (const auto now = network_.now(); !open_.empty(); open_.pop_front()) {
      auto& oldest = open_.front();
      auto* decided = std::get_if<open_change::decided>(&oldest.phase);
      if (decided == nullptr) return;
      if (!decided->outcomes) {
        if (now - oldest.since < error_delay) return;
      } else if (decided->index > followed_) {
        if (now - std::max(oldest.since, stepped_at_) < broker_wait_max) return;
        decided->outcomes = overloaded(
            "the cluster has the change, but this node could not make it durable yet; free some space on it");
      } else if (!others_.end_wait(decided->index, now - oldest.since) ||
                 !have_leases_ended(decided->leased_index, now - oldest.since)) {
        return;
      }
      oldest.told(std::move(decided->outcomes));
    }
  }

  links& network_;
  const key_ring* keys_;
  logger log_;
  const unsigned groups_per_node_;
  const bool expects_copies_;
  const milliseconds down_after_;
  std::function<bool(node_number)> is_heard_;
  std::vector<node_number> drained_;
  schema_group* group_ = nullptr;
  broker* broker_ = nullptr;  // null before `attach` and after `detach`
  std::function<void()> on_current_;
  std::vector<std::function<void()>> on_followed_;

  schema truth_;
  mutable std::mutex presence_mutex_;  // guards the next line
  std::set<node_number> down_for_majority_, refusing_;
  mutable std::mutex replacements_mutex_;
  std::set<mailbox_id> replacements_;  // Other threads read this copy.
  bool is_current_ = false, has_left_ = false;
  std::optional<std::string> fault_;  // the process ends with this as soon as it has a broker
  std::uint64_t founding_ticket_ = 0, protocol_ticket_ = 0, serving_ticket_ = 0;
  std::atomic<std::uint16_t> protocol_{0};  // copies the schema's, for other threads
  milliseconds current_at_{0};

  std::vector<std::function<void(std::vector<group_definition>)>> on_groups_;
  std::optional<std::vector<group_definition>> told_groups_;
  std::uint64_t told_version_ = 0;  // the groups were last read from this version of the access registry
  std::map<std::string, std::vector<queue_ptr>> convertible_;
  bool may_convert_others_ = true;  // `convertible_` is outdated
  bool may_replicate_more_ = true;
  // The node's own `replication_change` is under way with this ticket; the last one was applied at this index.
  std::uint64_t replication_ticket_ = 0, replication_index_ = 0;

  std::optional<schema_follower> follower_;  // is there once the schema is current and founded
  std::atomic<std::uint64_t> followed_{0};
  milliseconds stepped_at_{0};
  other_followers others_;
  std::optional<lease_keeper> keeper_;  // exists from `use` on
  // The index of the latest declaration, until every node with a lease shows it; then 0.
  std::atomic<std::uint64_t> unshown_index_{0};
  milliseconds declared_at_{0};

  bool is_cut_off_ = false;
  std::set<node_number> absent_;      // as the leader, this node removes their queues
  milliseconds absent_queues_at_{0};  // it looks for such queues again at this time

  std::deque<open_change> open_;  // in the order of their answers; the next two point into it
  std::deque<open_change*> held_;
  std::map<std::uint64_t, open_change*> tickets_;
  bool is_going_on_ = false, has_timer_ = false;
};

}  // namespace

std::unique_ptr<shared_schema> shared_schema::make(links& network, logger log,
                                                   const cluster_settings& settings, const key_ring* keys) {
  return std::make_unique<running_schema>(network, std::move(log), settings, keys);
}

}  // namespace posthorn::cluster
