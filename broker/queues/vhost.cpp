#include "broker/queues/vhost.hpp"

#include "access/topology_rules.hpp"
#include "actors/supervisor.hpp"
#include "base/fault_injection.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/queue.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/topology/alternate_exchanges.hpp"
#include "broker/queues/topology/broker_events.hpp"
#include "broker/queues/topology/exchange_histories.hpp"
#include "broker/queues/topology/snapshot_owner.hpp"
#include "broker/queues/topology/stateful_exchange.hpp"
#include "broker/queues/topology/topology_proposer.hpp"
#include "broker/queues/topology/vhost_topics.hpp"
#include "broker/queues/writing/late_erasure.hpp"
#include "broker/telemetry/failure_streak.hpp"
#include "mailbox/routing/topics.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {

namespace {

// Some requests are larger than a step. A step that is full puts the rest of them at the head of the next one.

// The exclusive queues of a connection go.
struct release {
  release_owner what;
  std::string after;  // the queues up to this name are gone
};
// Everything goes.
struct emptying {
  std::function<void()> when_empty;
};
// The contents of a file of definitions come.
struct importing {
  import_topology what;
  std::size_t next = 0;              // the index of the first command that is not applied yet
  std::vector<std::string> refused;  // a sentence for each command that was refused
  std::optional<error> failed;       // a step could not be made durable, and the import ends there
};
using importing_ptr = std::shared_ptr<importing>;
using request =
    std::variant<topology_request, queue_removal, release, emptying, importing_ptr, follow_topology>;

// A step holds at most so many requests, and takes no further one when it has so many changes: 128 queues are declared in
// about 2 ms, of which the actor works half and the committer the rest, and deleted in 4. Others wait no longer than that
// for the thread and for the disk, and a commit is shared by enough that its sync weighs little.
constexpr std::size_t step_size_max = 128;

constexpr std::uint64_t policy_tick = 2, vhost_resume_tick = 3;  // not snapshot_owner::next_step_tick

// So many queues get their policies at once, and so many entries of a file are applied at once: it takes about a millisecond.
constexpr std::size_t looked_at_once_max = 512;

using names = std::set<std::string, std::less<>>;

// An answer that stands after the write that it depends on.
struct pending_answer {
  connection_actor to;
  reply what;
  std::string declared;  // the queue that the answer is about; filled in when it has an actor
};

struct topology_step {
  std::vector<request> requests;
  topology next;              // the copy of the snapshot
  topology::changes changes;  // from the snapshot to the copy
  // Those who hear of it when the copy is published.
  std::vector<pending_answer> answers;
  std::vector<std::shared_ptr<queue_port>> removed;
  std::vector<mailbox_id> erased_later;  // see late_erasure.hpp
  std::vector<std::function<void()>> finished;
  std::vector<importing_ptr> imported;
  std::map<connection_id, names> owned;  // exclusive queues that this step declares
  topology::changes told{};              // in a cluster, this node announces only these changes
  // These say how far publishing has come, in case a handler throws in the middle.
  std::size_t prepared_count = 0, replayed_count = 0;  // of `changes` and of `told`
  bool is_published = false;
};

}  // namespace

class vhost_logic final : public snapshot_owner<request, topology_step> {
public:
  vhost_logic(node_context& node, vhost_port& port)
      : node_{node}, port_{&port}, histories_{node}, proposer_{node, port} {}

  // A step that is being written will be answered to the successor. After a failure, that goes on from the snapshot.
  void begin(worker_actor::pointer self, bool after_failure) {
    take_over(self);
    is_resume_due_ = false;
    if (!after_failure) failures_.reset();
    guarded([this] { resume(); });
  }

  void on(vhost_message& message) {
    guarded([&] { handle_any(message); });
  }
  void on_idle() {
    guarded([this] { snapshot_owner::on_idle(); });
  }
  void discard(vhost_message&) {}
  void on_tick(const tick& t) {
    guarded([&] {
      if (t.number == policy_tick) return look_at_queues();
      if (t.number != vhost_resume_tick) return snapshot_owner::on_tick(t);
      is_resume_due_ = false;
      resume();
    });
  }
  void on_down(const caf::down_msg&) {}

private:
  // --- failures ---

