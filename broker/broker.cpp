#include "broker/broker.hpp"

#include "actors/event_bus.hpp"
#include "actors/fair_sharing.hpp"
#include "actors/node_scheduler.hpp"
#include "actors/simulation.hpp"
#include "actors/supervisor.hpp"
#include "base/allocator.hpp"
#include "base/master_keys.hpp"
#include "base/memory.hpp"
#include "base/processors.hpp"
#include "base/readable_text.hpp"
#include "broker/auth/auth_chain.hpp"
#include "broker/auth/password_checker.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/leader_calls.hpp"
#include "broker/journal/committer.hpp"
#include "broker/journal/map_limit.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/kafka/transaction_calls.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/monitoring/health_history.hpp"
#include "broker/monitoring/load_history.hpp"
#include "broker/monitoring/queue_problems.hpp"
#include "broker/otlp/otlp_collector.hpp"
#include "broker/otlp/span_exporter.hpp"
#include "broker/publishing/event_exchange.hpp"
#include "broker/publishing/service_subscriptions.hpp"
#include "broker/queues/loading/unread_queues.hpp"
#include "broker/queues/mailbox_actor.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/topology/broker_events.hpp"
#include "broker/restore/former_member.hpp"
#include "broker/telemetry/node_events.hpp"
#include "broker/telemetry/node_totals.hpp"
#include "broker/transactions/transaction_manager.hpp"
#include "persist/lmdb/damage_remedy.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/store/restored_streams.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <thread>

namespace posthorn {

namespace {

constexpr std::uint64_t disk_free_default = 50'000'000;
// A test's node has to stop within so much virtual time.
constexpr auto stop_timeout = std::chrono::minutes{10};

child_definition vhost_tree_child(const std::string& name, std::shared_ptr<supervisor> tree) {
  child_definition child;
  child.spec.name = path_part(name);
  child.as_supervisor = std::move(tree);
  return child;
}

std::uint64_t memory_for_actors(const broker_settings& settings) {
  constexpr std::uint64_t default_max = std::uint64_t{1} << 30U;
  if (settings.memory_actors_max != 0) return settings.memory_actors_max;
  // A test node has no flags, so it takes the setting's variable itself, in bytes.
  const char* const wished =
      settings.simulated != nullptr ? std::getenv("POSTHORN_MEMORY_ACTORS_MAX") : nullptr;
  if (const auto bytes = wished != nullptr ? std::strtoull(wished, nullptr, 10) : 0; bytes != 0) return bytes;
  const auto limit = settings.memory_high_watermark;
  return limit == 0 ? default_max : std::min(limit / 4, default_max);
}

// An actor gives its thread to others after so many messages. One message is `work`, which stands for many.
constexpr std::uint64_t messages_per_turn = 8;

struct node_config : caf::actor_system_config {
  node_config(unsigned threads, const simulation* simulated) {
    // A worker that has nothing to do sleeps until it is woken. CAF's default, work stealing, polls with sleeps of
    // 50 µs in between, which every message that crosses an idle node would wait for.
    if (simulated == nullptr) {
      use_node_scheduler(*this);
    } else {
      set("caf.scheduler.policy", "testing");
    }
    // Without a limit, an actor keeps its thread as long as anything comes for it.
    set("caf.scheduler.max-throughput", messages_per_turn);
    if (simulated != nullptr) caf::put(content, "posthorn.seed", simulated->seed());
    // Half of them are for the program's code (fair_sharing.hpp).
    const auto half = threads != 0 ? threads : processors_at_hand();
    set("caf.scheduler.max-threads", std::uint64_t{2} * half);
    set("caf.logger.console.verbosity", "quiet");
    set("caf.logger.file.verbosity", "quiet");
  }
};

}  // namespace

struct broker::runtime {
  runtime(unsigned threads, store& opened, simulation* simulated)
      : config{threads, simulated},
        system{std::make_unique<caf::actor_system>(config)},
        context{*system, opened,
                simulated == nullptr ? node_clock::source{} : [simulated] { return simulated->clocks(); }},
        readers{simulated != nullptr ? 0 : std::clamp(threads, 4U, 16U)},
        bus{*system,
            {[this](const std::string& line) { context.log(node_context::severity::warning, line); },
             [this] { return context.clock.date(); }, [this] { return context.simulated != nullptr; }}} {
    context.unread = &unread;
    context.quotas = &quotas;
    context.readers = &readers;
    context.calls = &calls;
    if (simulated == nullptr) return;
    context.simulated = simulated;
    simulated->attach(*system);
    // An actor that a test has spawned and forgotten ends with the system.
    system->await_actors_before_shutdown(false);
  }
  // The system waits for the last actor, and actors use the context: so the system goes first.
  ~runtime() {
    if (transactions) transactions->stop();
    context.calls->stop();
    load.reset();
    unread.stop();
    readers.stop();
    context.transaction_manager = nullptr;
    transactions.reset();
    root.reset();
    vhosts.reset();
    context.access.reset();
    context.on_reminders = nullptr;
    context.durable = nullptr;
    context.actors.reset();
    context.committer.reset();
    if (context.simulated != nullptr) context.simulated->detach();
    release_unwritten_batches();
    system.reset();
  }
  // An actor that was killed keeps its unwritten batch. That batch holds the ports of its receivers, which may include its own.
  void release_unwritten_batches() {
    for (const auto& stopped : stopped_ports) {
      if (stopped.expired()) continue;
      system->await_all_actors_done();
      if (const auto port = stopped.lock()) port->state.reset();
    }
  }

