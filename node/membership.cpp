#include "node/membership.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/other_nodes.hpp"
#include "broker/interfaces/transactions.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/telemetry/node_events.hpp"
#include "cluster/discovery/discovery.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/links/probe.hpp"
#include "durable/actor_registry.hpp"
#include "node/config/part_settings.hpp"

#include <algorithm>

namespace posthorn {
namespace {

// Names what is lost with this node: "the queues 'a', 'b' and durable actors". Empty: there is nothing.
std::string residents_of(const broker& running, bool has_heir, bool durable_only) {
  constexpr std::size_t named_max = 5;
  const auto& node = running.context();
  std::vector<std::string> names;
  for (const auto& vhost : running.vhosts()) {
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      const bool is_lost = queue->group == group_id{} ? node.is_home(queue->id) : !has_heir;
      if (!queue->of_actor && is_lost && (!durable_only || (queue->durable && !queue->owner)))
        names.push_back(queue->name);
    });
  }
  std::sort(names.begin(), names.end());
  std::string out;
  for (std::size_t i = 0; i < std::min(named_max, names.size()); ++i)
    out += (i != 0 ? ", " : names.size() == 1 ? "the queue " : "the queues ") + in_quotes(names[i]);
  if (names.size() > named_max) out += " and " + std::to_string(names.size() - named_max) + " more";
  if (has_heir && running.access()->kinds_without_group(node.number).empty()) return out;
  if (const auto actors = node.store.actor_paths(actor_registry::path_of(""), "", 1);
      !actors || !actors->empty())
    out += out.empty() ? "durable actors" : ", and durable actors";
  return out;
}

// Names the exchanges whose delayed messages are lost with this node. Empty if there are none.
std::string delaying_exchanges_of(const broker& running, bool has_heir) {
  constexpr std::size_t named_max = 5;
  std::string out;
  std::size_t count = 0;
  for (const auto& vhost : running.vhosts()) {
    vhost->snapshot()->for_each_exchange([&](const exchange_state& exchange) {
      if (!exchange.delays || !exchange.own_mailbox || (has_heir && exchange.definition.group != group_id{}))
        return;
      const working_port working{*exchange.own_mailbox};
      if (working->is_proxy() || working->ready == 0 || ++count > named_max) return;
      out += (out.empty() ? "" : ", ") + in_quotes(exchange.definition.name);
    });
  }
  return count > named_max ? out + " and " + std::to_string(count - named_max) + " more" : out;
}

error change_under_way() {
  return overloaded("the node is already joining, leaving or stopping: try again in a moment");
}

std::string cannot_join(const std::string& address) {
  return "cannot join " + one_line(address.substr(0, 300)) + ": ";
}

}  // namespace

error no_cluster_settings() {
  return refused(
      "this node has no cluster settings: start it with --cluster HOST:PORT and the cluster's "
      "--cluster-secret-file");
}

result<void> check_probed(const std::string& address, const result<cluster::node_identity>& found,
                          const std::string& own_name) {
  const auto cannot = cannot_join(address);
  if (!found) {
    const bool is_deaf = found.error().detail == error_detail::connection_refused;
    return error{
        found.error().code,
        cannot + found.error().text +
            (is_deaf ? "; check that the node is running, with this port in --cluster and the same secret"
                     : "")};
  }
  if (found->name == own_name)
    return refused(cannot + "that node is also named " + in_quotes(found->name) +
                   ": give this node a different --node-name");
  if (found->cluster == cluster::cluster_id{})
    return overloaded(cannot + "that node is still waiting for its own cluster: try again when it is ready");
  return {};
}

node_membership::node_membership(const settings& chosen, node_log& log, http::run_later later,
                                 std::function<void()> on_change)
    : directory_{chosen.node_data_dir},
      cluster_{cluster_settings_of(chosen)},
      log_{log},
      later_{std::move(later)},
      on_change_{std::move(on_change)} {}

node_membership::~node_membership() {
  if (prober_.joinable()) prober_.join();
}

result<void> node_membership::settle_store() {
  do {
    const auto former = complete_store_change(directory_);
    if (!former) return former.error();
    if (*former) {
      log_.write(log_level::warning,
                 "the node now uses a new store; delete the former store when you no longer need it",
                 {{"former", (*former)->string()}});
    }
    auto read = read_cluster_choice(directory_);
    if (!read) return read.error();
    choice_ = std::move(*read);
  } while (!cluster_ && gives_up_joining("it was started without --cluster"));
  return {};
}

bool node_membership::is_joining() const {
  std::error_code failure;
  return choice_ && !choice_->joins.empty() && !std::filesystem::exists(directory_ / member_file, failure) &&
         !failure;
}