  // A stopped virtual host rejects declarations. What cannot be rejected, such as the cluster's decisions, it tries once a second.
  template <class Work>
  void guarded(const Work& work) {
    try {
      work();
    } catch (...) {
      if (auto interrupted = proposer_.take_interrupted()) in_hand_ = std::move(interrupted);
      failures_.rethrow_or_stop(node_, "/vhosts/" + path_part(port_->name()) + "/topology",
                                "vhost '" + port_->name() + "'");
      reject_all();
      if (!std::exchange(is_resume_due_, true))
        self_->delayed_send(self_, std::chrono::seconds{1}, tick{vhost_resume_tick});
    }
  }

  // Requests that may be repeated are copied, since a handler that fails may have taken them apart.
  void handle_any(vhost_message& message) {
    const bool is_declaration =
        std::holds_alternative<topology_request>(message) || std::holds_alternative<import_topology>(message);
    if (failures_.is_stopped()) [[unlikely]] {
      // In a cluster, an auto-delete queue would ask again at once if its removal were rejected.
      if (is_declaration || (!is_clustered() && std::holds_alternative<queue_removal>(message)))
        return reject(message, failures_.why_stopped());
      if (auto* released = std::get_if<release_owner>(&message))
        self_->send(std::exchange(released->from, {}), reply{released->token, done{}});
    }
    if (std::holds_alternative<topology_request>(message) || std::holds_alternative<queue_removal>(message) ||
        std::holds_alternative<release_owner>(message) || std::holds_alternative<apply_policies>(message))
      in_hand_ = message;
    std::visit([this](auto& m) { handle(m); }, message);
    in_hand_.reset();
  }

  void resume() {
    if (auto failed = std::exchange(in_hand_, std::nullopt)) {
      if (failures_.allows_retry()) {
        handle_any(*failed);
      } else {
        reject(*failed, failure_text());
      }
    }
    resume_step(failures_.allows_retry());
    if (alternates_due_ && !step_) change_alternates();
    look_at_queues();
    failures_.on_recovered(node_.now());
    snapshot_owner::on_idle();
  }

  [[nodiscard]] std::string failure_text() const {
    return "vhost '" + port_->name() + "' failed during this request and was restarted";
  }

  void reject(vhost_message& message, const std::string& text) {
    const refusal why{refusal::kind::resource_error, text};
    if (const auto* asked = std::get_if<topology_request>(&message)) {
      self_->send(asked->from, reply{asked->token, why});
    } else if (const auto* removal = std::get_if<queue_removal>(&message)) {
      removal->queue->post(queue_not_removed{why});
      self_->send(removal->from, reply{0, why});
    } else if (const auto* released = std::get_if<release_owner>(&message)) {
      self_->send(released->from, reply{released->token, done{}});
    } else if (auto* import = std::get_if<import_topology>(&message);
               import != nullptr && import->when_done) {
      std::exchange(import->when_done, nullptr)(refused(text));
    }
  }

  // No client waits for a virtual host that has stopped. A step that is durable takes effect when it works again.
  void reject_all() {
    const auto& text = failures_.why_stopped();
    if (auto failed = std::exchange(in_hand_, std::nullopt)) reject(*failed, text);
    std::erase_if(waiting_, [&](const request& one) {
      const auto* asked = std::get_if<topology_request>(&one);
      if (asked != nullptr)
        self_->send(asked->from, reply{asked->token, refusal{refusal::kind::resource_error, text}});
      return asked != nullptr;
    });
    if (!step_) return;
    for (const auto& one : std::exchange(step_->answers, {}))
      self_->send(one.to, reply{one.what.token, refusal{refusal::kind::resource_error, text}});
  }

