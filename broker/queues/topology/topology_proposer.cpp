#include "broker/queues/topology/topology_proposer.hpp"

#include "base/fault_injection.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/topology/vhost_topics.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/selector.hpp"
#include "mailbox/routing/topics.hpp"

#include <utility>

namespace posthorn {

namespace {

// One proposal stands for so many commands of an import, so that others wait for no more than a step.
constexpr std::size_t imported_at_once_max = 128;

refusal undecided(const error& why) { return {refusal::kind::resource_error, why.text}; }

void reply_to_asker(const connection_actor& asker, reply what) {
  if (asker) caf::anon_send(asker, std::move(what));
}

}  // namespace

void topology_proposer::propose(topology_proposal what, open_proposal waiting) {
  what.vhost = port_.name();
  node_.schema->propose(std::move(what), [weak = port_.weak_from_this()](outcomes decided) {
    if (const auto port = weak.lock()) port->post(proposal_answered{std::move(decided)});
  });
  open_.push_back(std::move(waiting));
}

void topology_proposer::on(const proposal_answered& answered) {
  expects(!open_.empty(), "only a proposal is answered");
  in_hand_ = std::move(open_.front());
  open_.pop_front();
  std::visit([&](auto& waiting) { finish(waiting, answered.outcomes); }, *in_hand_);
  in_hand_.reset();
}

// Declarations and removals may be repeated. An import may not, since it has counted what it has done.
std::optional<vhost_message> topology_proposer::take_interrupted() {
  auto left = std::exchange(in_hand_, std::nullopt);
  if (!left) return std::nullopt;
  if (auto* asked = std::get_if<topology_request>(&*left)) return std::move(*asked);
  if (auto* repeated = std::get_if<repeated_request>(&*left)) return std::move(repeated->what);
  if (auto* removal = std::get_if<queue_removal>(&*left)) return std::move(*removal);
  if (auto* released = std::get_if<release_owner>(&*left)) return std::move(*released);
  if (const auto* import = std::get_if<running_import>(&*left); import != nullptr && import->what.when_done)
    import->what.when_done(refused("vhost '" + port_.name() + "' failed during the import: import again"));
  return std::nullopt;
}

// --- commands ---------------------------------------------------------------------------------------------------

void topology_proposer::on(topology_request asked) {
  complete(asked.command);
  fault_site("vhost.proposing", port_.name());
  if (!askers_.contains(asked.from) && !is_about_a_leaving_queue(asked.command)) {
    if (const auto outcome = try_out(asked.command); !outcome.has_changed) {
      if (outcome.refused || node_.schema->is_shown_everywhere()) return answer(asked, outcome);
      return propose({}, repeated_request{std::move(asked)});
    }
  }
  askers_.insert(asked.from);
  topology_proposal what{.commands = {asked.command}};
  propose(std::move(what), std::move(asked));
}

void topology_proposer::finish(topology_request& asked, const outcomes& decided) {
  askers_.erase(askers_.find(asked.from));
  answer(asked, decided ? decided->at(0) : command_outcome{undecided(decided.error())});
}

void topology_proposer::finish(repeated_request& asked, const outcomes&) { answer(asked.what, {}); }

void topology_proposer::answer(const topology_request& asked, const command_outcome& outcome) {
  reply what{asked.token, done{}};
  if (outcome.refused) {
    what.what = *outcome.refused;
  } else if (const auto* declared = std::get_if<declare_queue>(&asked.command)) {
    node_.figures.add(node_event::queue_declared);
    if (outcome.has_changed) node_.figures.add(node_event::queue_created);
    const auto where = port_.snapshot();
    const auto* queue = where->find_queue(declared->name);
    what.what = queue_declared{queue != nullptr ? *queue : actor_named(declared->name), outcome.has_changed};
  }
  fault_site("vhost.answering", port_.name());
  reply_to_asker(asked.from, std::move(what));
}

// Queues come before actors of the same name.
queue_ptr topology_proposer::actor_named(const std::string& name) const {
  if (node_.actors_vhost.lock().get() != &port_) return nullptr;
  const auto where = port_.snapshot();
  if (const auto* found = where->find_queue(name)) return (*found)->of_actor ? *found : nullptr;
  return node_.durable->definition_of(name);
}

void topology_proposer::complete(topology_command& command) const {
  if (auto* declare = std::get_if<declare_queue>(&command)) {
    if (const auto actor = actor_named(declare->name)) declare->actor = actor->id;
  } else if (auto* binding = std::get_if<bind>(&command)) {
    if (binding->arguments.find(selector_argument) != std::string::npos) binding->selects = true;
    if (binding->kind == destination_kind::queue && actor_named(actor_to_bind(*binding)))
      binding->actor = std::make_shared<const queue_definition>(actor_placeholder(binding->destination));
  } else if (auto* exchange = std::get_if<declare_exchange>(&command)) {
    choose_topic_ids(*exchange, node_);
  }
}

command_outcome topology_proposer::try_out(const topology_command& command) const {
  topology copy{*port_.snapshot()};
  topology::changes changes;
  auto refused = decide(copy, node_.access->snapshot()->find_vhost(port_.name()).get(), command, changes);
  return {std::move(refused), !changes.empty()};
}

// A client that connects again finds its queue gone, and declares it anew, as on a node alone.
bool topology_proposer::is_about_a_leaving_queue(const topology_command& command) const {
  const auto* declare = std::get_if<declare_queue>(&command);
  const auto where = port_.snapshot();
  const auto* found = declare != nullptr ? where->find_queue(declare->name) : nullptr;
  if (found == nullptr) return false;
  return leaving_.contains((*found)->id) || ((*found)->owner && releasing_.contains(*(*found)->owner));
}

// --- removals ---------------------------------------------------------------------------------------------------

void topology_proposer::on(queue_removal asked) {
  const auto id = asked.command.id;
  if (!leaving_.contains(id)) bin_entries_.erase(id);
  if (asked.command.into_bin) bin_entries_.try_emplace(id, asked.command.into_bin);
  leaving_.insert(id);
  topology_proposal what{.removals = {{id, asked.command.name}}};
  propose(std::move(what), std::move(asked));
}

// A queue that is removed has heard of that when its vhost followed.
void topology_proposer::finish(queue_removal& asked, const outcomes& decided) {
  leaving_.erase(leaving_.find(asked.command.id));
  if (decided) {
    bin_entries_.erase(asked.command.id);
    return reply_to_asker(asked.from, {0, done{}});
  }
  asked.queue->post(queue_not_removed{undecided(decided.error())});
  reply_to_asker(asked.from, {0, undecided(decided.error())});
}

std::shared_ptr<const trash_entry> topology_proposer::take_bin_entry(mailbox_id queue) {
  auto found = bin_entries_.extract(queue);
  return found ? std::move(found.mapped()) : nullptr;
}

// It is proposed even without queues, since a declaration that has failed may still be made.
void topology_proposer::on(release_owner asked, bool has_queues) {
  if (!has_queues && !askers_.contains(asked.from))
    reply_to_asker(std::exchange(asked.from, {}), {asked.token, done{}});
  releasing_.insert(asked.owner);
  topology_proposal what{.released = {asked.owner}};
  propose(std::move(what), std::move(asked));
}

// The connection may close in either case: nobody else can reach its queues.
void topology_proposer::finish(release_owner& asked, const outcomes& decided) {
  releasing_.erase(releasing_.find(asked.owner));
  reply_to_asker(asked.from, {asked.token, done{}});
  if (!decided) unreleased_.push_back(asked.owner);
  release_again();
}

void topology_proposer::release_again() {
  if (unreleased_.empty() || std::exchange(is_releasing_again_, true)) return;
  const auto owners = std::exchange(unreleased_, {});
  propose({.released = owners}, late_release{owners});
}

void topology_proposer::finish(late_release& late, const outcomes& decided) {
  is_releasing_again_ = false;
  if (!decided) unreleased_.insert(unreleased_.end(), late.owners.begin(), late.owners.end());
  release_again();
}

// --- imports ----------------------------------------------------------------------------------------------------

void topology_proposer::on(import_topology asked) {
  go_on(std::get<running_import>(in_hand_.emplace(running_import{std::move(asked)})));
  in_hand_.reset();
}

// A file whose contents are all there makes only empty proposals, which need no majority.
void topology_proposer::go_on(running_import& import) {
  auto& commands = import.what.commands;
  if (import.next == commands.size()) {
    if (const auto done = std::exchange(import.what.when_done, nullptr)) done(std::move(import.refused));
    return;
  }
  topology_proposal what{.is_import = true};
  import.proposed.clear();
  for (std::size_t n = 0; n < imported_at_once_max && import.next < commands.size(); ++n, ++import.next) {
    auto& command = commands[import.next];
    if (is_there(*port_.snapshot(), command)) continue;
    complete(command);
    if (what.commands.empty()) {
      const auto outcome = try_out(command);
      if (outcome.refused) import.refused.push_back(described(command) + ": " + outcome.refused->text);
      if (!outcome.has_changed) continue;
    }
    what.commands.push_back(command);
    import.proposed.push_back(import.next);
  }
  propose(std::move(what), std::move(import));
}

void topology_proposer::finish(running_import& import, const outcomes& decided) {
  if (!decided) {
    if (const auto done = std::exchange(import.what.when_done, nullptr)) done(decided.error());
    return;
  }
  for (std::size_t i = 0; i < import.proposed.size(); ++i) {
    if (const auto& refused = decided->at(i).refused)
      import.refused.push_back(described(import.what.commands[import.proposed[i]]) + ": " + refused->text);
  }
  go_on(import);
}

}  // namespace posthorn