bool node_membership::gives_up_joining(const std::string& why) {
  if (!is_joining()) return false;
  const auto cannot = "the node cannot join " + choice_->joins + ": " + why + "; ";
  if (choice_->was_empty) {
    const auto emptied = put_store_aside(directory_, std::nullopt);
    log_.write(log_level::error, cannot + (emptied ? "it starts as a new node" : emptied.error().text));
    if (emptied) choice_.reset();
    return emptied.has_value();
  }
  const auto decided = decide_store_return(directory_);
  log_.write(log_level::error, cannot + (decided ? "it returns to its former store" : decided.error().text));
  return decided.has_value();
}

result<void> node_membership::prepare(broker_settings& wanted) {
  if (is_forgotten()) {
    log_.write(log_level::warning,
               "the node was removed from its cluster and serves no clients: run `posthorn cluster join "
               "HOST:PORT` to rejoin, or `posthorn cluster leave` to run standalone");
    return {};
  }
  if (!cluster_) return {};
  if (auto checked = cluster::check_credentials(*cluster_); !checked) return checked;
  if (auto checked = cluster::check_discovery(cluster_->discovery); !checked) return checked;
  if (choice_ && choice_->joins.empty()) {
    log_.write(log_level::warning,
               "the node has left its cluster and runs standalone, regardless of its settings: run `posthorn "
               "cluster join HOST:PORT` to rejoin");
    return {};
  }
  // The configured nodes decide which certificates are admitted, also after `cluster join`.
  cluster_->certificate_names = cluster::certificate_names_of(*cluster_);
  if (choice_ && choice_->joins != cluster_choice::by_discovery) cluster_->nodes = {choice_->joins};
  if (choice_ && choice_->ends_standby) cluster_->is_standby = false;
  read_promotion();
  part_ = cluster::cluster_node::prepare(*cluster_, wanted, [this] { on_removed(); });
  return {};
}

void node_membership::serve(broker& running) {
  broker_ = &running;
  if (part_ == nullptr) return;
  part_->serve(running);
  tell_of_standby();
}

void node_membership::reload_certificates() {
  if (part_ == nullptr || cluster_->certificate.empty() || is_changing()) return;
  if (const auto loaded = part_->reload_certificates(); !loaded) {
    return log_.write(log_level::error,
                      "SIGHUP: keeping the current cluster certificate: " + loaded.error().text);
  }
  keep_event(broker_->context(), "settings", "cluster.certificate", "reloaded");
  log_.write(log_level::info, "SIGHUP: cluster certificate reloaded; new links between nodes use it");
}

std::string node_membership::address() const {
  if (part_ == nullptr) return {};
  const auto all = part_->group().members();
  const auto* self = all->find(all->self);
  return self != nullptr ? self->address : std::string{};
}

result<bool> node_membership::record_change() {
  if (is_removed_) next_ = choice_after_removal();
  if (!next_ && promotion_) {
    if (const auto decided = record_promotion(); !decided) return decided.error();
    return true;
  }
  if (!next_) return false;
  if (const auto decided = decide_store_change(directory_, *next_, *broker_->access()); !decided)
    return decided.error();
  return true;
}

// Another member that keeps queues takes this node's replicas.
bool node_membership::has_heir() const {
  if (part_ == nullptr) return false;
  const auto all = part_->group().members();
  return std::any_of(all->members.begin(), all->members.end(),
                     [&](const auto& one) { return one.keeps_queues && one.number != all->self; });
}

std::optional<node_standing> node_membership::standing_if_stopped() const {
  if (!stops_app_) return std::nullopt;
  node_standing out{broker_->access(), {}, residents_of(*broker_, has_heir(), /*durable_only=*/true)};
  if (const auto all = part_ != nullptr ? part_->group().members() : nullptr; all && all->members.size() > 1)
    out.shared_cluster = all->cluster;
  return out;
}

void node_membership::stop_app(std::function<void(const result<void>&)> answer) {
  if (is_changing()) return answer(change_under_way());
  stops_app_ = true;
  answer({});
  on_change_();
}

result<void> node_membership::may_join() const {
  if (!cluster_) return no_cluster_settings();
  // A standby has nothing that its cluster needs.
  if (is_standby()) return {};
  if (part_ != nullptr && part_->group().members()->members.size() > 1)
    return refused("this node is already in a cluster with other nodes: run `posthorn cluster leave` first");
  if (const auto own = residents_of(*broker_, /*has_heir=*/false, /*durable_only=*/false); !own.empty()) {
    return refused("this node has " + own +
                   ", but a node must be empty to join: delete them, or let the other nodes join this one");
  }
  return {};
}

