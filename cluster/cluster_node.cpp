#include "cluster/cluster_node.hpp"

#include "access/access_record.hpp"
#include "base/exception_text.hpp"
#include "base/master_keys.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/causal_stamps.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "cluster/actors/remote_actors.hpp"
#include "cluster/adoption/adoptions.hpp"
#include "cluster/adoption/conversions.hpp"
#include "cluster/calls/member_calls.hpp"
#include "cluster/clock/clock_watch.hpp"
#include "cluster/consensus/schema_replica.hpp"
#include "cluster/consensus/stored_roster.hpp"
#include "cluster/discovery/discovery.hpp"
#include "cluster/failover/failover.hpp"
#include "cluster/gateway_relay.hpp"
#include "cluster/leads/node_leaderships.hpp"
#include "cluster/links/periodic_work.hpp"
#include "cluster/node_environment.hpp"
#include "cluster/queues/outbox.hpp"
#include "cluster/queues/remote_queues.hpp"
#include "cluster/recovery/recoveries.hpp"
#include "cluster/schema/key_reports.hpp"
#include "cluster/schema/shared_schema.hpp"
#include "cluster/standby/node_stamps.hpp"
#include "cluster/standby/promotion.hpp"
#include "cluster/standby/standby_watch.hpp"
#include "cluster/store/stored_replicas.hpp"
#include "cluster/succession/successions.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>
#include <fstream>
#include <future>
#include <set>

namespace posthorn::cluster {

namespace {

// A member that starts again waits so long for a majority, and then serves what its store has.
constexpr std::chrono::seconds majority_wait_max{3};
constexpr std::chrono::days certificate_warning_time{14};

// Whether the store has anything that a new one has not, and that would be lost if it took another node's schema.
bool has_content(const node_context& node, const recovered_store& recovered) {
  const auto is_own = [](const access_record& record) {
    if (record.name == record_name(record_kind::vhost, "/"))
      return record.text->find("policies") != std::string::npos;
    return record.name != record_name(record_kind::user, "guest") && record.name.front() != record_kind::node;
  };
  const auto actors = node.store.actor_paths(actor_registry::path_of(""), "", 1);
  return !recovered.vhosts.empty() || !recovered.bin.empty() || !actors || !actors->empty() ||
         std::any_of(recovered.access.begin(), recovered.access.end(), is_own);
}

std::size_t founder_count_of(const cluster_settings& settings) {
  if (settings.nodes.empty() && !settings.discovery.source.empty()) return settings.discovery.expected_nodes;
  return std::set(settings.nodes.begin(), settings.nodes.end()).size();
}

result<void> mark_as_member(const std::filesystem::path& file) {
  if (!std::ofstream{file}) return overloaded("cannot create " + file.string() + ": is the disk full?");
  return sync_directory(file.parent_path());
}

class running_member final : public cluster_node, public other_nodes {
public:
  running_member(cluster_settings cluster, const broker_settings& settings, std::function<void()> on_removed,
                 std::shared_ptr<node_environment> around)
      : settings_{with_address_of_pod(std::move(cluster))},
        name_{settings.node_name},
        directory_{settings.data_directory},
        memory_max_{settings.memory_high_watermark},
        on_removed_{std::move(on_removed)},
        around_{std::move(around)} {}

  [[nodiscard]] result<void> may_migrate() const override {
    if (std::error_code unknown; !std::filesystem::exists(directory_ / member_file, unknown) && !unknown)
      return {};
    return check_stored_roster(directory_);
  }

  result<void> join(node_context& node, const recovered_store& recovered) override {
    log_ = [log = node.log](severity how, const std::string& text) {
      log(static_cast<node_context::severity>(how), text);
    };
    std::error_code unknown;
    was_member_ = std::filesystem::exists(directory_ / member_file, unknown);
    if (auto made = make_parts(node, recovered); !made) return made;
    node_ = &node;
    note_certificate_expiry();
    if (auto started = start_discovery(); !started) return started;
    if (on_waiting) on_waiting();
    links_->start();
    is_running_ = true;
    if (auto joined = around_->await(is_member_.get_future()); !joined) return joined;
    node.number = group_->members()->self;
    node.incarnation = links_->self().incarnation;
    node.schema = &schema_->for_actors();
    node.groups = leads_.get();
    node.calls = calls_.get();
    return was_member_ ? result<void>{} : mark_as_member(directory_ / member_file);
  }