  std::unique_ptr<span_exporter> exporter;  // ends last, so that it sends the spans of the last turns
  node_config config;
  std::unique_ptr<caf::actor_system> system;
  leader_calls calls;  // A member of a cluster uses another.
  node_context context;
  node_totals numbers{context};
  health_history history;
  std::unique_ptr<load_history> load;  // made before the first actor
  queue_problems piles;
  quota_registry quotas;
  unread_queues unread{context};
  reader_threads readers;
  std::unique_ptr<transaction_manager> transactions;
  event_bus bus;
  std::shared_ptr<supervisor> root;
  std::shared_ptr<supervisor> vhosts;
  std::promise<failure> finished;  // the root
  std::vector<std::weak_ptr<queue_port>> stopped_ports;
};

namespace {

// For a program that has no log of its own.
void log_to_standard_error(node_context::severity severity, const std::string& text) {
  if (severity == node_context::severity::debug) return;
  const char* const name = severity == node_context::severity::info      ? "info"
                           : severity == node_context::severity::warning ? "warning"
                                                                         : "error";
  std::fprintf(stderr, "posthorn: %s: %s\n", name, one_line(text).c_str());
}

}  // namespace

broker::broker(broker_settings settings) : settings_{std::move(settings)} {
  if (!settings_.log) settings_.log = log_to_standard_error;
}

broker::~broker() {
  if (settings_.simulated != nullptr) {
    abandon();
  } else {
    stop();
  }
}

caf::actor_system& broker::system() noexcept { return *runtime_->system; }
node_context& broker::context() const noexcept { return runtime_->context; }
const health_history& broker::history() const noexcept { return runtime_->history; }
load_history& broker::load() const noexcept { return *runtime_->load; }
queue_problems& broker::piles() const noexcept { return runtime_->piles; }
std::size_t broker::unread_queue_count() const noexcept { return runtime_->unread.count(); }
const node_totals& broker::numbers() const noexcept { return runtime_->numbers; }

result<std::unique_ptr<broker>> broker::start(broker_settings settings) {
  if (auto known = make_own_types_known(); !known) return known.error();
  if (auto checked = check_otlp_settings(settings.otlp); !checked) return checked.error();
  std::unique_ptr<broker> made{new broker{std::move(settings)}};
  if (const auto unsafe = made->durability_problem())
    made->settings_.log(node_context::severity::error, unsafe->reason + "; " + remedy_of(*unsafe));
  auto keys = open_key_ring(made->settings_.keys);
  if (!keys) return keys.error();
  made->keys_ = std::move(*keys);
  if (auto opened = made->open_store(); !opened) return opened.error();
  auto recovered = made->store_->recover();
  if (!recovered) return recovered.error();
  if (std::error_code unknown;
      !std::filesystem::exists(made->data_directory() / member_file, unknown) && !unknown) {
    const auto has_moved = leave_cluster_behind(*made->store_, *recovered, made->settings_.others != nullptr,
                                                made->settings_.log);
    if (!has_moved) return has_moved.error();
    if (*has_moved) {
      made->store_.reset();
      if (auto opened = made->open_store(); !opened) return opened.error();
      recovered = made->store_->recover();
      if (!recovered) return recovered.error();
    }
  }
  if (auto ready = made->prepare(*recovered); !ready) return ready.error();
  made->runtime_->load = std::make_unique<load_history>(*made, made->runtime_->history);
  if (auto started = made->start_tree(std::move(*recovered)); !started) return started.error();
  keep_start(made->context(), made->data_directory());
  made->runtime_->unread.start();
  if (made->settings_.simulated == nullptr) made->load().start();
  return made;
}

result<void> broker::open_store() {
  const auto& s = settings_;
  if (std::error_code unknown;
      !s.others && std::filesystem::exists(s.data_directory / member_file, unknown)) {
    return refused("the store in " + s.data_directory.string() +
                   " belongs to a cluster: start the node with its cluster settings (--cluster), then run "
                   "`posthorn cluster leave` if it should be a standalone node");
  }
  std::function<void(std::string_view)> at_point;
  if (!s.faults.crash_at.empty() || s.simulated != nullptr) {
    at_point = [this](std::string_view point) {
      if (runtime_) runtime_->context.reached(point);
    };
  }
  // Records that are read ahead share the memory with the mailboxes that are made of them.
  const auto read_ahead_max = memory_at_hand() / 2;
  auto on_progress = s.on_progress;
  if (s.faults.slow_start) {
    on_progress = [tell = s.on_progress](const recovery_progress& now) {
      if (tell) tell(now);
      std::this_thread::sleep_for(std::chrono::milliseconds{100});
    };
  }
  auto opened =
      store::open({.directory = s.data_directory,
                   .map_size = s.map_size,
                   .sync = !s.faults.skip_fsync,
                   .at_point = std::move(at_point),
                   .read_ahead_max = read_ahead_max,
                   .on_progress = std::move(on_progress),
                   .read_at_start_max = s.simulated == nullptr ? s.read_at_start_max : UINT64_MAX,
                   .keys = keys_,
                   .may_migrate = [&s] { return s.others ? s.others->may_migrate() : result<void>{}; }});
  if (!opened) return opened.error();
  store_ = std::move(*opened);
  // The copy of a member's store has no such file.
  if (std::error_code unknown;
      !std::filesystem::exists(s.data_directory / member_file, unknown) && !unknown) {
    if (auto alone = store_->replicas().writer().dissolve(); !alone) return alone;
  }
  if (const auto remote = network_file_system(s.data_directory); remote && s.log) {
    s.log(
        node_context::severity::warning,
        "the data directory " + s.data_directory.string() + " is on a network file system (" +
            std::string{*remote} +
            "): no other machine may use it, and confirmed messages are only as safe as that file system; " +
            "prefer a local disk");
  }
  return {};
}

result<void> broker::reload_keys(const key_sources& from, const std::atomic<bool>* is_cancelled) {
  auto masters = read_master_keys(from, is_cancelled);
  if (!masters) return masters.error();
  if (!keys_->has_keys() && masters->empty() != keys_->masters()->empty())
    return refused("adding the first key, or removing the last one, needs a restart");
  return keys_->set_masters(std::move(*masters));
}

// Makes what all actors share, before the first of them starts.
result<void> broker::prepare(const recovered_store& recovered) {
  const auto& s = settings_;
  messages_at_start_ = recovered.message_count;
  const unsigned threads = s.threads != 0 ? s.threads : processors_at_hand();
  runtime_ = std::make_unique<runtime>(threads, *store_, s.simulated);
  auto& node = runtime_->context;
  auto exporter = span_exporter::start(s.otlp, s.node_name, s.log);
  if (!exporter) return exporter.error();
  runtime_->exporter = std::move(*exporter);
  node.exporter = runtime_->exporter.get();
  const auto kept = store_->read_clock();
  if (!kept) return kept.error();
  node.clock.go_on(*kept);
  node.faults = s.faults;
  node.limits.resident_max = s.memory_messages_max;
  node.publishes.limit(s.memory_publishes_max);
  node.uploads.limit(s.memory_messages_max);
  node.limits.consumer_timeout = s.consumer_timeout;
  node.limits.dead_letter_retry = s.dead_letter_retry;
  node.limits.kept_size_max = s.kept_size_max;
  node.transaction_times = s.transactions;
  node.silence = s.silence;
  node.disk_free_min = s.disk_free_min;
  if (node.disk_free_min == 0) {
    node.disk_free_min = std::min(disk_free_default, store_->space(false).disk_size / 20);
  }
  node.quotas->look_at_disk(node);
  node.last_mailbox = recovered.last_mailbox.value;
  node.last_event = recovered.last_event;
  node.last_binding = recovered.last_binding.value;
  listen_to_actors();
  if (auto joined = join_cluster(recovered); !joined) return joined;
  kafka::serve_transactions(*node.calls, [this](std::string_view name) { return find_vhost(name); });
  node.committer = std::make_shared<committer_port>(node);
  node.journal = std::make_unique<local_journal>(node);
  auto access = first_access(recovered);
  if (!access) return access.error();
  if (recovered.is_restored) {
    if (auto removed = remove_restored_mark(data_directory()); !removed) return removed;
  }
  for (auto entry : recovered.bin) {
    // The node may have stopped before it erased the trash of a deleted virtual host.
    const auto vhost = access->find_vhost(entry.vhost);
    if (!vhost || static_cast<std::uint32_t>(vhost->identity) != entry.vhost_identity) entry.since = 0;
    node.bin.add(entry);
  }
  node.quotas->follow(*access);
  node.access = std::make_shared<access_port>(node, std::move(*access));
  node.access->follow = {
      [this](const std::string& vhost) { start_vhost(vhost); },
      [this](const std::string& vhost) {
        evict({vhost, std::nullopt, "vhost '" + vhost + "' is deleted"});
      },
      [this](const std::string& vhost) { stop_vhost(vhost); },
      [this](const std::string& user) {
        evict({std::nullopt, user, "user '" + user + "' is deleted", /*spares_external=*/true});
      },
      [this](std::string_view name) { return find_vhost(name); }};
  logins_ = std::make_unique<password_checker>([users = node.access] { return users->snapshot(); },
                                               s.passwords, s.password_scheme, s.simulated == nullptr);
  return start_auth_chain();
}

result<void> broker::join_cluster(const recovered_store& recovered) {
  if (!settings_.others) return {};
  auto& node = runtime_->context;
  node.others = settings_.others.get();
  if (auto joined = node.others->join(node, recovered); !joined) return joined;
  node.last_mailbox = mailbox_at(node.number, id_source::node, recovered.mailbox_count).value;
  node.last_connection = connections_of(node.number).value;
  // Another node's queue may still know consumers of the last incarnation.
  node.last_consumer = consumers_of(node.number).value + (node.incarnation % 256 << 40U);
  return {};
}

void broker::listen_to_actors() {
  auto& node = runtime_->context;
  node.log = settings_.log;
  node.node_name = settings_.node_name;
  node.on_fatal = [log = settings_.log, simulated = settings_.simulated,
                   directory = settings_.data_directory](const std::string& what) {
    log(node_context::severity::error, what);
    if (simulated != nullptr) simulated->give_up(what);
    leave_last_error(directory, what);
    std::_Exit(70);  // EX_SOFTWARE: what is on disk is consistent, so the next start goes on from there
  };
  node.on_store_failure = [&node, directory = settings_.data_directory](const std::string& what) {
    node.on_fatal(what + "; " + remedy_by_restart(directory));
  };
  node.on_disk_low = [this](bool low) {
    const std::string cause = low && is_limited_by_map(runtime_->context, settings_.map_size)
                                  ? "the store has nearly reached store.map_size"
                                  : "the disk is nearly full";
    settings_.log(low ? node_context::severity::warning : node_context::severity::info,
                  low ? "disk alarm set: " + cause + ", publishers are blocked"
                      : "disk alarm cleared: publishers are unblocked");
    alarms_.measured(resource::disk, low);
    announce_alarm(runtime_->context, to_string(resource::disk), low);
  };
  node.on_watch = [this] {
    runtime_->numbers.watch();
    watch_clock();
    sweep_bin(*this);
    if (offers_scram()) ensure_scram_key();
    runtime_->context.discards.sweep();
    runtime_->quotas.look_at_disk(runtime_->context);
    if (settings_.memory_high_watermark != 0) watch_memory();
  };
  node.on_supervision_event = [this](const supervision_event& event) { on_supervision_event(event); };
}

// Makes the virtual hosts and the durable actors from what the store held, and starts everything.
result<void> broker::start_tree(recovered_store recovered) {
  auto& node = runtime_->context;
  auto transactions = transaction_manager::open(node);
  if (!transactions) return transactions.error();
  runtime_->transactions = std::move(*transactions);
  node.transaction_manager = runtime_->transactions.get();
  for (const auto& entry : node.access->snapshot()->vhosts()) {
    recovered.vhosts.try_emplace(entry->what.name);
  }
  std::vector<child_definition> vhosts;
  vhost_map ports;
  for (auto& [name, content] : recovered.vhosts) {
    auto vhost =
        make_vhost(node, name, std::move(content), recovered.mailboxes, recovered.stateful_exchanges);
    ports.set(name, std::move(vhost.port));
    vhosts.push_back(vhost_tree_child(name, std::move(vhost.tree)));
  }
  node.actors_vhost = *ports.find("/");
  vhosts_ = std::make_shared<const vhost_map>(std::move(ports));
  open_actor_directory(node, recovered, settings_.data_directory, memory_for_actors(settings_));
  follow_service_subscriptions(node);
  child_definition all_actors;
  all_actors.spec.name = "actors";
  all_actors.as_supervisor = node.durable->tree();
  child_definition all_vhosts;
  all_vhosts.spec.name = "vhosts";
  all_vhosts.as_supervisor = supervisor::make(node.system, {.intensity = node_context::restart_limit},
                                              std::move(vhosts), node.on_supervision_event)
                                 .value();
  runtime_->vhosts = all_vhosts.as_supervisor;
  runtime_->root = supervisor::make(node.system, {.intensity = node_context::restart_limit},
                                    {committer_child(node), access_child(node), std::move(all_vhosts),
                                     std::move(all_actors)},
                                    node.on_supervision_event)
                       .value();
  runtime_->root->start_as_root([r = runtime_.get(), fatal = node.on_fatal](const failure& why) {
    if (!r->context.stopping) fatal("the supervision tree gave up: " + why.reason);
    r->finished.set_value(why);
  });
  if (settings_.simulated != nullptr) settings_.simulated->run();
  auto started = runtime_->root->wait_until_started();
  if (!started) return started;
  node.durable->start();
  runtime_->transactions->start();
  return started;
}

namespace {

std::vector<std::shared_ptr<queue_port>> ports_of_node(const broker& node) {
  const auto* const registry = node.context().durable;
  std::vector<std::shared_ptr<queue_port>> ports;
  if (registry != nullptr) {
    std::vector<std::string> names;
    registry->each_awake([&](const std::string& name, const queue_port&) { names.push_back(name); });
    for (const auto& name : names) ports.push_back(registry->find_awake(name));
  }
  for (const auto& vhost : node.vhosts()) {
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      if (queue->port && !queue->of_actor) ports.push_back(port_of(*queue).shared_from_this());
    });
    vhost->snapshot()->for_each_exchange([&](const exchange_state& exchange) {
      if (exchange.own_mailbox) ports.push_back(port_of(*exchange.own_mailbox).shared_from_this());
    });
  }
  return ports;
}

}  // namespace