void node_membership::join(const std::string& address, outcome answer) {
  if (is_changing()) return answer(change_under_way());
  if (const auto allowed = may_join(); !allowed) return answer(allowed.error());
  asked_ = std::move(answer);
  if (prober_.joinable()) prober_.join();  // It has given its answer.
  prober_ = std::thread{[this, address] {
    later_([this, address, found = cluster::probe(*cluster_, address)] { on_probed(address, found); });
  }};
}

void node_membership::on_probed(const std::string& address, const result<cluster::node_identity>& found) {
  if (found && part_ != nullptr && found->cluster == part_->group().members()->cluster)
    return refuse(refused(cannot_join(address) +
                          (is_standby() ? "this node is already a standby of that cluster"
                                        : "that is this node itself; name a node of the other cluster")));
  if (const auto fits = check_probed(address, found, broker_->node_name()); !fits)
    return refuse(fits.error());
  // Clients and other nodes went on meanwhile.
  if (const auto allowed = may_join(); !allowed) return refuse(allowed.error());
  log_.write(log_level::info, "the node is stopping to join the cluster of " + address);
  change_to({address});
}

void node_membership::leave(bool is_forced, outcome answer) {
  if (is_changing()) return answer(change_under_way());
  if (is_forgotten()) {
    asked_ = std::move(answer);
    return change_to({});
  }
  if (part_ == nullptr) return answer(refused("this node is standalone: there is no cluster to leave"));
  const bool has_heir = this->has_heir();
  if (const auto own = residents_of(*broker_, has_heir, /*durable_only=*/true); !is_forced && !own.empty()) {
    return answer(
        refused("this node has " + own +
                ", which would be lost with all messages: delete them, or leave with --force (?force=true)"));
  }
  if (const auto own = delaying_exchanges_of(*broker_, has_heir); !is_forced && !own.empty()) {
    return answer(refused("only this node has the delayed messages of " + own +
                          ": wait for them, cancel them, or leave with --force (?force=true)"));
  }
  if (!is_forced && part_->outbox_count() != 0) {
    return answer(
        refused("this node has messages waiting for other nodes, which would be lost: start those nodes, or "
                "leave with --force (?force=true)"));
  }
  asked_ = std::move(answer);
  part_->network().post([this, has_heir, is_forced] {
    if (!has_heir || is_standby() || part_->groups().figures().empty()) return finish_transactions(is_forced);
    part_->vacate([this, is_forced](const result<void>& done) {
      if (done) return finish_transactions(is_forced);
      refuse_to_leave(done.error());
    });
  });
}

void node_membership::finish_transactions(bool is_forced) {
  broker_->context().transaction_manager->begin_leaving([this, is_forced](bool are_finished) {
    if (are_finished || is_forced) return part_->network().post([this] { remove_self(); });
    refuse_to_leave(
        refused("this node coordinates unfinished transactions, which would be split: see `posthorn "
                "transactions list`, or leave with --force (?force=true)"));
  });
}

void node_membership::refuse_to_leave(const error& why) {
  broker_->context().transaction_manager->cancel_leaving();
  later_([this, why] { refuse(why); });
}

// Runs on the cluster's thread.
void node_membership::remove_self() {
  was_asked_to_leave_ = true;
  const auto all = part_->group().members();
  if (all->members.size() == 1) return on_removed();
  part_->group().remove(all->self, [this](const result<void>& done) {
    if (done) return on_removed();
    refuse_to_leave(done.error());
  });
}

// Runs on the cluster's thread.
void node_membership::on_removed() {
  if (is_removed_.exchange(true)) return;
  log_.write(log_level::warning,
             "the node is no longer a member of its cluster, and continues with a new store");
  later_([this] { change_to(choice_after_removal()); });
}

// A load balancer may still list a node that was forgotten, so only one that has asked to leave serves alone.
cluster_choice node_membership::choice_after_removal() const {
  if (was_asked_to_leave_) return {};
  if (cluster_->discovery.forget_after.count() != 0) return {cluster_choice::by_discovery};
  return {.is_forgotten = true};
}

void node_membership::refuse(const error& why) {
  if (const auto answer = std::exchange(asked_, nullptr)) answer(why);
}

void node_membership::change_to(cluster_choice next) {
  next_ = std::move(next);
  std::error_code ignored;
  if (const auto answer = std::exchange(asked_, nullptr))
    answer(
        std::filesystem::absolute(place_for_former_store(directory_), ignored).lexically_normal().string());
  on_change_();
}

}  // namespace posthorn