  void begin_serving(broker& running, std::function<void()> on_ready) override {
    serves_ = true;
    worker_hub_ = node_->actors->workers();
    worker_hub_->set_links(worker_relay_.get());
    actors_ = remote_actors::start(*links_, *group_, *groups_, running);
    has_actors_ = true;
    links_->post([this, &running, told = std::move(on_ready)] {
      on_ready_ = told;
      try {
        attach_parts(running);
      } catch (...) {
        links_->contain_exception("the start fails");
        node_->on_fatal("the cluster's parts cannot start: " + current_exception_text());
      }
    });
  }

  void stop() override {
    if (!std::exchange(is_running_, false)) return;
    if (actors_) actors_->stop();
    if (serves_) hand_leads_over();
    links_->stop();
    if (worker_hub_) worker_hub_->set_links(nullptr);
    if (discovery_) discovery_->stop();
    failover_->detach();
    leads_->detach();
    queues_->detach();
    adoptions_->detach();
    conversions_->detach();
    schema_->detach();
  }
  void let_go() override {
    if (leads_) leads_->let_go();  // a start that fails early has made none
  }

  void vacate(std::function<void(const result<void>&)> done) override {
    schema_->let_groups_move([this, done = std::move(done)](const result<void>& how) {
      if (!how) return done(how);
      groups_->vacate(done);
    });
  }

  [[nodiscard]] recovery_commands& recovery() noexcept override { return *recoveries_; }
  [[nodiscard]] successions& successors() noexcept override { return *successions_; }
  void set_standings(std::map<node_number, node_standing> all) override {
    std::vector<node_number> drained;
    for (const auto& [number, one] : all) {
      if (one.is_drained) drained.push_back(number);
    }
    schema_->avoid(drained);
    group_->avoid(std::move(drained));
    groups_->set_standings(std::move(all));
  }
  void choose_replicas(std::map<group_id, std::vector<std::string>> chosen,
                       std::function<void(const result<void>&)> done) override {
    schema_->choose_replicas(std::move(chosen), std::move(done));
  }

  [[nodiscard]] const cluster_settings& settings() const noexcept override { return settings_; }
  [[nodiscard]] links& network() noexcept override { return *links_; }
  [[nodiscard]] schema_group& group() noexcept override { return *group_; }
  [[nodiscard]] journal_groups& groups() noexcept override { return *groups_; }
  [[nodiscard]] standby_watch& standbys() noexcept override { return *standbys_; }
  [[nodiscard]] remote_actors& actors() noexcept override { return *actors_; }
  [[nodiscard]] result<std::vector<std::string>> select_actors(const actor_selection& which) override {
    return has_actors_ ? actors_->select(which) : other_nodes::select_actors(which);
  }
  void search_runs(node_number at, const std::string& query,
                   const std::function<void(result<std::string>)>& done) override {
    has_actors_ ? actors_->search_runs(name_of(at), query, done) : other_nodes::search_runs(at, query, done);
  }
  [[nodiscard]] std::optional<std::chrono::milliseconds> clock_skew_of(node_number member) const override {
    return clocks_->skew_of(member);
  }
  result<void> reload_certificates() override {
    auto loaded = links_->reload_certificates(settings_);
    if (loaded) note_certificate_expiry();
    return loaded;
  }
  [[nodiscard]] std::uint64_t schema_index() const noexcept override { return schema_->followed_index(); }
  [[nodiscard]] std::uint64_t outbox_count() const noexcept override { return queues_->outboxes().waiting; }
  [[nodiscard]] std::optional<discovery_figures> discovered() const noexcept override {
    return discovery_ ? std::optional{discovery_->figures()} : std::nullopt;
  }
  void hold_outboxes(bool is_held) noexcept override { queues_->outboxes().is_held = is_held; }