void broker::stop(std::string_view how) {
  if (!runtime_) return;
  if (runtime_->load) runtime_->load->stop();
  if (settings_.others) settings_.others->stop();
  if (!runtime_->root) return runtime_.reset();  // the start has failed before anything ran
  runtime_->transactions->stop();
  auth_chain_->stop();
  logins_->stop();
  runtime_->unread.stop();
  runtime_->readers.stop();
  keep_event(runtime_->context, "node_stopped", "node", how);
  runtime_->context.stopping = true;
  runtime_->root->shut_down();
  auto finished = runtime_->finished.get_future();
  if (auto* simulated = settings_.simulated) {
    const auto is_finished = [&] {
      return finished.wait_for(std::chrono::seconds{0}) == std::future_status::ready;
    };
    expects(simulated->advance_until(stop_timeout, is_finished), "a node that is told to stop stops");
  }
  finished.wait();
  runtime_->context.durable->stop_threads();
  if (auto kept = store_->write_clock(runtime_->context.clock.to_keep()); !kept) {
    settings_.log(
        node_context::severity::warning,
        "cannot save the node's clock, so the next start will use the wall clock: " + kept.error().text);
  }
  runtime_->bus.close();  // what subscribers do may still need the rest
  if (settings_.simulated == nullptr) {
    for (const auto& port : ports_of_node(*this)) runtime_->stopped_ports.emplace_back(port);
  }
  if (settings_.others) settings_.others->let_go();
  vhosts_ = std::make_shared<const vhost_map>();
  logins_.reset();
  runtime_.reset();
  store_.reset();
}