  // An import is not tried again, since it has given up the commands that it has applied.
  void put_back(topology_step& s, bool rejects) override {
    for (; !s.requests.empty(); s.requests.pop_back()) {
      auto& last = s.requests.back();
      std::optional<vhost_message> rejected;
      if (const auto* import = std::get_if<importing_ptr>(&last)) {
        (*import)->failed = refused(failure_text());
        answer(**import);
      } else if (auto* asked = std::get_if<topology_request>(&last); asked != nullptr && rejects) {
        rejected = std::move(*asked);
      } else if (auto* removal = std::get_if<queue_removal>(&last); removal != nullptr && rejects) {
        rejected = std::move(*removal);
      } else if (const auto* all = std::get_if<emptying>(&last); all == nullptr || all->when_empty) {
        add_first(std::move(last));
      }
      if (rejected) reject(*rejected, failure_text());
    }
  }

  // --- requests ---

  // In a cluster, the proposer takes all requests, and the steps only follow.
  [[nodiscard]] bool is_clustered() const noexcept { return node_.schema != nullptr; }

  void handle(topology_request& message) {
    if (is_clustered()) return proposer_.on(std::move(message));
    choose(message.command);
    add(std::move(message));
  }
  void handle(import_topology& message) {
    if (is_clustered()) return proposer_.on(std::move(message));
    add(std::make_shared<importing>(importing{std::move(message), 0, {}, {}}));
  }

  // Choices come in with the command, so that it gives the same result wherever it is applied.
  void choose(decltype(topology_request::command)& command) {
    if (auto* exchange = std::get_if<declare_exchange>(&command)) {
      exchange->id = node_context::next_id<mailbox_id>(node_.last_mailbox);
      choose_topic_ids(*exchange, node_);
    } else if (auto* declare = std::get_if<declare_queue>(&command)) {
      declare->id = node_context::next_id<mailbox_id>(node_.last_mailbox);
      if (const auto actor = actor_named(declare->name)) declare->actor = actor->id;
    } else if (auto* binding = std::get_if<bind>(&command)) {
      binding->id = node_context::next_id<binding_id>(node_.last_binding);
      binding->selects = true;
      if (binding->kind == destination_kind::queue) binding->actor = actor_named(actor_to_bind(*binding));
    }
  }

  // Queues come before actors of the same name.
  [[nodiscard]] queue_ptr actor_named(const std::string& name) const {
    if (node_.actors_vhost.lock().get() != port_ || port_->snapshot()->find_queue(name) != nullptr) {
      return nullptr;
    }
    return node_.durable->definition_of(name);
  }

  void handle(queue_removal& message) {
    const auto where = port_->snapshot();
    if (const auto* found = where->find_queue(message.command.name);
        found != nullptr && (*found)->id == message.command.id && (*found)->role != stream_role::plain) {
      const auto why = kafka::belongs_to_topic(**found, port_->name());
      message.queue->post(queue_not_removed{why});
      if (message.from) self_->send(message.from, reply{0, why});
      return;
    }
    if (is_clustered()) return proposer_.on(std::move(message));
    add(std::move(message));
  }
  void handle(empty_vhost& message) {
    is_closing_ = true;
    node_.bin.expire_all_of(port_->name());
    add(emptying{std::move(message.when_empty)});
  }
  // The queues get their policies in slices, for there may be many.
  void handle(apply_policies& message) {
    applying_.push_back(std::move(message.until_applied));
    to_look_at_.clear();
    port_->snapshot()->for_each_queue([&](const queue_ptr& queue) { to_look_at_.push_back(queue); });
    alternates_due_ = true;
    if (!step_) change_alternates();
    look_at_queues();
  }

  // Not while a step is written: it would publish the alternate exchanges of before. It gives them out itself.
  void change_alternates() {
    if (const auto vhost_rules = node_.access->snapshot()->find_vhost(port_->name())) {
      topology next{*port_->snapshot()};
      set_alternates(next, vhost_rules->policies);
      next.count_version();
      port_->publish(std::make_shared<const topology>(std::move(next)));
    }
    alternates_due_ = false;
  }