  [[nodiscard]] std::string name_of(node_number node) const override {
    const auto all = group_->members();
    const auto* found = all->find(node);
    return found != nullptr ? found->name : std::string{};
  }
  [[nodiscard]] bool is_up(node_number node) const override { return queues_->is_up(node); }
  void forward(std::vector<proxied_message> messages) override {
    const auto is_replicated = [](const proxied_message& one) { return one.to->is_replicated(); };
    if (std::all_of(messages.begin(), messages.end(), is_replicated))
      return failover_->forward(std::move(messages));
    std::vector<proxied_message> replicated, others;
    for (auto& one : messages) (is_replicated(one) ? replicated : others).push_back(std::move(one));
    if (!replicated.empty()) failover_->forward(std::move(replicated));
    queues_->forward(std::move(others));
  }
  void answer(node_number at, std::string address, envelope_ptr message) override {
    queues_->answer(at, {std::move(address), std::move(message)});
  }
  [[nodiscard]] std::unique_ptr<mailbox_logic> make_outbox(queue_port& port,
                                                           const recovered_mailbox& recovered) override {
    return cluster::make_outbox(port, recovered, queues_->outboxes());
  }
  void find_stalled_outboxes(const node_context& node, std::vector<problem>& out) const override {
    queues_->outboxes().stalled->find_problems(node, out);
  }
  [[nodiscard]] gateway_links* gateways() noexcept override { return gateways_.get(); }
  [[nodiscard]] gateway_links* kafka_gateways() noexcept override { return kafka_gateways_.get(); }
  void list_keys(std::vector<member_keys>& out) const override { key_reports_->list(out); }

private:
  [[nodiscard]] cluster_outline outline() const {
    auto host = address_.substr(0, address_.rfind(':'));
    if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
    cluster_outline made{std::to_string(group_->members()->cluster.value), std::move(host), settings_.zone};
    for (const auto& one : groups_->figures()) {
      for (const auto& replica : one.replicas) {
        if (replica.votes) made.voters[one.id].push_back(replica.node);
        if (replica.is_behind) made.behind.emplace(one.id, replica.node);
      }
    }
    return made;
  }

