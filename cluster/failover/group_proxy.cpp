#include "cluster/failover/group_proxy.hpp"

#include "access/group_record.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/removed_queue.hpp"
#include "cluster/queues/call_translation.hpp"
#include "durable/timers/forget_timer.hpp"

namespace posthorn::cluster {

namespace {

constexpr std::chrono::milliseconds proxy_tick{50};
// A node takes the time of an election to miss the majority. With these ticks, a publish is still refused within 2 s.
constexpr std::uint64_t ticks_without_majority_max = 6;
// A failover takes about six rounds in addition: the votes, the first entry, the lease and the claims.
constexpr std::chrono::seconds leader_wait_time{8};
// A forgotten actor recognises a publish that is sent again only for a while.
constexpr auto resend_age_max = forget_timer::replicated_retention / 2;
// A split takes longer than an election, if its shard has many actors.
constexpr std::uint64_t ticks_in_split_max = resend_age_max / proxy_tick;
// The question whether answers are committed may cost a batch, while keeping them costs a few ranges.
constexpr std::uint64_t ticks_between_questions = 4;
constexpr std::uint64_t ticks_between_sweeps = 20;
constexpr std::chrono::seconds refusal_warning_pause{30};

// The claims tell a later leader what came of these requests, so they need none now.
bool needs_no_leader(const call_message& request) noexcept {
  return std::holds_alternative<cancel_consumer>(request) || std::holds_alternative<share_limit>(request);
}

// A queue that was recovered has not gone: it has another mailbox, which lacks what was sent to this one.
bool is_deleted(queue_port& queue) {
  return queue.is_closed() && !is_replaced(*queue.origin->node.access->snapshot(), queue.id);
}

}  // namespace

// --- to the mailboxes ---------------------------------------------------------------------------------------------

// Requests travel. An operator's orders do not: the management API carries them to the leader.
template <class Message>
void group_proxy::take(const port_ptr& to, Message& message) {
  if constexpr (requires { message.token; }) {
    // A request without an asker only changes the copy of a limit.
    if (!message.from) return lead_.call(*to, message);
    const auto own = std::exchange(message.token, publishes_.skip_number());
    ask(message.token, {message.from, own, to, message});
  } else {
    removed_queue{to->described + " on this node"}(message);
  }
}

void group_proxy::ask(request_token token, open_request request) {
  holders_.on_request(request.to, request.what);
  request.is_in_doubt =
      std::holds_alternative<await_erased>(request.what) && holders_.take_doubt(request.client);
  if (lead_.is_attached() && (!refuses() || needs_no_leader(request.what)))
    lead_.call(*request.to, request.what);
  requests_.emplace(token, std::move(request));
}

void group_proxy::take(const port_ptr& to, publish_batch& message) {
  if (message.messages.empty()) return;
  const auto size_before = publishes_.size();
  auto& run =
      publishes_.add({std::move(message.from), to, way_.network.now()}, to->id, std::move(message.messages));
  // The budget soon forgets the publishes of a client that has gone, but they still wait here.
  auto& budget = way_.node.publishes;
  if (size_before > budget.max()) run.sender.excess = {budget, publishes_.size() - size_before};
  if (lead_.is_attached() && !refuses()) send(run);
}

// Nobody waits for events and copies of messages, so nothing else would bound them.
void group_proxy::take(const port_ptr& to, arrived& message) {
  const auto leader = lead_.leader();
  if (lead_.is_attached() &&
      (leader == way_.node.number || way_.network.has_room(*leader, topic::failover))) {
    lead_.call(*to, std::move(message));
  } else {
    way_.node.counters.unroutable->inc(static_cast<std::int64_t>(message.unstored.size()));
  }
}

void group_proxy::forward(proxied_message& message) {
  std::visit([&](auto& what) { this->take(message.to, what); }, message.what);
}

void group_proxy::send(const kept_publishes<sender>::run& run) {
  auto& batch = lead_.batch_for(*run.sender.to);
  if (batch.messages.empty())
    batch.count = {way_.node.number, way_.node.incarnation, publishes_.heard(run.to)};
  run.copy_open(batch.messages);
}

void group_proxy::refuse_outdated() {
  std::vector<settlement> outdated;
  for (const auto& [last, run] : publishes_.runs()) {
    if (way_.network.now() - run.sender.since <= resend_age_max) break;
    if (!run.sender.to->path.empty()) outdated.push_back({{}, run.first, last, true});
  }
  on_settled(outdated);
}

void group_proxy::send_open() {
  refuse_outdated();
  const auto& runs = publishes_.runs();
  auto run = runs.begin();
  std::vector<request_token> orphans;
  for (const auto& [token, request] : requests_) {
    for (; run != runs.end() && run->first < token; ++run) send(run->second);
    if (holders_.is_orphan(request.what)) {
      orphans.push_back(token);
    } else {
      lead_.call(*request.to, request.what);
    }
  }
  for (; run != runs.end(); ++run) send(run->second);
  for (const auto token : orphans)
    on_reply({token, refusal{refusal::kind::not_found, "the channel is closed"}});
}

void group_proxy::send_gathered() {
  if (refuses()) refuse_open();
  lead_.send_gathered();
  const bool is_idle = publishes_.runs().empty() && requests_.empty() && !holders_.keeps_answers() &&
                       ticks_without_majority_ == 0 && ticks_without_leader_ == 0 &&
                       (lead_.is_attached() || holders_.empty());
  if (!is_idle && !std::exchange(is_ticking_, true)) way_.network.at_next(proxy_tick, [this] { on_tick(); });
}

void group_proxy::ask_for_commits() {
  if (lead_.is_attached()) holders_.ask_for_commits([this] { return publishes_.skip_number(); });
}

bool group_proxy::finish() {
  ask_for_commits();
  send_gathered();
  return refuses() || (publishes_.runs().empty() && !holders_.keeps_answers());
}

// --- successors ---------------------------------------------------------------------------------------------------

void group_proxy::succeed(const group_proxy& earlier, bool is_starting) {
  publishes_.continue_after(earlier.publishes_);
  is_starting_ = is_starting_ || (is_starting && !lead_.is_attached());
}

void group_proxy::hand_over(const std::function<group_proxy&(const queue_port&)>& successor_for) {
  lead_.end();
  for (auto& [last, run] : publishes_.take_runs()) {
    auto& next = successor_for(*run.sender.to).publishes_;
    if (way_.node.faults.in_cluster == "split_renumbers" && run.open_count == run.messages.size()) {
      next.add(std::move(run.sender), run.to, std::move(run.messages));
    } else {
      next.inherit(std::move(run));
    }
  }
  for (auto& [token, request] : std::exchange(requests_, {}))
    successor_for(*request.to).requests_.emplace(token, std::move(request));
  ticks_without_majority_ = ticks_without_leader_ = 0;
}

void group_proxy::resume() {
  if (lead_.is_attached()) send_open();
  send_gathered();
}

// --- from the leader ----------------------------------------------------------------------------------------------

void group_proxy::on(node_number from, traffic& come) {
  if (come.lead.step == lead_step::invite) {
    if (lead_.is_outdated(come.lead)) return;
    detach();
    return lead_.claim(from, come.lead, holders_.make_claims());
  }
  if (!lead_.is_meant(from, come.lead)) return;
  if (come.lead.step == lead_step::end) return detach();
  if (come.lead.holder_nodes) on_holder_set(std::move(*come.lead.holder_nodes));
  if (lead_.is_attached()) on_news(come);
  send_gathered();
}

// A node that is back need not wait for the next tick.
void group_proxy::on_up() {
  if (has_majority()) ticks_without_majority_ = 0;
}

void group_proxy::on_down(node_number node) {
  if (lead_.leader() == node) detach();
}

void group_proxy::detach() {
  lead_.end();
  unpermitted_.clear();
  send_gathered();
}

void group_proxy::on_holder_set(holder_set told) {
  const bool was_attached = lead_.is_attached();
  if (!lead_.attach(std::move(told))) {
    holders_.on_claims_refused();
    for (auto& [token, request] : requests_)
      request.is_in_doubt = std::holds_alternative<await_erased>(request.what);
  }
  if (was_attached) return;
  is_starting_ = false;
  ticks_without_majority_ = ticks_without_leader_ = 0;
  send_open();
}

// A settlement is true whenever it comes. All else keeps its order among the deliveries.
void group_proxy::on_news(traffic& come) {
  if (come.lead.time > 0) lead_.renew(come.lead.time);
  for (auto& item : come.items) {
    auto* news = std::get_if<client_news>(&item);
    if (news == nullptr) continue;
    if (const auto* told = std::get_if<settled>(&news->what)) {
      on_settled(told->settlements);
    } else {
      shift_expiries(news->what, -way_.node.clock.cluster_ahead());
      unpermitted_.push_back(std::move(*news));
    }
  }
  if (unpermitted_.empty()) return;
  if (!lead_.is_permitted()) return lead_.probe();
  for (auto& news : std::exchange(unpermitted_, {})) {
    if (auto* some = std::get_if<deliver>(&news.what)) {
      holders_.on(*some);
    } else if (const auto* cancelled = std::get_if<consumer_cancelled>(&news.what)) {
      holders_.on(*cancelled);
    } else {
      share_doubt(std::get<reply>(news.what));
      on_reply(std::move(std::get<reply>(news.what)), news.rank);
    }
  }
}

// A queue that was rebuilt after a failure rejects one commit from each node, since it cannot tell a node's clients apart.
void group_proxy::share_doubt(const reply& told) {
  const auto* no = std::get_if<refusal>(&told.what);
  if (no == nullptr || no->why != refusal::kind::resource_error) return;
  const auto rejected = requests_.find(told.token);
  if (rejected == requests_.end() || !std::holds_alternative<await_erased>(rejected->second.what)) return;
  const auto queue = rejected->second.to->id;
  holders_.put_in_doubt(queue, rejected->second.client);
  for (auto& [token, request] : requests_) {
    if (request.to->id == queue && std::holds_alternative<await_erased>(request.what))
      request.is_in_doubt = true;
  }
}

void group_proxy::on_settled(const std::vector<settlement>& all) {
  // Rejections are sent for each queue apart, with its name.
  std::map<std::pair<caf::actor_id, mailbox_id>, std::pair<connection_actor, settled>> by_client;
  for (const auto& one : all) {
    publishes_.settle(
        one.first, one.last, one.rejected, [&](const sender& of, const std::vector<settlement>& told) {
          if (!of.client) return;
          // A queue that goes while a publish is pending counts as one that has it [amqp 26].
          const bool rejected =
              one.rejected && (source_of(of.to->id) == id_source::name || !is_deleted(*of.to));
          auto& [client, out] = by_client[{of.client.id(), rejected ? of.to->id : mailbox_id{}}];
          if (rejected) out.rejected_by = of.to->origin->name;
          client = of.client;
          for (const auto& part : told)
            out.settlements.push_back({part.by, part.first, part.last, rejected, one.is_full});
        });
  }
  for (auto& [id, one] : by_client) caf::anon_send(one.first, std::move(one.second));
}

void group_proxy::on_reply(reply told, std::uint64_t rank) {
  const auto open = requests_.extract(told.token);
  if (open.empty()) return holders_.on_committed(told.token);
  const auto& request = open.mapped();
  lead_.note_rank(rank);
  holders_.on_reply(request.what, told, rank);
  if (auto* no = std::get_if<refusal>(&told.what)) {
    // A transaction takes `not_found` for a queue that is gone with all that it had.
    if (std::holds_alternative<await_erased>(request.what) && !is_deleted(*request.to))
      no->why = refusal::kind::resource_error;
  } else if (request.is_in_doubt) {
    told.what = refusal{refusal::kind::resource_error, "this node was cut off from the leader of " +
                                                           request.to->described +
                                                           ": the messages may be delivered again"};
  }
  told.token = request.token;
  caf::anon_send(request.client, std::move(told));
}

// --- without a leader ---------------------------------------------------------------------------------------------

// The queues of a group with one voter behave as all queues with one replica: they pause until that node counts as down.
std::optional<node_number> group_proxy::only_voter() const {
  for (auto& one : way_.groups.figures()) {
    if (one.id != group_) continue;
    std::erase_if(one.replicas, [](const auto& each) { return !each.votes; });
    if (one.replicas.size() == 1) return one.replicas.front().node;
  }
  return std::nullopt;
}

bool group_proxy::has_majority() const {
  if (lead_.is_permitted() || way_.groups.hears_majority(group_)) return true;
  const auto home = only_voter();
  return home && way_.network.is_up(*home);
}

bool group_proxy::has_leader() const {
  return lead_.is_attached() && (way_.groups.hears(*lead_.leader()) || only_voter() == lead_.leader());
}

void group_proxy::on_tick() {
  is_ticking_ = false;
  const bool is_cut_off = !has_majority();
  if (std::max(ticks_without_majority_, ticks_without_leader_) >= ticks_in_split_max) is_starting_ = false;
  ticks_without_majority_ = is_cut_off ? ticks_without_majority_ + 1 : 0;
  // A majority that has just come back gets its time for an election.
  ticks_without_leader_ = is_cut_off || has_leader() ? 0 : ticks_without_leader_ + 1;
  if (is_cut_off) lead_.probe();  // the leader may hear more nodes than this one does
  if (ticks_without_majority_ == ticks_without_majority_max && only_voter()) holders_.lose_all();
  if (++tick_count_ % ticks_between_questions == 0) ask_for_commits();
  // No leader tells of a queue that the schema removes together with its group.
  if (tick_count_ % ticks_between_sweeps == 0 && !lead_.leader()) holders_.end_those_of_removed_queues();
  send_gathered();
}

bool group_proxy::refuses() const {
  const auto overdue = static_cast<std::int64_t>(ticks_without_leader_) * proxy_tick - leader_wait_time;
  if (ticks_without_majority_ < ticks_without_majority_max &&
      (overdue.count() < 0 || overdue < 6 * way_.groups.pace().round()))
    return false;
  return !awaits_split() || std::max(ticks_without_majority_, ticks_without_leader_) >= ticks_in_split_max;
}

bool group_proxy::awaits_split() const {
  const auto access = way_.node.access->snapshot();
  const auto* const group = access->find_group(group_);
  return is_starting_ || (group != nullptr && group->pieces != 0 && !group->survivor);
}

refusal group_proxy::why_refused(const queue_port& to) const {
  if (const auto home = only_voter())
    return {.why = refusal::kind::not_found, .text = home_is_down(*home, to), .is_unavailable = true};
  const std::string missing = ticks_without_majority_ != 0 ? "no majority of the replicas" : "no leader";
  return {refusal::kind::resource_error,
          "this node reaches " + missing + " of " + to.described +
              ": use another node, or see 'posthorn cluster status' for those that are down"};
}

void group_proxy::refuse_open() {
  if (const auto now = way_.network.now(); !publishes_.runs().empty() && now >= next_warning_) {
    next_warning_ = now + refusal_warning_pause;
    way_.node.log(
        node_context::severity::warning,
        "publishes are rejected because " + why_refused(*publishes_.runs().begin()->second.sender.to).text);
  }
  on_settled({{{}, 0, UINT64_MAX, true}});
  while (!requests_.empty()) {
    const auto& [token, request] = *requests_.begin();
    if (needs_no_leader(request.what)) {
      if (!lead_.is_attached()) lead_.call(*request.to, request.what);  // claims may be under way
      on_reply({token, done{}});
    } else {
      on_reply({token, why_refused(*request.to)});
    }
  }
}

}  // namespace posthorn::cluster
