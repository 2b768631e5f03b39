#include "cluster/recovery/recoveries.hpp"

#include "access/promotion.hpp"
#include "base/readable_text.hpp"
#include "broker/broker.hpp"
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "cluster/links/periodic_work.hpp"
#include "durable/actor_registry.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/routing/queue_arguments.hpp"

#include <algorithm>

namespace posthorn::cluster {

namespace {

using namespace std::chrono_literals;
using level = node_context::severity;
using step = recovery_change::step;

constexpr auto recovery_tick = 500ms;
// An operator's order waits so long for the new group, which is less than another node waits for the answer.
constexpr auto order_wait_max = 10'000ms;
// A replica that is back looks when it has caught up, so that one queue gets all that was left. Without a leader it does not wait long.
constexpr auto calm_wait_min = 1000ms, calm_wait_max = 5000ms;
// Others leave out what a report names, so the report waits until more than one node has it, if that happens soon.
constexpr auto spread_wait_max = 60'000ms;
// A group that could still work has a leader by then.
constexpr auto election_wait = 2000ms;
constexpr auto complaint_pause = 30'000ms;
constexpr std::size_t mailboxes_in_entry_max = 1024;

std::string described(const std::string& vhost, const std::string& queue) {
  return "queue " + in_quotes(queue) + " in vhost " + in_quotes(vhost);
}

std::size_t voter_count(const group_figures& group) {
  return static_cast<std::size_t>(
      std::count_if(group.replicas.begin(), group.replicas.end(), [](const auto& one) { return one.votes; }));
}

// The records that a recovered partition lacks are kept as messages.
std::optional<record_salvage::source> records_of(const group_record& old, mailbox_id id,
                                                 const key_ring& keys) {
  if (!old.has_partitions) return std::nullopt;
  const auto& open = old.recoveries.at(id);
  return record_salvage::source{id, open.name, keys.has_keys() ? keys.current(open.vhost) : nullptr};
}

}  // namespace

recoveries::recoveries(parts with) : with_{with}, back_{std::make_shared<cluster_executor>(with.network)} {}

void recoveries::serve(broker& running) {
  broker_ = &running;
  if (with_.members.members()->is_standby(with_.node.number)) return;
  run_periodically(with_.network, recovery_tick, "the queue recovery", [this] { on_tick(); });
}

void recoveries::on_tick() {
  go_on();
  watch_stalled();
}

void recoveries::propose(recovery_change change, const std::string& news) {
  const auto group = change.group;
  if (change.mailboxes.size() > mailboxes_in_entry_max) change.mailboxes.resize(mailboxes_in_entry_max);
  proposed_.insert(group);
  with_.schema.recover(std::move(change), [this, group, news](const result<bool>& has_changed) {
    proposed_.erase(group);
    if (!has_changed) return complain("a recovery waits: " + has_changed.error().text);
    if (!*has_changed) return;
    if (!news.empty()) say(level::warning, news);
    with_.network.post([this] { go_on(); });
  });
}

void recoveries::complain(const std::string& what) {
  if (with_.network.now() < next_complaint_) return;
  next_complaint_ = with_.network.now() + complaint_pause;
  say(level::warning, what);
}

std::optional<group_figures> recoveries::figures_of(group_id group) const {
  for (auto& one : with_.groups.figures()) {
    if (one.id == group) return std::move(one);
  }
  return std::nullopt;
}

// --- an operator's order ------------------------------------------------------------------------------------------

// A node that has just started hears everybody for a moment, and a session outlasts silence for some seconds.
bool recoveries::runs(node_number node) const {
  return node == with_.node.number || (with_.network.is_up(node) && with_.groups.hears(node));
}

bool recoveries::hears_schema_majority() const {
  const auto all = with_.members.members();
  int surplus = 0;
  for (const auto& one : all->members) {
    if (one.votes) surplus += runs(one.number) ? 1 : -1;
  }
  return surplus > 0;
}

result<void> recoveries::may_recover(group_id group) const {
  if (with_.members.members()->is_standby(with_.node.number))
    return refused("this node is a standby, which serves clients only after `posthorn cluster promote`");
  if (with_.groups.leader_of(group) || with_.groups.hears_majority(group))
    return refused("a majority of its replicas is running, so it needs no recovery");
  if (with_.groups.end_of(group).has != replica_end::content::whole)
    return refused("this node has no complete replica of it");
  if (!hears_schema_majority()) return overloaded("this node can reach no majority of the cluster's nodes");
  return {};
}

queue_ptr recoveries::replicated_queue(const std::string& vhost, const std::string& name) const {
  const auto port = broker_ != nullptr ? broker_->find_vhost(vhost) : nullptr;
  const auto where = port ? port->snapshot() : nullptr;
  const auto* found = where ? where->find_queue(name) : nullptr;
  return found != nullptr && (*found)->group != group_id{} && !(*found)->of_actor ? *found : nullptr;
}

queue_ptr recoveries::recoverable_mailbox(const std::string& vhost, const std::string& name) const {
  if (auto queue = replicated_queue(vhost, name)) return queue;
  const auto port = broker_ != nullptr ? broker_->find_vhost(vhost) : nullptr;
  const auto where = port ? port->snapshot() : nullptr;
  const auto* exchange = where ? where->find_exchange(name) : nullptr;
  return exchange != nullptr && exchange->definition.group != group_id{} ? exchange->own_mailbox : nullptr;
}

void recoveries::recover(const std::string& vhost, const std::string& name,
                         const outcome<recovered_queue>& done) {
  const auto cannot = "cannot recover " + described(vhost, name) + ": ";
  const auto old = recoverable_mailbox(vhost, name);
  if (!old) return done(refused(cannot + "there is no such replicated queue"));
  if (const auto allowed = may_recover(old->group); !allowed)
    return done(error{allowed.error().code, cannot + allowed.error().text});
  const auto on_decided = [this, vhost, name, cannot, done](const result<bool>& has_changed) {
    if (!has_changed) return done(error{has_changed.error().code, cannot + has_changed.error().text});
    const auto made = recoverable_mailbox(vhost, name);
    if (!*has_changed || !made) return done(refused(cannot + "it was deleted or recovered in the meantime"));
    with_.network.post([this] { go_on(); });
    await_lead(made->group, made->id, with_.network.now() + order_wait_max, done);
  };
  with_.schema.recover({step::replace, old->group, {{old->id, vhost, name}}}, on_decided);
}

void recoveries::await_lead(group_id group, mailbox_id filled, time deadline,
                            const outcome<recovered_queue>& done) {
  if (with_.groups.leader_of(group))
    return done(recovered_queue{group, read_fill_note(with_.node.store.replicas(), filled).count});
  if (with_.network.now() >= deadline) return done(recovered_queue{group});
  with_.network.after(10ms,
                      [this, group, filled, deadline, done] { await_lead(group, filled, deadline, done); });
}

void recoveries::list_held(const outcome<held_messages>& done) {
  if (broker_ == nullptr) return done(overloaded("the node is starting"));
  held_messages held;
  for (const auto& group : with_.groups.figures()) {
    const auto end = with_.groups.end_of(group.id);
    if (end.has == replica_end::content::whole) held.indices[group.id] = end.carried;
  }
  std::vector<mailbox_id> ids;
  for (const auto& vhost : broker_->vhosts()) {
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      if (!queue->of_actor && held.indices.contains(queue->group)) ids.push_back(queue->id);
    });
  }
  with_.node.to_committer(write_replicas{[&node = with_.node, back = back_, held, ids, done]() mutable {
    for (const auto id : ids) {
      auto read = stored_sequences(node.store.replicas(), id);
      if (!read) return back->post([done, why = read.error()] { done(why); });
      if (!read->empty()) held.sequences[id] = std::move(*read);
    }
    back->post([done, held] { done(held); });
  }});
}