void broker::abandon() {
  if (!runtime_) return;
  runtime_->context.stopping = true;
  if (runtime_->load) runtime_->load->stop();
  if (runtime_->transactions) runtime_->transactions->stop();
  runtime_->context.calls->stop();  // A dropped call would reply to a port that is being closed.
  drop_unfinished_effects();
  auto ports = ports_of_node(*this);
  if (auth_chain_) auth_chain_->stop();
  for (const auto& port : ports) port->abandon();
  ports.clear();
  if (settings_.others) settings_.others->let_go();
  vhosts_ = std::make_shared<const vhost_map>();
  logins_.reset();
  runtime_.reset();
  store_.reset();
}

supervisor& broker::tree() const noexcept { return *runtime_->root; }

void broker::on_supervision_event(const supervision_event& event) {
  using kind = supervisor_effects::event_kind;
  auto& node = runtime_->context;
  node.counters.count(event.kind);
  runtime_->bus.publish(event);
  note_problem(event);
  publish_event(node, event);
  const bool comes_and_goes = event.kind == kind::started || event.kind == kind::stopped;
  // That one of many came or went would crowd out what matters.
  if (!comes_and_goes || !event.of_dynamic) {
    const auto group = event.of_dynamic ? event.path.substr(0, event.path.rfind('/'))
                       : comes_and_goes ? std::string{}
                                        : event.path;
    node.to_committer(record_event{{0, node.clock.date(), event.path, std::string{to_string(event.kind)},
                                    event.why.reason, event.restarts},
                                   group});
  }
  if (comes_and_goes) {
    // Connections come and go; only what has failed once is worth a line when it starts.
    return;
  }
  // A turn that fails is tried again, and listed as a problem meanwhile: there may be many at a time.
  const bool is_turn = event.of_dynamic && event.path.starts_with("/actors/") &&
                       (event.kind == kind::failed || event.kind == kind::restarted);
  if (is_turn && (event.kind == kind::restarted || !node.failures.take(node.now()))) return;
  const bool expected = event.why.kind == exit_kind::killed || event.kind == kind::restarted;
  std::string text = "actor " + event.path + " " + std::string{to_string(event.kind)};
  if (!event.why.reason.empty()) text += ": " + event.why.reason;
  node.log(expected ? node_context::severity::info : node_context::severity::warning, text);
}