  void look_at_queues() {
    for (std::size_t n = 0; n < looked_at_once_max && !to_look_at_.empty(); ++n) {
      apply_policies_to(*to_look_at_.back(), port_->name(), node_);
      to_look_at_.pop_back();
    }
    if (!to_look_at_.empty()) {
      self_->send(self_, tick{policy_tick});
    } else if (!alternates_due_) {
      applying_.clear();
    }
  }
  void handle(release_owner& message) {
    if (is_clustered()) return proposer_.on(message, owned_.contains(message.owner));
    add(release{std::move(message), {}});
  }

  [[nodiscard]] topology_step copy() const override {
    return {{}, *port_->snapshot(), {}, {}, {}, {}, {}, {}, {}};
  }
  [[nodiscard]] bool has_room(const topology_step& step) const override {
    return step.requests.size() < step_size_max && step.changes.size() < step_size_max;
  }
  void apply(request message) override {
    step_->requests.push_back(std::move(message));
    std::visit([this](auto& m) { change(m); }, step_->requests.back());
    fault_site("vhost.applied", port_->name());
  }
  bool write(const topology_step& step) override {
    if (std::none_of(step.changes.begin(), step.changes.end(),
                     [this](const auto& c) { return needs_writing(c); }))
      return false;
    step_->erased_later = read_while_removed(step.changes, *port_->snapshot());
    node_.to_committer(write_topology{port_->shared_from_this(), step.changes, step_->erased_later});
    return true;
  }

  [[nodiscard]] bool needs_writing(const topology_change& change) const {
    if (const auto* c = std::get_if<queue_added>(&change)) return c->queue->durable;
    if (const auto* c = std::get_if<exchange_added>(&change)) return c->exchange.durable;
    // One that keeps something has written it, even if it does not survive a restart.
    if (const auto* c = std::get_if<exchange_removed>(&change))
      return c->exchange.durable || c->exchange.id.value != 0;
    if (const auto* c = std::get_if<binding_added>(&change)) return c->binding->durable;
    if (const auto* c = std::get_if<binding_removed>(&change)) return c->binding->durable;
    // A removed queue may have written messages for want of memory.
    const auto& queue = *std::get<queue_removed>(change).queue;
    return queue.durable || node_.is_home(queue.id);
  }

  void change(const topology_request& message) {
    auto& s = *step_;
    const auto changes_before = s.changes.size();
    auto refused = apply_to(s.next, message.command, s.changes);
    pending_answer answer{message.from, {message.token, done{}}, {}};
    if (refused) {
      answer.what.what = std::move(*refused);
    } else if (const auto* declared = std::get_if<declare_queue>(&message.command)) {
      const bool created = s.changes.size() != changes_before;
      node_.figures.add(node_event::queue_declared);
      if (created) node_.figures.add(node_event::queue_created);
      answer.what.what = queue_declared{nullptr, created};
      answer.declared = declared->name;
      if (created && declared->exclusive) s.owned[declared->by].insert(declared->name);
    }
    s.answers.push_back(std::move(answer));
    note_removed(changes_before);
  }

  std::optional<refusal> apply_to(topology& next, const decltype(topology_request::command)& command,
                                  topology::changes& changes) const {
    if (is_closing_) return being_deleted(port_->name());
    return decide(next, node_.access->snapshot()->find_vhost(port_->name()).get(), command, changes);
  }

  void change(const queue_removal& message) {
    const auto before = step_->changes.size();
    step_->next.on(message.command, step_->changes);
    note_removed(before);
    // It was removed already, with its owner or by another request of its own.
    if (step_->changes.size() == before) step_->removed.push_back(message.queue);
    if (message.from) step_->answers.push_back({message.from, {0, done{}}, {}});
  }