void recoveries::bring_in(const std::string& vhost, const std::string& name,
                          const std::vector<envelope_ptr>& messages, const outcome<void>& done) {
  auto& node = with_.node;
  const auto queue = replicated_queue(vhost, name);
  if (!queue) return done(refused("there is no replicated " + described(vhost, name)));
  if (node.disk_low)
    return done(overloaded("this node's disk is nearly full: free some space, and try again"));
  auto clear = messages;
  for (auto& one : clear) {
    auto read = decrypt_envelope(one, node.store.keys());
    if (!read)
      return done(refused("this cluster cannot decrypt a message from that directory: " + read.error().text));
    one = std::move(*read);
  }
  auto sent = std::make_shared<outgoing>();
  const bool takes_all = std::all_of(clear.begin(), clear.end(), [&](const envelope_ptr& one) {
    return sent->add(*node.journal, port_of(*queue), one, node.now());
  });
  const auto how =
      takes_all ? result<void>{} : refused("the " + described(vhost, name) + " was deleted in the meantime");
  send(std::move(sent), [done, how] { done(how); });
}

void recoveries::send(std::shared_ptr<outgoing> messages, const std::function<void()>& done) const {
  if (messages->parcels.empty()) return done();
  const auto first = messages->parcels.front().to->id;
  with_.node.journal->write(
      {nullptr, first, {}, std::move(messages), [back = back_, done] { back->post(done); }});
}