  result<void> make_parts(node_context& node, const recovered_store& recovered) {
    if (auto promoted = complete_promotion(directory_, name_, settings_, node.store.replicas().writer(),
                                           node.clock.date());
        !promoted)
      return promoted;
    auto directory = around_->open_directory(directory_, name_);
    if (!directory) return directory.error();
    log_directory_ = *directory;
    auto opened = around_->open_links(settings_, identity_of(**directory), log_);
    if (!opened) return opened.error();
    links_ = std::move(*opened);
    links_->listen_to_failures(
        {.on_exception = [&node](const std::string& line) { report_contained_exception(node, line); },
         .on_work_lost = [this] { on_work_lost(); }});
    schema_ = shared_schema::make(*links_, log_, settings_, &node.store.keys());
    queues_ = std::make_unique<remote_queues>(node, *links_, *schema_);
    const auto writer = around_->start_writer(*directory, *links_, log_, node.on_fatal);
    schema_group::parts with{.network = *links_,
                             .machine = *schema_,
                             .directory = *directory,
                             .self = links_->self(),
                             .settings = settings_,
                             .has_content = has_content(node, recovered),
                             .log = log_,
                             .on_member = [this](const result<void>& how) { is_member_.set_value(how); },
                             .on_removed = [this] { on_removed(); },
                             .on_fatal = node.on_fatal,
                             .master_keys = node.store.keys().masters()->ids()};
    group_ = std::make_unique<schema_replica>(
        std::move(with), writer, around_->draw_seed(),
        replica_settings{.slows_when_quiet = around_->limits().slows_when_quiet});
    schema_->use(*group_, [this](node_number other) { return groups_->hears(other); });
    address_ = links_->self().address;
    gateways_ = std::make_unique<gateway_relay>(*links_, topic::gateways, [this] { return outline(); });
    kafka_gateways_ = std::make_unique<gateway_relay>(*links_, topic::kafka, [this] { return outline(); });
    worker_relay_ = std::make_unique<gateway_relay>(*links_, topic::workers, [this] { return outline(); });
    clocks_ = std::make_unique<clock_watch>(*links_, *group_, node.clock, log_,
                                            [&node] { node.has_unreported_timers = true; });
    key_reports_ = std::make_unique<key_reports>(node, *links_, *group_);
    replicas_ = make_replica_store(node, *links_, around_->store_limits());
    auto limits = around_->limits();
    limits.defect = node.faults.in_cluster;
    // While a member is down, these entries alone must not raise the memory alarm of a small node.
    if (memory_max_ != 0)
      limits.trailing_size_max = std::min<std::size_t>(limits.trailing_size_max, memory_max_ / 8);
    limits.founder_count = founder_count_of(settings_);
    if (settings_.spreads) limits.spread_after = settings_.spread_after;
    groups_ = make_journal_groups(
        {.network = *links_,
         .store = *replicas_,
         .members = [this] { return group_->members(); },
         .directory = *directory,
         .writer = writer,
         .seed = around_->draw_seed(),
         .log = log_,
         .on_fatal = node.on_fatal,
         .settings = std::move(limits),
         .may_take_copy =
             [this](group_id group) {
               return adoptions_->may_take_copy(group) && recoveries_->may_take_copy(group) &&
                      successions_->may_take_copy(group);
             },
         .queue_count = [this](group_id group) { return schema_->queue_count(group); },
         .awaits_causes = [this](
                              group_id group,
                              const change_ptr& change) { return standbys_->awaits_causes(group, change); }});
    stamps_ = std::make_unique<node_stamps>(node_stamps::parts{node, *links_, *group_, *schema_, *groups_});
    node.stamps = stamps_.get();
    schema_->on_groups([this](std::vector<group_definition> all) { groups_->define(std::move(all)); });
    leads_ = std::make_unique<node_leaderships>(leader_journal::parts{node, *links_, *groups_, *replicas_},
                                                *schema_, queues_->addresses(), recovered);
    adoptions_ = std::make_unique<adoptions>(adoptions::parts{node, *links_, *schema_, *groups_, *replicas_});
    conversions_ =
        std::make_unique<conversions>(conversions::parts{node, *links_, *schema_, *group_, *groups_});
    recoveries_ = std::make_unique<recoveries>(recoveries::parts{node, *links_, *schema_, *group_, *groups_,
                                                                 *replicas_, *leads_, queues_->addresses()});
    successions_ = std::make_unique<successions>(successions::parts{
        node, *links_, *schema_, *group_, *groups_, *replicas_, *leads_, *recoveries_, directory_});
    failover_ = std::make_unique<failover>(node, *links_, *schema_, *groups_, *leads_);
    make_calls(node);
    standbys_ = std::make_unique<standby_watch>(
        standby_watch::parts{*links_, *group_, *schema_, *groups_, directory_, node.clock.date(), log_});
    return {};
  }

  void make_calls(const node_context& node) {
    const auto stamp = [&node] {
      node.stamps->enable();
      return node.stamps->stamp();
    };
    calls_ = std::make_unique<member_calls>(
        member_calls::parts{.network = *links_,
                            .incarnation = links_->self().incarnation,
                            .known_index = [this] { return schema_->known_index(); },
                            .followed_index = [this] { return schema_->followed_index(); },
                            .self = [&node] { return node.number; },
                            .leader_of = [this](group_id group) { return groups_->leader_of(group); },
                            .is_in_backup = [this] { return queues_->outboxes().is_held.load(); },
                            .stamp = stamp,
                            .hear = [&node](std::string_view stamp) { node.stamps->hear(stamp); }});
    schema_->on_followed([this] { calls_->release_early_requests(); });
  }

