#include "cluster/leads/node_leaderships.hpp"

#include "access/group_record.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/transactions.hpp"
#include "broker/queues/port_factory.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "cluster/links/periodic_work.hpp"
#include "cluster/schema/shared_schema.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "mailbox/message/addressed_message.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::cluster {

namespace {

constexpr std::chrono::seconds orphan_interval{2};
constexpr std::chrono::milliseconds renewal_interval{50};
constexpr unsigned metadata_waits_max = 200;

// A receipt may name sequences of an outbox that was dropped since. No entry of a log has a million messages, so a lead's
// sequences lie behind those of all earlier leads.
sequence unused_by(std::uint64_t epoch) noexcept { return {epoch << 20U}; }

// The queue gets its claims if it has not worked yet, and the rules of now.
void let_work(queue_port& proxy, const std::shared_ptr<queue_port>& led, std::shared_ptr<claims> claimed) {
  if (proxy.led.load() != led) {
    led->post(take_over{std::move(claimed)});
    proxy.led = led;
    // The virtual host could not reach a partition until now, and its topic may have changed.
    if (const auto rules = proxy.rules(); rules->stream && rules->stream->role == stream_role::partition)
      led->post(change_rules{});
  }
  if (const auto rules = proxy.rules(); *rules != *led->rules()) {
    led->set_rules(*rules);
    led->post(change_rules{});
  }
}

change_pacer::scheduler scheduler_on(links& network) {
  return [&network](std::chrono::milliseconds delay, change_pacer::work work) {
    delay.count() == 0 ? network.post(std::move(work)) : network.after(delay, std::move(work));
  };
}

// The actor may read its messages until it has heard of its removal, so they are erased only then.
template <class Erase>
void remove_then(const std::shared_ptr<queue_port>& port, Erase erase) {
  port->post(queue_removed_now{{port.get(), [port, erase](queue_port*) { erase(); }}});
}

}  // namespace

node_leaderships::node_leaderships(const leader_journal::parts& with, const shared_schema& schema,
                                   address_registry& addresses, const recovered_store& recovered)
    : with_{with}, schema_{schema}, addresses_{addresses}, pacer_{scheduler_on(with.network)} {
  for (const auto& [id, content] : recovered.mailboxes) {
    if (is_between_journals(id)) recovered_outboxes_.emplace(id, content);
  }
  with_.groups.listen({.on_begun = [this](group_id group, std::uint64_t epoch) { on_won(group, epoch); },
                       .on_lease =
                           [this](group_id group) {
                             if (const auto its = any_journal_of(group)) its->check_lease();
                           },
                       .on_committed = [this](group_id group) { any_journal_of(group)->on_committed(); },
                       .on_room =
                           [this](group_id group) {
                             if (const auto its = any_journal_of(group)) its->submit_waiting();
                           },
                       .on_ended = [this](group_id group) { end(group); }});
}

void node_leaderships::serve() {
  run_periodically(with_.network, orphan_interval, "the search for orphans", [this] { erase_orphans(); });
  erase_orphans();
}

void node_leaderships::detach() {
  listeners_.clear();
  while (!leads_.empty()) end(leads_.begin()->first);
  const std::lock_guard guard{mutex_};
  is_detached_ = true;
  proxies_.clear();
}

// --- a lead's life ------------------------------------------------------------------------------------------------

void node_leaderships::on_won(group_id group, std::uint64_t epoch) {
  const auto made = std::make_shared<leader_journal>(with_, pacer_, group);
  {
    const std::lock_guard guard{mutex_};
    leads_.emplace(group, lead{made, {with_.node, made, unused_by(epoch)}});
  }
  with_.replicas.when_readable(group, [this, group, epoch, made] {
    if (made->is_over()) return;
    with_.node.transaction_manager->on_lead(made);
    begin(group, epoch, metadata_waits_max);
  });
}