// --- filling and reporting ----------------------------------------------------------------------------------------

void recoveries::go_on() {
  const auto access = broker_->access();
  for (const auto& old : access->groups()) {
    if (!old->recoveries.empty() && !read_.contains(old->id) && !proposed_.contains(old->id))
      go_on_with(*old, *access);
  }
}

void recoveries::go_on_with(const group_record& old, const access_registry& access) {
  std::vector<mailbox_id> unseen;
  std::set<group_id> filled;
  for (const auto& [id, open] : old.recoveries) {
    if (!open.awaited.contains(with_.node.number)) continue;
    // The mailbox may still confirm messages on this node.
    if (with_.leads.has_port_for(old.id, id)) return;
    if (open.filling == group_id{}) unseen.push_back(id);
    filled.insert(open.filling);
  }
  auto own = access.groups();
  std::erase_if(own,
                [&](const auto& one) { return one->home != with_.node.number || !filled.contains(one->id); });
  for (const auto& made : own) {
    if (with_.groups.awaits_adoption(made->id)) return fill(old, *made);
  }
  for (const auto& made : own) {
    if (!proposed_.contains(old.id)) report_filled(*made);
  }
  if (!unseen.empty() && !proposed_.contains(old.id)) look_for_rest(old, unseen);
}

void recoveries::read(group_id old, group_filler::order what, const group_filler::outcome& done) {
  read_.insert(old);
  const auto on_read = [this, old, done](const std::set<mailbox_id>& with_messages) {
    read_.erase(old);
    done(with_messages);
  };
  group_filler::start({with_.node, with_.network, with_.store, back_}, std::move(what), on_read);
}

void recoveries::fill(const group_record& old, const group_record& made) {
  auto end = with_.groups.end_of(old.id);
  if (end.has == replica_end::content::coming) return;
  std::deque<group_filler::source> sources;
  std::vector<std::pair<mailbox_id, std::string>> news;
  for (const auto& [id, into] : made.fills) {
    const auto& open = old.recoveries.at(id);
    const auto queue = into.is_successor ? replicated_queue(open.vhost, open.name) : nullptr;
    const bool is_of_topic = queue && queue->role != stream_role::plain;
    sources.push_back({id, open.taken, into.id, into.is_successor, queue && declares_stream(queue->arguments),
                       is_of_topic});
    if (!into.is_successor) sources.back().as_messages = records_of(old, id, with_.node.store.keys());
    if (is_of_topic) {
      say(level::warning, "partition " + in_quotes(open.name) + " in vhost " + in_quotes(open.vhost) +
                              " is being recovered from this node's replica");
      continue;
    }
    news.emplace_back(
        into.id, described(open.vhost, open.name) +
                     (into.is_successor ? " is recovered from this node's replica, with "
                                        : " was recovered without this node, which still had more: a queue "
                                          "whose name ends in .recovered keeps "));
  }
  read(old.id, {std::move(sources), std::move(end), made.id}, [this, news](const auto&) {
    for (const auto& [id, text] : news)
      say(level::warning,
          text + std::to_string(read_fill_note(with_.node.store.replicas(), id).count) + " messages");
  });
}