  void note_certificate_expiry() const {
    const auto end = links_->certificate_expires_at();
    node_->cluster_certificate_ends_at = end;
    const std::chrono::milliseconds left{end - node_->clock.date()};
    if (end == 0 || left >= certificate_warning_time) return;
    const auto days = std::chrono::duration_cast<std::chrono::days>(left).count();
    log_(severity::warning,
         "the cluster certificate " + settings_.certificate.string() + " or its issuer " +
             (left.count() < 0 ? "has expired" : "expires in " + std::to_string(days) + " days") +
             ": replace the files, and send the node SIGHUP");
  }

  result<void> start_discovery() {
    if (settings_.discovery.source.empty()) return {};
    auto started = discovery::start(
        {*links_, *group_, *groups_, links_->self(), settings_.discovery, log_,
         [this](auto addresses) { group_->on_discovered(std::move(addresses)); },
         [this](node_number one) { return schema_->for_actors().present_members().contains(one); }});
    if (!started) return started.error();
    discovery_ = std::move(*started);
    return {};
  }

  void hand_leads_over() {
    const auto done = std::make_shared<std::promise<result<void>>>();
    auto answer = done->get_future();
    links_->post([this, done] {
      handed_over_ = done;
      schema_->release_lease();
      failover_->finish([this] { groups_->retire([this] { end_hand_over(); }); });
    });
    (void)around_->await(std::move(answer));
  }

  // The following run on the cluster's thread.

  void attach_parts(broker& running) {
    queues_->attach(running);
    adoptions_->attach(running);
    schema_->attach(running, [this] { end_waiting(); });
    clocks_->serve();
    key_reports_->serve();
    links_->serve();
    leads_->serve();
    groups_->serve();
    conversions_->serve(running);
    recoveries_->serve(running);
    standbys_->serve(running);
    if (is_removed_) end_waiting();
    run_periodically(*links_, std::chrono::seconds{1}, "the log check", [this] { watch_log(*node_); });
    run_periodically(*links_, std::chrono::seconds{1}, "the progress check", [this] {
      watch_progress();
      conversions_->on_tick();
    });
    watch_log(*node_);
    if (was_member_) links_->after(majority_wait_max, [this] { go_on_without_majority(); });
  }

  void on_work_lost() {
    groups_->restart_all();
    end_hand_over();
  }
  // `stop` waits for this, also if an exception has interrupted the hand-over.
  void end_hand_over() {
    if (const auto done = std::exchange(handed_over_, nullptr)) done->set_value({});
  }

  // Until the log has its write, neither acknowledgements nor votes of this node are durable.
  void watch_log(node_context& node) {
    const std::string path = "/cluster/log";
    if (!log_directory_->is_waiting()) {
      node.problems.end(problem_kind::journal, path);
    } else {
      node.problems.begin(problem_kind::journal, path,
                          "the disk is full, and the cluster's log cannot be written", node.clock.date());
    }
  }

  void watch_progress() {
    auto ended = std::exchange(listed_, {});
    const auto list = [&](problem_kind what, const std::string& path, const std::string& reason) {
      listed_[{what, path}] = reason;
      if (const auto before = ended.extract({what, path}); before && before.mapped() == reason) return;
      node_->problems.begin(what, path, reason, node_->clock.date());
      log_(severity::warning, path + ": " + reason);
    };
    for (const auto& group : groups_->figures()) {
      if (!group.obstacle.empty())
        list(problem_kind::stalled, "/cluster/groups/" + std::to_string(group.id.value), group.obstacle);
    }
    for (const auto& link : links_->figures()) {
      if (link.relayed_by.empty()) continue;
      list(problem_kind::link_relayed, "/cluster/links/" + link.peer.name,
           "the link from '" + name_ + "' to '" + link.peer.name + "' is cut, and '" + link.relayed_by +
               "' relays its traffic");
    }
    for (const auto& [key, reason] : ended) node_->problems.end(key.first, key.second);
  }