void node_leaderships::begin(group_id group, std::uint64_t epoch, unsigned waits_left) {
  // A group of actors has no queues, so only its outboxes matter here.
  const bool has_actors = !with_.node.access->snapshot()->kinds_of(group).empty();
  const auto stored =
      with_.node.store.replicas().mailboxes_of(group, has_actors ? first_between_journals : mailbox_id{});
  if (!stored) return with_.node.on_store_failure("cannot read from the store: " + stored.error().text);
  const bool has_seal = is_sealed(group);
  {
    const std::lock_guard guard{mutex_};
    auto& one = leads_.at(group);
    if (!has_seal && waits_left != 0 && !knows_outboxes(one, *stored)) {
      return with_.network.after(renewal_interval,
                                 [this, group, epoch, waits_left, its = std::weak_ptr{one.journal}] {
                                   if (const auto alive = its.lock(); alive && !alive->is_over())
                                     begin(group, epoch, waits_left - 1);
                                 });
    }
    one.now = has_seal || kept_closed_.contains(group) ? lead::phase::closed : lead::phase::begun;
    for (const auto& [id, proxy] : proxies_[group])
      one.queues.emplace(id, add_led_queue(*proxy, one.journal));
    if (one.now == lead::phase::closed && with_.node.faults.in_cluster == "split_undrained") return;
    if (!has_seal) take_stock(one, *stored);
    if (one.now == lead::phase::closed) return;
  }
  for (const auto& told : listeners_) {
    if (told.on_begun) told.on_begun(group, epoch);
  }
}

// An earlier leader may have known of a split that this node has yet to apply. New messages would then go into an
// older outbox than those that it has left, and overtake them.
bool node_leaderships::knows_outboxes(const lead& of, const std::vector<replicated_mailbox>& stored) const {
  return std::all_of(stored.begin(), stored.end(), [&](const replicated_mailbox& one) {
    if (!one.may_have_messages || !is_between_journals(one.id) || !is_outbox_for_actors(one.id)) return true;
    // The outbox itself reports a message that cannot be read.
    const auto first = with_.node.store.load(one.id, {{{1}, {UINT64_MAX}}, 1, 0, true});
    if (!first || first->empty()) return true;
    const auto letter = take_address(*first->front().message);
    if (!letter || is_name_of_client(letter->to)) return true;
    const auto line = of.outboxes.line_for(letter->to);
    return std::find(line.begin(), line.end(), one.id) != line.end();
  });
}

void node_leaderships::take_stock(lead& of, const std::vector<replicated_mailbox>& stored) {
  const auto group = of.journal->group();
  for (const auto& one : stored) {
    if (!is_between_journals(one.id)) {
      if (one.path.empty() && !of.queues.contains(one.id)) of.unknown.insert(one.id);
    } else if (one.may_have_messages) {
      of.outboxes.go_on_with(one.id, {.used = one.used});
    } else if (one.id != receipts_of(group)) {
      of.journal->drop(one.id);
    }
  }
}

void node_leaderships::open(group_id group, std::map<mailbox_id, std::shared_ptr<claims>> gathered) {
  std::shared_ptr<journal> opened;
  {
    const std::lock_guard guard{mutex_};
    auto& one = leads_.at(group);
    one.now = lead::phase::open;
    for (const auto& [id, led] : one.queues) let_work(*proxies_[group].at(id), led, gathered[id]);
    opened = one.journal;
  }
  with_.node.actors->on_lead_opened(opened);
  for (const auto& told : listeners_) {
    if (told.on_opened) told.on_opened(group, opened);
  }
}

void node_leaderships::end(group_id group) {
  std::unique_lock held{mutex_};
  const auto ended = leads_.extract(group);
  if (ended.empty()) return;
  const auto& one = ended.mapped();
  one.journal->end();
  for (const auto& [id, proxy] : proxies_[group]) proxy->led = port_ptr{};
  held.unlock();
  with_.node.transaction_manager->on_lead_ended(group);
  if (one.now == lead::phase::waits_for_store) return;
  for (const auto& told : listeners_) {
    if (told.on_ended && one.now != lead::phase::closed) told.on_ended(group);
  }
  if (one.now == lead::phase::open) with_.node.actors->on_lead_ended(group);
  for (const auto& [id, led] : one.queues) led->post(journal_lead_lost{});
  for (const auto& outbox : one.outboxes.ports()) outbox->post(journal_lead_lost{});
}

// --- before a split -----------------------------------------------------------------------------------------------

