#include "cluster/consensus/schema_replica.hpp"

#include "base/exception_text.hpp"
#include "base/fault_injection.hpp"
#include "base/random.hpp"

#include <algorithm>

namespace posthorn::cluster {
namespace {

// Whatever may have been lost is said again so often.
constexpr std::chrono::milliseconds replica_tick{100};
constexpr std::chrono::seconds first_report_after{3}, next_report_after{30};

// The released frame has only a reason, so these words are part of the protocol.
error error_of_admission(const start_refused& reply) {
  const bool lacks_key = reply.why.starts_with("the cluster is encrypted with the master key ");
  return {errc::refused, reply.why, lacks_key ? error_detail::master_key : error_detail::none};
}

// A node that comes with a new store under a member's name has lost that member's log.
void note_replaced_voters(consensus& raft, const member_table& table,
                          const std::map<store_id, node_identity>& peers) {
  for (const auto& row : table.rows()) {
    const auto replaces = [&row](const auto& peer) {
      return peer.second.name == row.start.name && peer.first != row.start.store;
    };
    if (!peers.contains(row.start.store) && std::any_of(peers.begin(), peers.end(), replaces))
      raft.on_gone(row.start.store);
  }
}

std::chrono::milliseconds nearest_voter_round_trip(const links& network, const replica_set& replicas) {
  auto shortest = std::chrono::microseconds::max();
  for (const auto& one : network.figures()) {
    if (one.is_connected && votes_in(replicas, one.peer.store)) shortest = std::min(shortest, one.round_trip);
  }
  if (shortest == std::chrono::microseconds::max()) return {};
  return std::chrono::duration_cast<std::chrono::milliseconds>(shortest);
}

}  // namespace

schema_replica::schema_replica(parts with, directory_writer writer, std::uint64_t seed,
                               replica_settings settings)
    : with_(std::move(with)),
      write_(std::move(writer)),
      settings_(settings),
      random_(seed),
      self_{with_.self.store,       with_.self.name,           with_.self.address,
            with_.self.incarnation, next_random(random_),      with_.settings.keeps_queues,
            settings.protocol,      with_.settings.is_standby, with_.master_keys},
      standing_(with_.directory->as_opened()),
      desk_(with_.settings.down_after),
      proposals_(self_.store, self_.run, settings.batch_size) {
  with_.network.listen_to_peers(
      {.on_up = [this](const node_identity& peer) { guarded([&] { on_up(peer); }); },
       .on_down = [this](store_id store) { guarded([&] { on_down(store); }); },
       .on_frame = [this](store_id from, frame what) { guarded([&] { on_frame(from, what); }); },
       .on_dialed = [this](const std::string& address,
                           const result<store_id>& to) { guarded([&] { on_dialed(address, to); }); }});
  with_.network.post([this] { begin(); });
}

void schema_replica::begin() {
  report_at_ = now() + first_report_after;
  guarded([this] { enter(with_.directory->take(schema_group_id)); });
  tick();
  guarded([this] { dial(); });
  if (standing_.is_removed) on_own_removal();
}

void schema_replica::enter(group_state stored) {
  if (stored.marks.doubted_term != 0)
    with_.log(
        severity::warning,
        "the last write to the cluster's log is damaged or incomplete: this node votes again when it has "
        "caught up with a leader, or when all other voters have answered");
  if (standing_.cluster == cluster_id{}) {
    const auto& given = with_.settings;
    const bool discovers = given.nodes.empty() && !given.discovery.source.empty();
    formation rules{standing_, given.nodes, with_.has_content, self_.is_standby,
                    discovers ? std::max(1U, given.discovery.expected_nodes) : 0};
    rules.on_dialed(self_.address, self_.store);
    phase_ = forming{std::move(rules)};
  } else if (standing_.is_founder && stored.marks.term == 0) {
    found();
  } else {
    run(std::move(stored));
  }
}

// --- exceptions ---

void schema_replica::guarded(const std::function<void()>& work) {
  try {
    work();
  } catch (...) {
    on_exception();
  }
}

// To the other replicas, this looks like a crash and a fast start. The table and the machine keep what they have applied.
void schema_replica::on_exception() {
  if (std::exchange(is_applying_, false)) {
    // The entry can be neither skipped nor applied again, so only a new start can rebuild the metadata.
    with_.network.contain_exception("the node stops");
    return on_broken("the cluster's log cannot be carried out: " + current_exception_text());
  }
  with_.network.contain_exception("the Raft group of the metadata restarts from its log");
  if (std::holds_alternative<ended>(phase_) || std::holds_alternative<restarting>(phase_)) return;
  ++exception_count_;
  if (auto* state = std::get_if<forming>(&phase_); state != nullptr && standing_.cluster == cluster_id{}) {
    // There is no log yet, only a promise that has to be durable before others hear of it. The next tick goes on.
    state->is_saving = true;
    state->told.reset();
    return write({standing_}, [this] {
      if (auto* still = std::get_if<forming>(&phase_)) still->is_saving = false;
    });
  }
  phase_ = restarting{};
  wake_at_ = time::max();
  have_members_changed_ = true;
  with_.network.after(backoff_.on_failure(now()), [this] { reload(); });
}

void schema_replica::reload() {
  with_.directory->reload(schema_group_id);
  write({standing_}, [this] {
    if (!std::holds_alternative<restarting>(phase_)) return;
    phase_ = std::monostate{};
    enter(with_.directory->take_reloaded(schema_group_id));
    settle();
  });
}

void schema_replica::write(directory_write what, std::function<void()> done) {
  write_(std::move(what), [this, before = exception_count_, done = std::move(done)] {
    if (before == exception_count_) guarded(done);
  });
}

// --- events ---

void schema_replica::on_up(const node_identity& peer) {
  peers_[peer.store] = peer;
  if (auto* raft = std::get_if<consensus>(&phase_)) raft->on_reached(now());
  introduce(peer.store);
  settle();
}

void schema_replica::on_down(store_id store) {
  peers_.erase(store);
  desk_.on_down(store);
  if (auto* state = std::get_if<forming>(&phase_)) state->rules.on_down(store);
  if (auto* raft = std::get_if<consensus>(&phase_)) raft->on_lost(store, now());
  settle();
}

void schema_replica::on_refused(node_number who) {
  auto* raft = std::get_if<consensus>(&phase_);
  const auto all = members();
  const auto* found = all ? all->find(who) : nullptr;
  if (raft == nullptr || found == nullptr || found->store != raft->leader()) return;
  guarded([&] { raft->on_lost(found->store, now()); });
  settle_soon();
}

void schema_replica::on_discovered(std::vector<std::string> addresses) {
  discovered_ = std::move(addresses);
  if (auto* state = std::get_if<forming>(&phase_)) {
    state->rules.on_discovered(discovered_);
    state->rules.on_dialed(self_.address, self_.store);
  }
  dial();
  std::erase_if(dial_failures_, [this](const auto& one) {
    return !std::binary_search(dialed_.begin(), dialed_.end(), one.first);
  });
  guarded([this] { settle(); });
}

void schema_replica::on_dialed(const std::string& address, const result<store_id>& found) {
  if (!found && found.error().detail == error_detail::connection_refused) {
    refusing_.insert(address);
  } else {
    refusing_.erase(address);
  }
  auto* state = std::get_if<forming>(&phase_);
  if (state == nullptr) return;
  if (!found) {
    dial_failures_[address] = found.error().text;
    return;
  }
  dial_failures_.erase(address);
  state->rules.on_dialed(address, *found);
  settle();
}

void schema_replica::on_frame(store_id from, const frame& what) {
  const auto peer = peers_.find(from);
  if (peer == peers_.end()) return;
  auto message = read_peer_message(what, from);
  if (!message)
    return with_.log(severity::warning, "from the node '" + peer->second.name + "': " + message.error().text);
  if (auto* state = std::get_if<forming>(&phase_)) {
    hear_forming(*state, peer->second, std::move(*message));
  } else if (auto* raft = std::get_if<consensus>(&phase_)) {
    hear_running(*raft, from, std::move(*message));
    fault_site("raft.note", "the metadata");
  }
  settle();
}

void schema_replica::hear_forming(forming& state, const node_identity& from, peer_message message) {
  if (const auto* status = std::get_if<formation_status>(&message.what))
    return state.rules.on_status(from, *status);
  if (message.cluster == cluster_id{}) return;
  if (const auto* hint = std::get_if<leader_hint>(&message.what)) {
    state.rules.on_cluster(from, message.cluster);
    return follow_hint(*hint);
  }
  if (message.cluster != state.joins) return;
  if (const auto* answer = std::get_if<start_refused>(&message.what)) return end(error_of_admission(*answer));
  if (std::holds_alternative<member_removed>(message.what)) return on_own_removal();
  if (!std::holds_alternative<group_note>(message.what)) return;
  // A leader has admitted this store. The disk knows the cluster before it has any of its log.
  standing_.cluster = message.cluster;
  write({standing_}, [] {});
  run({});
  hear_running(std::get<consensus>(phase_), from.store, std::move(message));
}

void schema_replica::hear_running(consensus& raft, store_id from, peer_message message) {
  auto& what = message.what;
  const bool is_ours = message.cluster == standing_.cluster;
  if (is_ours && std::holds_alternative<member_removed>(what)) return on_own_removal();
  if (std::holds_alternative<formation_status>(what) || std::holds_alternative<member_start>(what)) {
    const auto leader = peers_.find(raft.leader());
    send(from, leader_hint{leader == peers_.end() ? "" : leader->second.address});
  }
  if (!is_ours) return;
  if (table_.was_removed(from)) return send(from, member_removed{});
  if (auto* sent = std::get_if<group_note>(&what)) {
    if (sent->group == schema_group_id) raft.on_note(std::move(sent->note), now());
  } else if (const auto* batch = std::get_if<proposal_batch>(&what)) {
    desk_.on_batch(*batch, view_of(raft));
  } else if (auto* start = std::get_if<member_start>(&what)) {
    desk_.on_start(std::move(*start), now());
  } else if (const auto* hint = std::get_if<leader_hint>(&what)) {
    follow_hint(*hint);
  } else if (const auto* request = std::get_if<remove_member>(&what)) {
    if (auto why = desk_.on_remove(request->who, view_of(raft)))
      send(from, removal_refused{request->who, std::move(*why)});
  } else if (const auto* answer = std::get_if<removal_refused>(&what)) {
    answer_removals([answer](const removal& one) { return one.who == answer->who; }, refused(answer->why));
  } else if (const auto* refusal = std::get_if<start_refused>(&what);
             refusal != nullptr && !has_told_member_) {
    end(error_of_admission(*refusal));
  }
}

void schema_replica::tick() {
  with_.network.at_next(is_quiet() ? quiet_tick : replica_tick, [this] { tick(); });
  guarded([this] { on_tick(); });
}

// Returns true if the log has not grown for a while, and nothing waits for a tick.
bool schema_replica::is_quiet() {
  const auto* raft = group();
  if (!settings_.slows_when_quiet || raft == nullptr) return false;
  const auto is_behind = [&](const replica& one) {
    return peers_.contains(one.store) && !raft->has_caught_up(one.store, now());
  };
  const auto& all = raft->replicas();
  if (std::exchange(commit_at_tick_, raft->commit_index()) != raft->last_index() || !has_told_current_ ||
      raft->leader() == store_id{} || !removals_.empty() || !drained_.empty() ||
      (raft->leads() && std::any_of(all.begin(), all.end(), is_behind)))
    quiet_from_ = now() + 2 * settings_.raft.election_timeout;
  return now() >= quiet_from_;
}

void schema_replica::on_tick() {
  const error silence{errc::unreachable, "no majority of the cluster's nodes has responded for five seconds"};
  // A change may have to wait for an election, and then takes two rounds.
  const auto overdue =
      now() -
      (group() != nullptr ? std::chrono::floor<std::chrono::seconds>(4 * group()->round_time()) : time{0});
  for (const auto ticket : proposals_.expire(overdue)) with_.machine.on_unanswered(ticket, silence);
  answer_removals([overdue](const removal& one) { return overdue >= one.give_up_at; }, silence);
  for (const auto& [store, peer] : peers_) introduce(store);
  if (auto* raft = std::get_if<consensus>(&phase_)) {
    raft->set_pace(nearest_voter_round_trip(with_.network, raft->replicas()));
    raft->keep_commit();
    if (settings_.slows_when_quiet) raft->beat_early(now());
    fault_site("raft.tick", "the metadata");
    give_way(*raft);
    if (raft->is_in_doubt()) note_replaced_voters(*raft, table_, peers_);
  }
  report_waiting();
  settle();
}

// The schema stands still during a hand-over, so one that fails is not tried again at once.
void schema_replica::give_way(consensus& raft) {
  const auto is_drained = [this](node_number who) {
    return std::count(drained_.begin(), drained_.end(), who) != 0;
  };
  const auto all = drained_.empty() ? nullptr : members();
  if (!all || !is_drained(all->self) || !raft.can_submit() || now() < gives_way_at_) return;
  for (const auto& one : all->members) {
    if (is_drained(one.number) || !votes_in(raft.replicas(), one.store) ||
        !raft.has_caught_up(one.store, now()))
      continue;
    gives_way_at_ = now() + 3 * settings_.raft.election_timeout;
    return raft.hand_over_to(one.store, now());
  }
}

void schema_replica::report_waiting() {
  if (has_told_current_ || now() < report_at_) return;
  report_at_ = now() + next_report_after;
  if (const auto* state = std::get_if<forming>(&phase_)) {
    auto line = "this node is waiting for its cluster: " + state->rules.obstacle();
    for (const auto& [address, why] : dial_failures_) line += "; " + address + ": " + why;
    with_.log(severity::warning, line);
  } else if (group() != nullptr && group()->leader() == store_id{}) {
    with_.log(
        severity::warning,
        group()->is_in_doubt()
            ? "this node may have lost its last write, and is waiting for all voters of its cluster: start "
              "them, with an empty data directory if their disk is lost, or see `posthorn cluster recover`"
            : "this node is waiting for a majority of its cluster's nodes");
  }
}

// Every event ends here, so the table has all that is committed when the next one comes.
void schema_replica::settle() {
  if (auto* state = std::get_if<forming>(&phase_)) return settle_forming(*state);
  if (auto* raft = std::get_if<consensus>(&phase_)) settle_running(*raft);
}

void schema_replica::settle_soon() {
  if (std::exchange(is_settle_posted_, true)) return;
  with_.network.post([this] {
    is_settle_posted_ = false;
    guarded([this] { settle(); });
  });
}

// --- the way in ---

void schema_replica::settle_forming(forming& state) {
  if (state.is_saving) return;
  const auto decided = state.rules.decide(now());
  if (decided.failure) return end(*decided.failure);
  if (decided.founds) {
    standing_.cluster = {next_random(random_) | 1U};
    standing_.is_founder = true;
    return found();
  }
  const auto& status = state.rules.status();
  if (status.promised_to != standing_.promised_to || status.promised_round != standing_.promised_round) {
    standing_.promised_to = status.promised_to;
    standing_.promised_round = status.promised_round;
    state.is_saving = true;
    return write({standing_}, [this] {
      if (auto* still = std::get_if<forming>(&phase_)) still->is_saving = false;
      settle();
    });
  }
  if (state.told == status && state.joins == decided.joins) return;
  state.told = status;
  state.joins = decided.joins;
  for (const auto& [store, peer] : peers_) introduce(store);
}

void schema_replica::found() {
  phase_ = founding{};
  const auto first = std::make_shared<const group_entry>(
      group_entry{1, member_table::command(self_), {{self_.store, true}}});
  const group_write change{
      .group = schema_group_id, .marks = {.term = 1, .commit = 1}, .first = 1, .entries = {first}};
  write({standing_, {change}}, [this, change] {
    with_.log(severity::info, "this node has founded a cluster");
    run({.marks = change.marks, .entries = change.entries});
    settle();
    for (const auto& [store, peer] : peers_) send(store, leader_hint{});
  });
}

void schema_replica::run(group_state from) {
  phase_.emplace<consensus>(schema_group_id, self_.store, std::move(from), now(), next_random(random_),
                            settings_.raft);
  desk_.on_start(self_, now());
}

void schema_replica::introduce(store_id to) {
  if (const auto* state = std::get_if<forming>(&phase_)) {
    if (state->told) send(to, *state->told);
    if (state->joins != cluster_id{}) send(to, self_);
  } else if (group() != nullptr && (!has_started() || group()->leader() == store_id{})) {
    // The answer says where the leader is, or that this node was removed.
    send(to, self_);
  }
}

void schema_replica::follow_hint(const leader_hint& hint) {
  if (hint.address.empty() || hint.address == leader_address_) return;
  leader_address_ = hint.address;
  dial();
}

void schema_replica::dial() {
  // The list serves a member only until it knows today's addresses.
  auto addresses = has_started() ? std::vector<std::string>{} : with_.settings.nodes;
  if (!has_started()) addresses.insert(addresses.end(), discovered_.begin(), discovered_.end());
  if (!leader_address_.empty()) addresses.push_back(leader_address_);
  for (const auto& one : table_.rows()) {
    if (one.start.store != self_.store) addresses.push_back(one.start.address);
  }
  std::erase(addresses, self_.address);
  std::sort(addresses.begin(), addresses.end());
  addresses.erase(std::unique(addresses.begin(), addresses.end()), addresses.end());
  if (addresses == dialed_) return;
  dialed_ = addresses;
  std::erase_if(refusing_,
                [this](const auto& one) { return !std::binary_search(dialed_.begin(), dialed_.end(), one); });
  with_.network.dial(std::move(addresses));
}

void schema_replica::send(store_id to, peer_message::content what) {
  if (!peers_.contains(to)) return;
  const auto* state = std::get_if<forming>(&phase_);
  with_.network.send_to_peer(
      to, to_frame({state != nullptr ? state->joins : standing_.cluster, std::move(what)}));
}

// --- the way out ---

void schema_replica::end(const error& why) {
  phase_ = ended{};
  for (const auto ticket : proposals_.expire(time::max())) with_.machine.on_unanswered(ticket, why);
  answer_removals([](const removal&) { return true; }, why);
  if (!std::exchange(has_told_member_, true)) with_.on_member(leaves_because_.value_or(why));
}

// An old leader admits any newer node, which learns the members' protocols only from the log. So a new member leaves again.
void schema_replica::on_old_members(const std::string& why) {
  if (has_told_member_) return on_broken(why);
  if (leaves_because_) return;
  leaves_because_ = refused(why + ". Then start this node again, with an empty data directory");
  remove(table_.find(self_.store)->number, [this](const result<void>&) {
    with_.network.post([this] {
      if (standing_.is_removed) return;
      leaves_because_->text +=
          ". The cluster may still list it: remove it with `posthorn cluster forget " + self_.name + "`";
      end(*leaves_because_);
    });
  });
}

void schema_replica::on_own_removal() {
  phase_ = ended{};
  standing_.is_removed = true;
  write({standing_}, [this] {
    if (roster_) answer_removals([this](const removal& one) { return one.who == roster_->self; }, {});
    end(refused(std::string{"this node was removed from its cluster"} +
                (roster_ ? "" : std::string{". "} + start_empty_advice)));
    if (roster_ && with_.on_removed) with_.on_removed();
  });
}

void schema_replica::on_outdated() {
  phase_ = ended{};
  standing_.is_outdated = true;
  write({standing_}, [this] {
    on_broken(
        std::string{
            "this node lacks entries that it once acknowledged, so its data directory may be an old copy. "} +
        start_empty_advice);
  });
}

void schema_replica::on_broken(const std::string& why) {
  with_.on_fatal(why);
  end(corrupted(why));
}

}  // namespace posthorn::cluster