std::shared_ptr<vhost_port> broker::find_vhost(std::string_view name) const {
  const auto all = vhosts_.load();
  const auto* const found = all->find(name);
  return found == nullptr ? nullptr : *found;
}

std::vector<std::shared_ptr<vhost_port>> broker::vhosts() const {
  std::vector<std::shared_ptr<vhost_port>> out;
  const auto all = vhosts_.load();
  all->for_each([&](const std::string&, const auto& port) { out.push_back(port); });
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) { return a->name() < b->name(); });
  return out;
}

// This one and the next run in the access registry's actor.
void broker::start_vhost(const std::string& name) {
  auto made = make_vhost(runtime_->context, name, {}, {}, {});
  auto all = *vhosts_.load();
  all.set(name, std::move(made.port));
  vhosts_ = std::make_shared<const vhost_map>(std::move(all));
  runtime_->vhosts->add(vhost_tree_child(name, std::move(made.tree)));
}

void broker::stop_vhost(const std::string& name) {
  auto all = *vhosts_.load();
  all.erase(name);
  vhosts_ = std::make_shared<const vhost_map>(std::move(all));
  runtime_->vhosts->remove(path_part(name));
}

// The committer calls this once a second.
void broker::watch_clock() {
  auto& node = runtime_->context;
  if (const auto change = node.clock.look(); change != 0) {
    node.log(node_context::severity::info,
             "the wall clock was set " + std::string{change > 0 ? "forward" : "back"} + " by " +
                 std::to_string((std::abs(change) + 500) / 1000) + " s: timers and TTLs are not affected");
    if (node.on_reminders) node.on_reminders();  // some are due by date
  }
  if (!node.clock.is_to_be_kept()) return;
  const auto kept = node.clock.to_keep();
  const auto written = store_->write_clock(kept);
  if (written) return node.clock.on_kept(kept);
  // Without room, it is tried again with the next look.
  if (written.error().code != errc::overloaded) {
    node.on_store_failure("cannot write to the store: " + written.error().text);
  }
}