  void change(release& message) {
    auto& s = *step_;
    const auto before = s.changes.size();
    const auto owner = message.what.owner;
    names all;
    std::string up_to = message.after;
    std::optional<std::string> known_up_to;  // beyond, `all` may lack some
    for (const auto* owned : {&owned_, &s.owned}) {
      const auto found = owned->find(owner);
      if (found == owned->end()) continue;
      auto name = found->second.upper_bound(message.after);
      for (std::size_t n = 0; name != found->second.end() && n < step_size_max; ++name, ++n)
        all.insert(*name);
      if (name != found->second.end()) {
        known_up_to = known_up_to ? std::min(*known_up_to, *std::prev(name)) : *std::prev(name);
      }
    }
    bool rest = known_up_to.has_value();
    for (const auto& name : all) {
      if (known_up_to && name > *known_up_to) break;
      if (s.changes.size() >= step_size_max) {
        rest = true;
        break;
      }
      up_to = name;
      const auto* queue = s.next.find_queue(name);
      if (queue == nullptr || (*queue)->owner != owner) continue;
      const remove_queue command{(*queue)->id, name};
      s.next.on(command, s.changes);
    }
    if (rest) {
      add_first(release{message.what, std::move(up_to)});
      message.what.from = nullptr;  // who asked is answered when all are gone
    }
    note_removed(before);
    if (message.what.from) s.answers.push_back({message.what.from, {message.what.token, done{}}, {}});
  }

  // Queues go first, with their bindings; then exchanges; then the bindings between the exchanges that stay.
  void change(emptying& message) {
    auto& s = *step_;
    const auto before = s.changes.size();
    const auto has_room = [&] { return s.changes.size() - before < step_size_max; };
    std::vector<remove_queue> queues;
    s.next.for_each_queue([&](const queue_ptr& queue) {
      if (queues.size() < step_size_max && queue->role == stream_role::plain)
        queues.push_back({queue->id, queue->name});
    });
    for (std::size_t i = 0; i < queues.size() && has_room(); ++i) s.next.on(queues[i], s.changes);
    if (has_room()) {
      std::vector<delete_exchange> exchanges;
      s.next.for_each_exchange([&](const exchange_state& exchange) {
        const auto& name = exchange.definition.name;
        if (exchange.is_hidden()) exchanges.push_back(kafka::delete_topic(exchange));
        if (name.empty() || name.starts_with("amq.")) return;
        if (exchanges.size() < step_size_max) exchanges.push_back({name, false});
      });
      for (std::size_t i = 0; i < exchanges.size() && has_room(); ++i) s.next.on(exchanges[i], s.changes);
    }
    if (has_room()) {
      std::vector<unbind> bindings;
      s.next.for_each_binding([&](const binding_definition& b) {
        if (bindings.size() >= step_size_max || b.source.empty()) return;
        bindings.push_back({b.kind, b.source, b.destination, b.routing_key, b.arguments, {}});
      });
      for (std::size_t i = 0; i < bindings.size() && has_room(); ++i) s.next.on(bindings[i], s.changes);
    }
    note_removed(before);
    if (s.changes.size() != before) {
      add_first(std::exchange(message, {}));
    } else {
      s.finished.push_back(message.when_empty);
    }
  }

  // What is not there yet is declared as a client would declare it.
  void change(importing_ptr& import) {
    auto& s = *step_;
    const auto before = s.changes.size();
    auto& commands = import->what.commands;
    for (std::size_t n = 0; n < looked_at_once_max && s.changes.size() - before < step_size_max; ++n) {
      if (import->next == commands.size() || import->failed) break;
      auto& command = commands[import->next++];
      if (is_there(s.next, command)) continue;
      choose(command);
      if (auto refused = apply_to(s.next, command, s.changes)) {
        import->refused.push_back(described(command) + ": " + refused->text);
      }
      command = {};  // its memory is not needed any more
    }
    if (import->next == commands.size() || import->failed) {
      s.imported.push_back(import);
    } else {
      add_first(import);
    }
  }