node_leaderships::lead_state node_leaderships::state_of(group_id group) const {
  const std::lock_guard guard{mutex_};
  const auto found = leads_.find(group);
  if (found == leads_.end()) return lead_state::none;
  if (found->second.now == lead::phase::closed) return lead_state::closed;
  return found->second.now == lead::phase::open ? lead_state::open : lead_state::none;
}

void node_leaderships::keep_closed(group_id group, bool is_closed) {
  kept_closed_.erase(group);
  if (is_closed) kept_closed_.insert(group);
}

bool node_leaderships::has_empty_outboxes(group_id group) const {
  const std::lock_guard guard{mutex_};
  return leads_.at(group).outboxes.are_empty();
}

bool node_leaderships::has_stalled_outbox(group_id group) const {
  constexpr std::int64_t election_time = 1000;
  const std::lock_guard guard{mutex_};
  const auto all = leads_.at(group).outboxes.ports();
  return std::any_of(all.begin(), all.end(), [now = with_.node.now()](const port_ptr& one) {
    const std::int64_t since = one->outbox.stalled_since;
    return since != 0 && now - since > election_time;
  });
}

void node_leaderships::seal(group_id group) {
  expects(state_of(group) == lead_state::closed, "nothing is written after the seal");
  auto with = std::make_shared<outgoing>();
  with->writes.records.push_back({receipts_of(group), std::string{seal_key}, "yes"});
  any_journal_of(group)->write({nullptr, receipts_of(group), {}, std::move(with)});
}

bool node_leaderships::is_sealed(group_id group) const {
  const auto seal = with_.node.store.replicas().record(receipts_of(group), seal_key);
  if (!seal) with_.node.on_store_failure("cannot read from the store: " + seal.error().text);
  return !seal->empty();
}

// --- queues come and go -------------------------------------------------------------------------------------------

void node_leaderships::on_defined(const port_ptr& proxy) {
  const std::lock_guard guard{mutex_};
  if (is_detached_) return;
  proxies_[proxy->group][proxy->id] = proxy;
  const auto found = leads_.find(proxy->group);
  if (found == leads_.end() || found->second.now == lead::phase::waits_for_store) return;
  auto& one = found->second;
  auto& led = one.queues[proxy->id];
  if (!led) led = add_led_queue(*proxy, one.journal);
  one.unknown.erase(proxy->id);
  if (one.now == lead::phase::open) let_work(*proxy, led, nullptr);
}

void node_leaderships::on_removed(const port_ptr& proxy) {
  proxy->close_to_others();
  const std::lock_guard guard{mutex_};
  proxies_[proxy->group].erase(proxy->id);
  proxy->led = port_ptr{};
  const auto found = leads_.find(proxy->group);
  if (found == leads_.end()) return;
  auto& one = found->second;
  if (one.now == lead::phase::open && is_replaced(*with_.node.access->snapshot(), proxy->id))
    return with_.network.post([this, group = proxy->group, id = proxy->id] { throw_away(group, id); });
  const auto gone = one.queues.extract(proxy->id);
  if (gone.empty()) return;
  const auto& led = gone.mapped();
  if (one.now != lead::phase::open) {
    one.unknown.insert(led->id);
    return led->post(journal_lead_lost{});
  }
  remove_then(led, [its = one.journal, id = led->id] { its->drop(id); });
}

// A queue that is removed confirms what it has not written, and is erased. The former mailbox of a recovered one may do neither,
// so it ends with the whole lead: the next one refuses its publishes, and cancels its consumers.
void node_leaderships::throw_away(group_id group, mailbox_id id) {
  if (!has_port_for(group, id)) return;
  with_.groups.lead_anew(group);
  with_.network.after(renewal_interval, [this, group, id] { throw_away(group, id); });
}

bool node_leaderships::has_port_for(group_id group, mailbox_id id) const {
  const std::lock_guard guard{mutex_};
  const auto proxies = proxies_.find(group);
  const auto led = leads_.find(group);
  return (proxies != proxies_.end() && proxies->second.contains(id)) ||
         (led != leads_.end() && led->second.queues.contains(id));
}