// The committer calls this once a second.
void broker::watch_memory() {
  const auto limit = settings_.memory_high_watermark;
  const auto& messages = runtime_->context.resident;
  const auto used = [&] {
    return std::max(own_memory(), static_cast<std::uint64_t>(std::max<std::int64_t>(0, messages.load())));
  };
  auto now = used();
  if (now > limit) {
    // Memory that only the allocator keeps must not make anybody wait.
    release_free_memory();
    now = used();
  }
  const bool is_low = now > limit;
  if (!alarms_.measured(resource::memory, is_low)) return;
  announce_alarm(runtime_->context, to_string(resource::memory), is_low);
  runtime_->context.durable->on_memory_low(is_low);
  const auto mebibytes = [](std::uint64_t bytes) { return std::to_string(bytes >> 20U) + " MiB"; };
  settings_.log(is_low ? node_context::severity::warning : node_context::severity::info,
                (is_low ? "memory alarm set: publishers are blocked until consumers free memory ("
                        : "memory alarm cleared: publishers are unblocked (") +
                    mebibytes(now) + " used, " + mebibytes(static_cast<std::uint64_t>(messages.load())) +
                    " by messages; memory.high_watermark is " + mebibytes(limit) + ")");
}

event_bus& broker::bus() noexcept { return runtime_->bus; }

result<std::vector<tree_event>> broker::events(std::size_t count_max) const {
  return store_->read_events(UINT64_MAX, count_max);
}

result<std::vector<tree_event>> broker::events(std::size_t count_max, std::int64_t from,
                                               std::int64_t to) const {
  auto all = store_->read_events(UINT64_MAX, events_max);
  if (!all) return all;
  std::erase_if(*all, [&](const tree_event& e) { return e.at < from || e.at > to; });
  if (all->size() > count_max) all->resize(count_max);
  return all;
}

const node_context& broker::shared() const noexcept { return runtime_->context; }

store_space broker::space() const { return store_->space(false); }

}  // namespace posthorn