  void on_removed() {
    is_removed_ = true;
    if (on_removed_) on_removed_();
    end_waiting();
  }
  void end_waiting() {
    if (!on_ready_ || std::exchange(has_waited_, true)) return;
    // Its first clients shall find the queues of every node that runs.
    links_->post([this] { await_sessions(links_->now() + std::chrono::seconds{1}); });
  }
  void go_on_without_majority() {
    if (std::exchange(has_waited_, true)) return;
    log_(severity::warning,
         "no majority of the cluster is reachable: the node serves the queues that it can reach, and rejects "
         "metadata changes until more nodes are running");
    on_ready_();
  }

  // A member with which there is a session is up in a moment, unless it still reads its store.
  void await_sessions(std::chrono::milliseconds deadline) {
    const auto all = group_->members();
    const auto sessions = links_->figures();
    const bool some_come = std::any_of(all->members.begin(), all->members.end(), [&](const member& one) {
      return !one.is_standby && !is_up(one.number) &&
             std::any_of(sessions.begin(), sessions.end(),
                         [&](const auto& s) { return s.peer.store == one.store; });
    });
    if (!some_come || links_->now() >= deadline) return on_ready_();
    links_->after(std::chrono::milliseconds{2}, [this, deadline] { await_sessions(deadline); });
  }

  const cluster_settings settings_;
  const std::string name_;
  const std::filesystem::path directory_;
  const std::uint64_t memory_max_;  // 0 if there is no limit
  const std::function<void()> on_removed_;
  const std::shared_ptr<node_environment> around_;
  logger log_;
  std::string address_;
  node_context* node_ = nullptr;
  // These belong to the thread that starts and stops the broker.
  bool was_member_ = false, is_running_ = false, serves_ = false;
  // These belong to the cluster's thread.
  bool has_waited_ = false, is_removed_ = false;
  std::map<std::pair<problem_kind, std::string>, std::string> listed_;  // the reasons of `watch_progress`
  std::promise<result<void>> is_member_;
  std::function<void()> on_ready_;
  std::shared_ptr<std::promise<result<void>>> handed_over_;

  std::shared_ptr<cluster_directory> log_directory_;
  std::unique_ptr<tcp_links> links_;
  std::unique_ptr<shared_schema> schema_;
  std::unique_ptr<remote_queues> queues_;
  std::unique_ptr<schema_replica> group_;
  std::unique_ptr<gateway_relay> gateways_, kafka_gateways_, worker_relay_;
  std::shared_ptr<workers::worker_hub> worker_hub_;
  std::unique_ptr<clock_watch> clocks_;
  std::unique_ptr<key_reports> key_reports_;
  std::unique_ptr<replica_store> replicas_;
  std::unique_ptr<journal_groups> groups_;
  std::unique_ptr<node_stamps> stamps_;
  std::unique_ptr<discovery> discovery_;
  std::unique_ptr<node_leaderships> leads_;
  std::unique_ptr<adoptions> adoptions_;
  std::unique_ptr<conversions> conversions_;
  std::unique_ptr<recoveries> recoveries_;
  std::unique_ptr<successions> successions_;
  std::unique_ptr<failover> failover_;
  std::unique_ptr<member_calls> calls_;
  std::unique_ptr<standby_watch> standbys_;
  std::shared_ptr<remote_actors> actors_;
  std::atomic<bool> has_actors_{false};  // Other threads may use `actors_` from then on.
};

}  // namespace

std::shared_ptr<cluster_node> cluster_node::prepare(cluster_settings cluster, broker_settings& settings,
                                                    std::function<void()> on_removed,
                                                    std::shared_ptr<node_environment> around) {
  if (!around) around = std::make_shared<node_environment>();
  auto made = std::make_shared<running_member>(std::move(cluster), settings, std::move(on_removed),
                                               std::move(around));
  settings.others = made;
  return made;
}

void cluster_node::serve(broker& running) {
  const auto ready = std::make_shared<std::promise<void>>();
  const auto is_ready = ready->get_future();
  begin_serving(running, [ready] { ready->set_value(); });
  is_ready.wait();
}

}  // namespace posthorn::cluster