// A queue may be deleted while its group has no leader, and other journals may have outboxes for it.
void node_leaderships::erase_orphans() {
  // An outbox whose receiver has a successor is not an orphan.
  addresses_.set_successors(schema_.successors());
  const std::lock_guard guard{mutex_};
  auto suspects = own_outboxes().missing_queues(addresses_);
  for (auto& [group, one] : leads_) {
    const auto missing = one.outboxes.missing_queues(addresses_);
    suspects.insert(suspects.end(), missing.begin(), missing.end());
    suspects.insert(suspects.end(), one.unknown.begin(), one.unknown.end());
  }
  if (suspects.empty()) return;
  for (const auto id : schema_.deleted_among(std::move(suspects))) {
    for (auto& [group, one] : leads_) {
      if (one.unknown.erase(id) != 0) one.journal->drop(id);
      if (const auto outbox = one.outboxes.remove(id)) one.journal->drop(outbox->id);
    }
    if (const auto outbox = own_outboxes().remove(id)) {
      const sequence_range all{{1}, {outbox->last_sequence}};
      with_.node.journal->write({nullptr, outbox->id, {{}, {all}}, nullptr});
    }
  }
}

// --- ways to mailboxes --------------------------------------------------------------------------------------------

std::shared_ptr<leader_journal> node_leaderships::any_journal_of(group_id group) const {
  const std::lock_guard guard{mutex_};
  const auto found = leads_.find(group);
  return found == leads_.end() ? nullptr : found->second.journal;
}

std::vector<node_number> node_leaderships::replicas_of(group_id group) const {
  std::vector<node_number> out;
  for (const auto& known : with_.groups.figures()) {
    if (known.id != group) continue;
    for (const auto& one : known.replicas) {
      if (one.votes) out.push_back(one.node);
    }
  }
  return out;
}

std::shared_ptr<journal> node_leaderships::journal_of(group_id group) const {
  const std::lock_guard guard{mutex_};
  const auto found = leads_.find(group);
  return found == leads_.end() || found->second.now != lead::phase::open ? nullptr : found->second.journal;
}

std::shared_ptr<queue_port> node_leaderships::find(group_id group, mailbox_id id, std::string_view name) {
  if (source_of(id) == id_source::name) return with_.node.actors->find_led(name);
  const std::lock_guard guard{mutex_};
  const auto& all = proxies_[group];
  const auto found = all.find(id);
  return found == all.end() ? nullptr : found->second->led.load();
}

journal_outboxes& node_leaderships::own_outboxes() {
  if (!own_outboxes_) {
    own_outboxes_.emplace(with_.node, nullptr, sequence{});
    for (const auto& [id, content] : std::exchange(recovered_outboxes_, {}))
      own_outboxes_->go_on_with(id, content);
  }
  return *own_outboxes_;
}

replication::way node_leaderships::way_to(const journal& from, queue_port& to, const envelope_ptr& message) {
  const bool is_actor = !to.path.empty();
  if (is_actor && to.lead.get() == &from && !from.is_over() && !to.is_closed())
    return {to.shared_from_this(), message};
  // Only the courier reserves sequences in a stream, even within a group: see leader_journal::write.
  if (to.group == from.group() && !(to.stream && to.is_proxy())) {
    auto led = is_actor ? with_.node.actors->find_led(to.origin->name) : find(to.group, to.id, {});
    if (led && &led->origin->journal == &from) return {std::move(led), message};
  }
  return way_through_outbox(from, to, message);
}

std::shared_ptr<queue_port> node_leaderships::outbox_for(const journal& from, const queue_port& to) {
  const std::lock_guard guard{mutex_};
  if (from.group() == group_id{}) return own_outboxes().find(to);
  return from.is_over() ? nullptr : leads_.at(from.group()).outboxes.find(to);
}

bool node_leaderships::has_earlier_messages(const journal& from, mailbox_id outbox, std::string_view actor) {
  const std::lock_guard guard{mutex_};
  if (from.group() == group_id{}) return own_outboxes().has_earlier_messages(outbox, actor);
  return from.is_over() || leads_.at(from.group()).outboxes.has_earlier_messages(outbox, actor);
}

replication::way node_leaderships::way_through_outbox(const journal& from, const queue_port& to,
                                                      const envelope_ptr& message) {
  const std::lock_guard guard{mutex_};
  if (from.group() == group_id{}) return own_outboxes().way_to(to, *message);
  return from.is_over() ? way{} : leads_.at(from.group()).outboxes.way_to(to, *message);
}

}  // namespace posthorn::cluster