  void change(follow_topology& message) {
    auto& s = *step_;
    for (auto& [decided, is_told_here] : message.changes) {
      if (auto* removed = std::get_if<queue_removed>(&decided); removed && !removed->into_bin) {
        auto entry = proposer_.take_bin_entry(removed->queue->id);
        if (removed->queue->group == group_id{}) removed->into_bin = std::move(entry);
      } else if (const auto* added = std::get_if<queue_added>(&decided); added && added->queue->owner) {
        s.owned[*added->queue->owner].insert(added->queue->name);
      } else if (const auto* bound = std::get_if<binding_added>(&decided)) {
        const auto& b = *bound->binding;
        if (b.kind == destination_kind::queue && s.next.find_queue(b.destination) == nullptr &&
            !s.next.is_kind_feed(b.source, b.destination))
          s.next.restore(*actor_definition(node_, b.destination));
      }
      const auto before = s.changes.size();
      s.next.follow(decided, s.changes);
      note_removed(before, is_told_here);
      if (is_told_here) s.told.push_back(decided);
    }
    s.finished.push_back(message.when_followed);
  }

  // Remembers the queues that this step removes and that have an actor already: they are told.
  void note_removed(std::size_t changes_before, bool counts = true) {
    for (std::size_t i = changes_before; i < step_->changes.size(); ++i) {
      if (const auto* removed = std::get_if<queue_removed>(&step_->changes[i]);
          removed && removed->queue->port) {
        step_->removed.push_back(port_of(*removed->queue).shared_from_this());
        if (auto old = step_->removed.back()->predecessor) step_->removed.push_back(std::move(old));
        if (counts && !removed->queue->of_actor && removed->queue->role == stream_role::plain)
          node_.figures.add(node_event::queue_deleted);
      }
    }
  }

  void handle(remember& message) {
    const auto where = port_->snapshot();
    for (const auto& p : message.passed) histories_.remember(*where, p.exchange, p.message);
    if (is_clustered() && !message.is_from_afar) node_.schema->share(port_->name(), std::move(message));
  }

  void handle(follow_topology& message) { add(std::move(message)); }
  void handle(proposal_answered& message) { proposer_.on(message); }
  void handle(topology_written& message) { on_written(message.failed); }

  // Topic permissions go with their exchange, as in RabbitMQ. The schema of a cluster sees to that itself.
  void forget_topic_permissions(const std::string& exchange) {
    if (node_.access->snapshot()->users().with_topic_permissions(port_->name(), exchange).empty()) return;
    node_.access->post(access_request{forget_exchange{port_->name(), exchange}});
  }

  void publish(topology_step& s) override {
    if (s.is_published) return;
    for (; s.prepared_count < s.changes.size(); ++s.prepared_count) {
      fault_site("vhost.publishing", port_->name());
      const auto& change = s.changes[s.prepared_count];
      if (const auto* added = std::get_if<queue_added>(&change)) {
        give_port(*added->queue, s.next);
      } else if (const auto* removed = std::get_if<queue_removed>(&change)) {
        if (removed->queue->owner) forget_owned(*removed->queue->owner, removed->queue->name);
      } else if (const auto* bound = std::get_if<binding_added>(&change)) {
        if (!is_clustered()) histories_.replay(*bound->binding, s.next);
      } else if (const auto* gone = std::get_if<exchange_removed>(&change)) {
        histories_.forget(gone->exchange.name);
        remove_exchange_actor(gone->exchange, s);
        if (!is_clustered()) forget_topic_permissions(gone->exchange.name);
      } else if (const auto* made = std::get_if<exchange_added>(&change)) {
        start_exchange_actor(made->exchange, s.next);
      }
    }
    for (; s.replayed_count < s.told.size(); ++s.replayed_count) {
      const auto& change = s.told[s.replayed_count];
      if (const auto* bound = std::get_if<binding_added>(&change)) histories_.replay(*bound->binding, s.next);
    }
    for (const auto& [owner, created] : s.owned) {
      for (const auto& name : created) {
        const auto* queue = s.next.find_queue(name);
        if (queue != nullptr && (*queue)->owner == owner) owned_[owner].insert(name);
      }
    }
    apply_policies_to_exchanges(s);
    s.next.count_version();
    port_->publish(std::make_shared<const topology>(std::move(s.next)));
    s.is_published = true;
    alternates_due_ = false;
    tell_bin(s.changes);
    announce(node_, port_->name(), announced_changes(is_clustered() ? s.told : s.changes));
  }