void recoveries::report_filled(const group_record& made) {
  const auto since = waited_from_.try_emplace(made.id, with_.network.now()).first->second;
  const auto group = figures_of(made.id);
  const auto all = with_.members.members();
  const auto keepers = std::count_if(all->members.begin(), all->members.end(),
                                     [&](const member& one) { return one.keeps_queues && runs(one.number); });
  const bool may_spread = keepers >= 3 && (!group || voter_count(*group) < 2);
  if (may_spread && with_.network.now() - since < spread_wait_max) return;
  waited_from_.erase(made.id);
  mailboxes told;
  for (const auto& [id, into] : made.fills) {
    auto note = read_fill_note(with_.node.store.replicas(), into.id);
    told.push_back({.id = id, .taken = std::move(note.taken), .taken_index = note.taken_index});
  }
  propose({step::report, made.filled_from, std::move(told)});
}

void recoveries::look_for_rest(const group_record& old, const std::vector<mailbox_id>& ids) {
  auto end = with_.groups.end_of(old.id);
  if (end.has == replica_end::content::coming) return;
  std::deque<group_filler::source> sources;
  mailboxes all;
  for (const auto id : ids) {
    const auto& open = old.recoveries.at(id);
    all.push_back({.id = id, .awaited_count = open.awaited.size()});
    if (end.has == replica_end::content::whole && end.last > open.taken_index)
      sources.push_back(
          {.id = id, .taken = open.taken, .as_messages = records_of(old, id, with_.node.store.keys())});
  }
  if (!sources.empty()) {
    const auto waited =
        with_.network.now() - waited_from_.try_emplace(old.id, with_.network.now()).first->second;
    const auto group = figures_of(old.id);
    const bool is_calm = group && group->leader && end.changes.empty() && end.carried >= group->committed;
    if (waited < (is_calm ? calm_wait_min : calm_wait_max)) return;
  }
  waited_from_.erase(old.id);
  read(old.id, {std::move(sources), std::move(end)},
       [this, group = old.id, all](const std::set<mailbox_id>& with_messages) {
         auto asked = all;
         if (with_messages.empty()) return propose({step::report, group, std::move(asked)});
         std::erase_if(asked, [&](const auto& one) { return !with_messages.contains(one.id); });
         propose({step::keep, group, std::move(asked)});
       });
}

// --- groups without a majority ------------------------------------------------------------------------------------

void recoveries::watch_stalled() {
  const auto now = with_.network.now();
  auto before = std::exchange(stalled_at_, {});
  for (const auto& group : with_.groups.figures()) {
    if (!group.leader && !with_.groups.hears_majority(group.id))
      stalled_at_[group.id] = before.try_emplace(group.id, now).first->second;
  }
  if (stalled_at_.empty()) return;
  std::map<group_id, mailboxes> due;  // has the stalled groups that have queues
  std::map<group_id, mailboxes> exchanges;
  const auto access = broker_->access();
  for (const auto& vhost : broker_->vhosts()) {
    const auto rules = access->find_vhost(vhost->name());
    const bool has_policies =
        rules && rules->policies.ordinary.size() + rules->policies.of_operator.size() != 0;
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      const auto stalled = stalled_at_.find(queue->group);
      if (stalled == stalled_at_.end()) return;
      auto& its = due[queue->group];
      const auto delay = has_policies ? promotion_delay(*queue, rules->policies) : std::nullopt;
      if (delay && now - stalled->second >= *delay) its.push_back({queue->id, vhost->name(), queue->name});
    });
    vhost->snapshot()->for_each_exchange([&](const exchange_state& exchange) {
      const auto& its = exchange.definition;
      if (stalled_at_.contains(its.group)) exchanges[its.group].push_back({its.id, vhost->name(), its.name});
    });
  }
  for (const auto& group : access->groups()) {
    if (!stalled_at_.contains(group->id) || proposed_.contains(group->id)) continue;
    const bool had_election = now - stalled_at_.at(group->id) >= election_wait;
    const bool has_exchanges = exchanges.contains(group->id);
    if (has_exchanges && had_election && is_hopeless(group->id) && may_recover(group->id)) {
      propose(
          {step::replace, group->id, std::move(exchanges[group->id])},
          "group " + std::to_string(group->id.value) +
              " can never have a majority again, so its exchanges are recovered from this node's replica");
    } else if (const auto its = due.find(group->id); its != due.end()) {
      promote(group->id, std::move(its->second));
    } else if (!has_exchanges && group->kinds.empty() && group->recoveries.empty() && had_election) {
      end_if_hopeless(group->id);
    }
  }
}