  // The snapshot must be without the queue before the bin has it: whoever erases an entry looks there for its actor.
  void tell_bin(const topology::changes& changes) {
    for (const auto& change : changes) {
      const auto* removed = std::get_if<queue_removed>(&change);
      if (removed == nullptr) continue;
      if (removed->into_bin) {
        node_.bin.add(*removed->into_bin);
      } else {
        node_.bin.remove_all_of(removed->queue->id);
      }
    }
  }

  void answer(topology_step& s) override {
    const auto published = port_->snapshot();
    if (to_look_at_.empty()) applying_.clear();
    notify_partitions(*published, s.changes);
    // Each entry is cleared when it is done, so that a second call after a failure skips it.
    for (auto& queue : s.removed) {
      if (!queue) continue;
      if (std::binary_search(s.erased_later.begin(), s.erased_later.end(), queue->id)) {
        remove_then_erase(queue);
      } else {
        queue->post(queue_removed_now{queue});
      }
      queue.reset();
    }
    fault_site("vhost.answering", port_->name());
    for (auto& finished : s.finished) {
      if (finished) std::exchange(finished, nullptr)();
    }
    for (const auto& import : s.imported) answer(*import);
    for (auto& a : s.answers) {
      if (!a.to) continue;
      if (auto* declared = std::get_if<queue_declared>(&a.what.what)) {
        const auto* queue = published->find_queue(a.declared);
        declared->queue = queue != nullptr ? *queue : actor_named(a.declared);
      }
      self_->send(std::exchange(a.to, {}), std::move(a.what));
    }
  }

  static void answer(importing& import) {
    if (const auto when_done = std::exchange(import.what.when_done, nullptr)) {
      when_done(import.failed ? result<std::vector<std::string>>{*import.failed} : std::move(import.refused));
    }
  }

  // A policy may give a new exchange an alternate one. If policies have changed since the step began, every exchange may have
  // another one.
  void apply_policies_to_exchanges(topology_step& s) {
    const auto vhost_rules = node_.access->snapshot()->find_vhost(port_->name());
    if (vhost_rules && alternates_due_) {
      set_alternates(s.next, vhost_rules->policies);
    } else if (vhost_rules && vhost_rules->policies.ordinary.size() != 0) {
      for (const auto& change : s.changes) {
        const auto* added = std::get_if<exchange_added>(&change);
        if (added == nullptr) continue;
        s.next.set_alternate(added->exchange.name,
                             alternate_of(port_->name(), added->exchange, vhost_rules->policies));
      }
    }
  }

  // The same step may have removed the queue again, or have had it adopted. An adopted one has a port already.
  void give_port(const queue_definition& queue, topology& next) {
    const auto* still = next.find_queue(queue.name);
    if (still == nullptr || (*still)->id != queue.id || (*still)->group != queue.group) return;
    const auto port = add_queue(node_, port_->shared_from_this(), queue, {});
    if ((*still)->port) succeed(port_of(**still), port);
    next.attach(queue.id, queue.name, port);
  }

  // An exchange that keeps something has an actor of its own.
  void start_exchange_actor(const exchange_definition& exchange, topology& next) {
    if (exchange.id.value == 0) return;
    const auto* still = next.find_exchange(exchange.name);
    // The same step may have removed it again, or have had it adopted. An adopted one has a port already.
    if (still == nullptr || still->definition.id != exchange.id || still->definition.group != exchange.group)
      return;
    const auto port = add_exchange_actor(node_, port_->shared_from_this(), exchange, {}, {});
    if (still->own_mailbox) succeed(port_of(*still->own_mailbox), port);
    next.attach_exchange(exchange.name, port);
  }
  void remove_exchange_actor(const exchange_definition& exchange, topology_step& s) {
    const auto before = port_->snapshot();
    const auto* known = exchange.id.value == 0 ? nullptr : before->find_exchange(exchange.name);
    if (known == nullptr || known->definition.id != exchange.id || !known->own_mailbox) return;
    s.removed.push_back(port_of(*known->own_mailbox).shared_from_this());
    if (auto old = s.removed.back()->predecessor) s.removed.push_back(std::move(old));
  }

  void undo(topology_step& s, const error& why) override {
    if (alternates_due_) change_alternates();
    if (to_look_at_.empty()) applying_.clear();
    if (is_clustered()) {  // it is decided, and has to be written some time
      for (; !s.requests.empty(); s.requests.pop_back()) add_first(std::move(s.requests.back()));
      return go_on(retry_delay);
    }
    const refusal text{refusal::kind::resource_error, "the change could not be made durable: " + why.text +
                                                          "; free some space and try again"};
    node_.log(node_context::severity::warning,
              "a change of vhost '" + port_->name() + "' could not be made durable: " + why.text);
    bool empties = std::any_of(waiting_.begin(), waiting_.end(),
                               [](const auto& w) { return std::holds_alternative<emptying>(w); });
    for (const auto& r : s.requests) {
      if (const auto* all = std::get_if<emptying>(&r); all && all->when_empty) {
        add_first(*all);
        empties = true;
      }
      if (const auto* asked = std::get_if<topology_request>(&r)) {
        self_->send(asked->from, reply{asked->token, text});
      } else if (const auto* removal = std::get_if<queue_removal>(&r)) {
        removal->queue->post(queue_not_removed{text});
        if (removal->from) self_->send(removal->from, reply{0, text});
      } else if (const auto* import = std::get_if<importing_ptr>(&r)) {
        // The rest of the file may need what was not written.
        (*import)->failed = overloaded(text.text);
      } else if (const auto* released = std::get_if<release>(&r); released && released->what.from) {
        // Its queues do not survive a restart anyway, and nobody else can reach them.
        self_->send(released->what.from, reply{released->what.token, done{}});
      }
    }
    for (const auto& import : s.imported) answer(*import);
    go_on(empties ? retry_delay : std::chrono::milliseconds{0});
  }

  void forget_owned(connection_id owner, const std::string& queue) {
    const auto found = owned_.find(owner);
    if (found == owned_.end()) return;
    found->second.erase(queue);
    if (found->second.empty()) owned_.erase(found);
  }

  node_context& node_;
  vhost_port* port_;  // its snapshot is the topology

  std::map<connection_id, names> owned_;  // exclusive queues
  exchange_histories histories_;
  topology_proposer proposer_;
  bool is_closing_ = false;                      // the virtual host is being deleted
  bool alternates_due_ = false;                  // policies changed while a step was written
  std::vector<queue_ptr> to_look_at_;            // whose policies may be others
  std::vector<std::shared_ptr<void>> applying_;  // of those who wait until all of it is done
  failure_streak failures_;
  std::optional<vhost_message> in_hand_;  // a copy of the request that a handler works on
  bool is_resume_due_ = false;            // a tick will try again what has failed
};

vhost_port::vhost_port(node_context& node, std::string name, topology_ptr first)
    : state{std::make_unique<vhost_logic>(node, *this)},
      name_{std::move(name)},
      snapshot_{std::move(first)} {}
vhost_port::~vhost_port() = default;
void vhost_port::post(vhost_message message) { (void)in.post(std::move(message)); }

child_definition vhost_child(node_context& node, const std::shared_ptr<vhost_port>& port) {
  child_definition own;
  own.spec.name = "topology";
  own.spec.handler_limit = std::chrono::seconds{1};
  own.kind = "vhost";
  const std::weak_ptr<vhost_port> weak = port;
  own.start = [&node, weak]() -> caf::actor {
    const auto alive = weak.lock();
    return alive ? start_worker(node.system, alive) : caf::actor{};
  };
  own.figures = [weak]() -> actor_figures {
    const auto alive = weak.lock();
    return alive ? figures_of(*alive) : actor_figures{};
  };
  return own;
}

}  // namespace posthorn