void recoveries::promote(group_id group, mailboxes due) {
  if (due.empty()) return;
  const auto first = described(due.front().vhost, due.front().name);
  if (const auto allowed = may_recover(group); !allowed) {
    if (allowed.error().code == errc::overloaded)
      complain("ha-promote-on does not recover " + first + ", because " + allowed.error().text +
               ": if they are permanently lost, see `posthorn cluster recover --help`");
    return;
  }
  const auto news = "group " + std::to_string(group.value) + " has no majority, so ha-promote-on recovers " +
                    first + (due.size() > 1 ? " and " + std::to_string(due.size() - 1) + " more" : "");
  propose({step::replace, group, std::move(due)}, news);
}

// Every member runs, so a leader that this node does not know would have told it of other replicas.
bool recoveries::is_hopeless(group_id group) const {
  const auto all = with_.members.members();
  const bool hears_all = std::all_of(all->members.begin(), all->members.end(),
                                     [&](const member& one) { return one.is_standby || runs(one.number); });
  return hears_all && !all->removed.empty() && !read_.contains(group) &&
         with_.groups.end_of(group).is_hopeless;
}

void recoveries::end_if_hopeless(group_id group) {
  if (!is_hopeless(group)) return;
  auto end = with_.groups.end_of(group);
  if (end.has == replica_end::content::whole) {
    if (!emptied_.contains(group)) return empty_outboxes(group, std::move(end));
    if (!last_decisions_.try_emplace(group, with_.node, group, end).first->second.deliver()) return;
  } else if (const auto now = figures_of(group); !now || voter_count(*now) != 0) {
    return;
  }
  propose({step::end_group, group});
}

// The group's dead letters that were still on their way go on by this node's own journal. A crash meanwhile doubles them.
void recoveries::empty_outboxes(group_id group, replica_end end) {
  const auto stored = with_.node.store.replicas().mailboxes_of(group, first_between_journals);
  if (!stored) return with_.node.on_store_failure("cannot read from the store: " + stored.error().text);
  group_filler::order what{.sources = {}, .end = std::move(end)};
  for (const auto& one : *stored) {
    if (is_between_journals(one.id) && one.may_have_messages) what.sources.push_back({one.id});
  }
  what.instead = [this](const auto& letters, const auto& done) { pass_on(letters, done); };
  read(group, std::move(what), [this, group](const auto&) { emptied_.insert(group); });
}

// A queue that is not found was deleted, and a client has ended. An actor may get its kind later, so its letter is kept.
// Without room for that, the rest stays in the lost group's outbox and is tried again.
void recoveries::pass_on(const std::vector<loaded_message>& letters,
                         const std::function<void()>& done) const {
  auto& node = with_.node;
  auto sent = std::make_shared<outgoing>();
  for (auto one = letters.begin(); one != letters.end(); ++one) {
    const auto letter = decrypt_addressed(one->message, node.store.keys());
    if (!letter)
      return node.on_store_failure("cannot read from the store: an outbox: " + letter.error().text);
    const auto queue = address_on(letter->to);
    auto to = queue ? with_.addresses.port_at(with_.addresses.latest(*queue)) : nullptr;
    if (!to) to = node.actors->find(letter->to);
    if (to && letter->message && sent->add(*node.journal, *to, letter->message, node.now())) continue;
    if (queue || !letter->message || is_name_of_client(letter->to)) {
      node.counters.unroutable->inc();
      continue;
    }
    const auto vhost = node.actors_vhost.lock();
    const keeping why{keep_reason::no_kind, letter->to, "it was on its way from a lost group"};
    if (vhost &&
        keep(node, *vhost, *node.journal, *sent, *letter->message, why, node.now()) == keep_outcome::kept)
      continue;
    const auto retry = [this, rest = std::vector<loaded_message>{one, letters.end()}, done] {
      pass_on(rest, done);
    };
    return send(std::move(sent),
                [this, retry] { with_.network.after(1s, [back = back_, retry] { back->post(retry); }); });
  }
  send(std::move(sent), done);
}

}  // namespace posthorn::cluster
