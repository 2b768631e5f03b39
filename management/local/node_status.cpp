#include "management/local/node_status.hpp"

#include "actors/supervisor.hpp"
#include "base/processors.hpp"
#include "base/readable_text.hpp"
#include "base/version.hpp"
#include "broker/auth/auth_settings.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/monitoring/health_history.hpp"
#include "broker/queues/topology/broker_events.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "broker/telemetry/node_events.hpp"
#include "broker/telemetry/node_totals.hpp"
#include "management/api/cluster/groups.hpp"
#include "management/api/cluster/members.hpp"
#include "management/local/link_metrics.hpp"
#include "management/local/node_actors.hpp"
#include "management/local/node_metrics.hpp"
#include "management/local/node_queues.hpp"
#include "persist/lmdb/disk_write.hpp"
#include "persist/lmdb/lock_file.hpp"

#include <caf/actor_registry.hpp>

#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <system_error>
#include <utility>

namespace posthorn {
namespace {

struct file_count {
  std::uint64_t open = 0, most = 0;
};
file_count open_files() {
  file_count out;
  if (rlimit limit{}; ::getrlimit(RLIMIT_NOFILE, &limit) == 0) out.most = limit.rlim_cur;
  // Since Linux 6.2 the size of the directory is the count, and thousands of sockets need not be listed.
  if (struct stat found{}; ::stat("/proc/self/fd", &found) == 0 && found.st_size > 0) {
    out.open = static_cast<std::uint64_t>(found.st_size);
    return out;
  }
  std::error_code failed;
  for (std::filesystem::directory_iterator at{"/proc/self/fd", failed}, end; !failed && at != end;
       at.increment(failed))
    ++out.open;
  return out;
}

void add_figures(const node_totals& from, http::node_summary& out) {
  const auto numbers = from.now();
  const auto rates = from.rates();
  const auto at = [&](node_total first, std::size_t behind) {
    const auto index = static_cast<std::size_t>(first) + behind;
    return http::rated_counter{numbers[index], rates[index]};
  };
  for (std::size_t i = 0; i < out.passed.size(); ++i) out.passed[i] = at(node_total::publish, i);
  for (std::size_t i = 0; i < out.churn.size(); ++i) out.churn[i] = at(node_total::connection_created, i);
  out.ready_rate = at(node_total::ready, 0).rate;
  out.unacknowledged_rate = at(node_total::held, 0).rate;
}

void add_certificate_metrics(const node_context& node, metrics_text& out) {
  const std::int64_t of_clients = node.certificate_ends_at, of_cluster = node.cluster_certificate_ends_at;
  if (of_clients == 0 && of_cluster == 0) return;
  out.begin("posthorn_certificate_expiry_timestamp_seconds", "gauge",
            "When the certificate expires, in Unix seconds.");
  if (of_clients > 0) out.add(static_cast<std::uint64_t>(of_clients / 1000), {{"listener", "clients"}});
  if (of_cluster > 0) out.add(static_cast<std::uint64_t>(of_cluster / 1000), {{"listener", "cluster"}});
}

// The memory that is this process's own: pages of the store's map do not count.
std::uint64_t anonymous_memory() {
  std::ifstream in{"/proc/self/status"};
  for (std::string line; std::getline(in, line);) {
    if (line.starts_with("RssAnon:")) return std::strtoull(line.c_str() + 8, nullptr, 10) * 1024;
  }
  return 0;
}

// `server` may be null.
std::map<std::string, login_figures*> login_counters(broker& running, const gateway::server* server) {
  auto& figures = running.context().figures;
  std::map<std::string, login_figures*> out{{"amqp091", &figures.amqp_logins},
                                            {"http", &figures.http_logins}};
  if (server == nullptr) return out;
  for (const auto& [protocol, counters] : server->logins()) out[protocol] = counters;
  return out;
}

}  // namespace

error not_yet() { return overloaded("the node is starting: try again when /healthz says ok"); }

std::optional<http::broker_view::listed_queues> node_status::list_queues(
    std::optional<std::string_view> vhost, range which) const {
  broker* const running = broker_;
  if (running == nullptr) return listed_queues{};
  auto out = posthorn::list_queues(*running, node_name_, vhost, which);
  if (!out || cluster_ == nullptr) return out;
  const auto now = cluster_->summary();
  for (auto& queue : out->queues) http::add_replicas(queue, now);
  return out;
}

std::optional<http::queue_summary> node_status::show_queue(std::string_view vhost,
                                                           std::string_view name) const {
  broker* const running = broker_;
  if (running == nullptr) return std::nullopt;
  auto out = posthorn::show_queue(*running, node_name_, vhost, name);
  if (out && out->group != 0 && cluster_ != nullptr) http::add_replicas(*out, cluster_->summary());
  return out;
}

http::node_summary node_status::overview(const std::function<bool(std::string_view)>& is_seen) const {
  http::node_summary out;
  out.name = node_name_;
  out.product_version = posthorn::product_version;
  out.uptime_ms = static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(time_since_boot() - started_at_).count());
  out.memory_used = anonymous_memory();
  out.process_id = static_cast<std::uint64_t>(::getpid());
  out.processors = processors_at_hand();
  const auto files = open_files();
  out.files_open = files.open;
  out.files_max = files.most;
  broker* const running = broker_;
  if (running == nullptr) return out;
  out.listeners = listeners_;
  out.data_directory = running->data_directory().string();
  add_queue_totals(*running, is_seen, out);
  add_figures(running->numbers(), out);
  if (door_ != nullptr) {
    const auto counts = door_->counts();
    out.connections = counts.connections;
    out.channels = counts.channels;
    if (const auto certificate = door_->certificate()) out.certificate_days = certificate->second;
  }
  if (const std::int64_t end = running->context().cluster_certificate_ends_at; end != 0) {
    using namespace std::chrono;
    const auto left =
        static_cast<int>(floor<days>(milliseconds{end - running->context().clock.date()}).count());
    out.certificate_days = std::min(out.certificate_days.value_or(left), left);
  }
  out.actors = running->context().system.registry().running();
  auto& context = running->context();
  const auto space = running->space();
  out.store_used = space.file_size;
  out.disk_free = space.disk_free;
  out.disk_free_min = context.disk_free_min;
  out.disk_alarm = running->alarms().of(resource::disk).is_raised();
  out.memory_limit = running->memory_high_watermark();
  out.messages_memory =
      static_cast<std::uint64_t>(std::max<std::int64_t>(0, context.resident.load(std::memory_order_relaxed)));
  out.publishes_memory = context.publishes.used() + context.uploads.used();
  out.memory_alarm = running->alarms().of(resource::memory).is_raised();
  return out;
}

namespace {

std::vector<http::problem_summary> summaries_of_problems(const std::vector<problem>& all) {
  std::vector<http::problem_summary> out;
  for (const auto& one : all) {
    out.push_back({std::string{to_string(one.what)}, one.path, utf8_text(one.reason), remedy_of(one),
                   one.since, one.count, one.vhost});
  }
  return out;
}

// The problems of a cluster as a whole come before all kinds that a node has.
int rank_of_problem(std::string_view code) {
  for (const auto what : all_problem_kinds) {
    if (code == to_string(what)) return static_cast<int>(what);
  }
  return -1;
}

http::login to_http(broker::login verdict) {
  switch (verdict) {
    case broker::login::accepted: return http::login::accepted;
    case broker::login::loopback_only: return http::login::loopback_only;
    case broker::login::overloaded: return http::login::overloaded;
    case broker::login::refused: break;
  }
  return http::login::refused;
}

}  // namespace

void node_status::check_login(std::string user, std::string password, bool remote_is_loopback,
                              std::function<void(http::login)> answer, login_origin from) const {
  broker* const running = broker_;
  if (running == nullptr) return answer(http::login::refused);
  running->authenticate(
      std::move(user), secret{std::move(password)}, remote_is_loopback,
      [answer = std::move(answer), running](broker::login verdict) {
        running->context().figures.http_logins.add(verdict == broker::login::accepted);
        answer(to_http(verdict));
      },
      std::move(from));
}

http::login node_status::check_certified(std::string_view user, bool remote_is_loopback) const {
  broker* const running = broker_;
  return running == nullptr ? http::login::refused
                            : to_http(running->authenticate_certified(user, remote_is_loopback));
}

bool node_status::has_auth_backend(std::string_view name) const {
  const broker* const running = broker_;
  const auto* const auth = running == nullptr ? nullptr : running->auth();
  if (auth == nullptr) return false;
  return std::any_of(auth->backends.begin(), auth->backends.end(), [name](const auth_step& step) {
    return to_string(step.authn) == name || (step.authz && to_string(*step.authz) == name);
  });
}

void node_status::check_in_chain(const std::string& user, const std::optional<std::string>& password,
                                 bool remote_is_loopback,
                                 const std::function<void(const http::chain_verdict&)>& answer,
                                 const login_origin& from) const {
  broker* const running = broker_;
  if (running == nullptr) return answer({});
  const auto on_result = [&node = running->context(), lines = refusal_lines_, user, address = from.address,
                          answer](const broker::login_result& told) {
    node.figures.http_logins.add(told.verdict == broker::login::accepted);
    if (told.verdict == broker::login::refused || told.verdict == broker::login::loopback_only)
      keep_refused_login(node, "HTTP", user, address);
    if (told.verdict != broker::login::accepted && !told.reason.empty() &&
        lines->take(time_since_boot() / std::chrono::milliseconds{1}))
      node.log(node_context::severity::warning,
               "HTTP login from " + address + " refused: " + one_line(told.reason));
    answer({to_http(told.verdict), told.external, told.is_provider_down});
  };
  std::optional<secret> given;
  if (password) given.emplace(*password);
  running->log_in(user, std::move(given), remote_is_loopback, on_result, from);
}

http::vhost_totals_summary node_status::vhost_totals(std::string_view vhost) const {
  broker* const running = broker_;
  return running == nullptr ? http::vhost_totals_summary{} : totals_of_vhost(*running, vhost);
}

std::vector<http::login_attempts_summary> node_status::login_attempts() const {
  broker* const running = broker_;
  if (running == nullptr) return {};
  std::vector<http::login_attempts_summary> out;
  for (const auto& [protocol, its] : login_counters(*running, door_))
    out.push_back({protocol, its->accepted.load(), its->refused.load()});
  return out;
}

void node_status::forget_login_attempts() const {
  broker* const running = broker_;
  if (running == nullptr) return;
  for (const auto& [protocol, its] : login_counters(*running, door_)) {
    its->accepted = 0;
    its->refused = 0;
  }
}

bool node_status::is_catching_up() const {
  broker* const running = broker_;
  return running != nullptr && lease_of(running->context().schema) == lease_state::awaited;
}

std::optional<std::string> node_status::unhealthy_reason() const {
  if (stage_ == stage::changing_cluster) return "the node is restarting to join or leave a cluster";
  if (stage_ == stage::stopping_app) return "the node is stopping because of stop_app";
  if (broker_ != nullptr) return std::nullopt;
  if (stage_ == stage::waiting_for_cluster)
    return "the node is starting: it is waiting for its cluster; see its log for details";
  const std::uint64_t read = read_, total = to_read_;
  std::string reason = "the node is starting: it is loading its store";
  if (total != 0) reason += " (" + std::to_string(read) + " of " + std::to_string(total) + " records)";
  return reason;
}

std::optional<std::string> node_status::unkept_reason() const {
  if (disk_write::find_hang()) return "the disk hangs: see `posthorn status`";
  broker* const running = broker_;
  const bool lacks_room = lock_file_lacks_room() || (running != nullptr && running->context().removals_wait);
  if (!lacks_room) return std::nullopt;
  return "the disk is full, and acknowledgements cannot be saved: free some space";
}

std::vector<link_report> node_status::list_links() const {
  broker* const running = broker_;
  const auto reports = running == nullptr ? nullptr : running->context().links.load();
  return reports ? reports->all : std::vector<link_report>{};
}

void node_status::add_problem_if_forgotten(std::vector<http::problem_summary>& to) const {
  if (cluster_ != nullptr || service_ == nullptr || service_->own_service().fenced_because.empty()) return;
  to.insert(to.begin(),
            {"forgotten", "cluster", "this node was removed from its cluster, and rejects clients",
             "`posthorn cluster join HOST:PORT` makes it a member again, and `posthorn cluster leave` makes "
             "it a standalone node"});
}

std::vector<http::problem_summary> node_status::list_problems() const {
  const broker* const running = broker_;
  if (running == nullptr) return {};
  auto out = summaries_of_problems(running->problems());
  add_problem_if_forgotten(out);
  if (cluster_ == nullptr) return out;
  const auto now = cluster_->summary();
  for (auto& one : http::problems_of(now)) out.push_back(std::move(one));
  for (const auto& member : now.members) {
    if (!member.report) continue;
    for (const auto& one : member.report->problems) out.emplace_back(one).node = member.name;
  }
  std::stable_sort(out.begin(), out.end(), [](const auto& a, const auto& b) {
    return rank_of_problem(a.code) < rank_of_problem(b.code);
  });
  return out;
}

std::vector<http::problem_summary> node_status::list_actor_problems() const {
  const broker* const running = broker_;
  if (running == nullptr) return {};
  auto out = summaries_of_problems(running->actor_problems());
  add_problem_if_forgotten(out);
  if (cluster_ == nullptr) return out;
  for (auto& one : http::problems_of(cluster_->summary())) out.push_back(std::move(one));
  return out;
}

boost::json::object node_status::health_since(std::int64_t from) const {
  const broker* const running = broker_;
  boost::json::object out;
  if (running == nullptr) return out;
  const auto notes = running->history().since(from);
  auto& times = out["at"].emplace_array();
  for (const auto& note : notes) times.emplace_back(note.at);
  for (std::size_t i = 0; i < health_history::names.size(); ++i) {
    auto& column = out[std::string{health_history::names[i]}].emplace_array();
    for (const auto& note : notes)
      column.emplace_back(std::round(static_cast<double>(note.figures[i]) * 1000) / 1000);
  }
  return out;
}

void node_status::note_refused_login(const std::string& user, const std::string& address) const {
  if (broker* const running = broker_) keep_refused_login(running->context(), "HTTP", user, address);
}

std::string node_status::cluster_name(const broker& running) const {
  auto given = running.access()->cluster_name();
  return given.empty() ? oldest_node_name() : given;
}

std::string node_status::oldest_node_name() const {
  if (broker_ == nullptr || cluster_ == nullptr) return node_name_;
  const auto members = cluster_->summary().members;
  return members.empty() ? node_name_ : members.front().name;
}

// Metrics count a queue at its home only, so that the nodes of a cluster add up.
http::node_summary node_status::own_share(const broker& running) const {
  auto out = overview(nullptr);
  out.logins = login_attempts();
  if (cluster_ == nullptr) return out;
  const auto now = cluster_->summary();
  out.cluster_id = now.id;
  for (const auto& member : now.members) out.nodes_down += member.is_running ? 0U : 1U;
  out.queues = 0;
  for (const auto& vhost : running.vhosts()) {
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      if (!queue->of_actor && !queue->is_hidden() && queue->port && !working_port { *queue } -> is_proxy())
        ++out.queues;
    });
  }
  return out;
}

std::string node_status::metrics_of_queues(const http::metrics_choice& chosen) const {
  broker* const running = broker_;
  if (running == nullptr) return {};
  const auto& wanted = chosen.vhosts;
  auto found = posthorn::list_queues(*running, node_name_, std::nullopt,
                                     {.chosen = chosen.chosen, .is_seen = [&](std::string_view vhost) {
                                        return wanted.empty() ||
                                               std::find(wanted.begin(), wanted.end(), vhost) != wanted.end();
                                      }});
  if (!found) return {};
  std::erase_if(found->queues, [this](const http::queue_summary& queue) { return queue.node != node_name_; });
  return rabbitmq_metrics_of_objects(*running, own_share(*running), cluster_name(*running), found->queues,
                                     chosen) +
         metrics_of_each_link(list_links(), chosen);
}

std::string node_status::metrics() const {
  broker* const running = broker_;
  metrics_text out;
  out.gauge("posthorn_up", "1 when the node can be used, 0 while it starts.", running == nullptr ? 0 : 1);
  out.begin("posthorn_build_info", "gauge", "The running version.");
  out.add(1, {{"version", product_version}});
  out.gauge("posthorn_process_memory_bytes", "Private memory of the process.", anonymous_memory());
  if (running == nullptr) {
    const std::uint64_t read = read_, total = to_read_;
    out.ratio("posthorn_start_progress_ratio", "Fraction of the store that is loaded while the node starts.",
              total == 0 ? 0.0 : static_cast<double>(read) / static_cast<double>(total));
    return out.text();
  }
  out.gauge("posthorn_actors", "Actors in the supervision tree.", count_actors(running->tree()));
  add_certificate_metrics(running->context(), out);
  std::size_t ordinary = 0, of_operator = 0;
  for (const auto& vhost : running->access()->vhosts()) {
    ordinary += vhost->policies.ordinary.size();
    of_operator += vhost->policies.of_operator.size();
  }
  out.begin("posthorn_policies", "gauge", "Policies of all virtual hosts.");
  out.add(ordinary, {{"kind", "policy"}});
  out.add(of_operator, {{"kind", "operator_policy"}});
  return out.text() + running->metrics() + link_count_metrics(list_links()) +
         (cluster_ == nullptr ? "" : cluster_->metrics()) +
         rabbitmq_metrics(*running, own_share(*running), cluster_name(*running));
}

result<std::vector<http::actor_summary>> node_status::list_actors(std::string_view path, std::size_t depth,
                                                                  std::size_t children_max,
                                                                  std::size_t count_max) const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  return posthorn::list_actors(running->tree(), path, depth, children_max, count_max);
}

result<http::actor_summary> node_status::show_actor(std::string_view path) const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  return posthorn::show_actor(running->tree(), path);
}

result<std::vector<http::actor_event_summary>> node_status::list_actor_events(
    const http::event_range& which) const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  return posthorn::list_actor_events(*running, which);
}

result<void> node_status::kill_actor(std::string_view path) {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  const auto which = canonical_actor_path(path);
  if (!which) return which.error();
  return running->tree().kill(*which);
}

result<void> node_status::restart_actor(std::string_view path) {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  const auto which = canonical_actor_path(path);
  if (!which) return which.error();
  return running->tree().restart(*which);
}

std::vector<http::alarm_summary> node_status::list_alarms() const {
  broker* const running = broker_;
  std::vector<http::alarm_summary> out;
  if (running == nullptr) return out;
  for (const auto what : all_resources) {
    const auto state = running->alarms().of(what);
    const bool is_disk = what == resource::disk;
    out.push_back({std::string{to_string(what)}, state.is_low, state.by_hand,
                   is_disk ? running->space().disk_free : anonymous_memory(),
                   is_disk ? running->context().disk_free_min : running->memory_high_watermark()});
  }
  return out;
}

result<void> node_status::set_alarm(std::string_view name, bool is_raised) {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  const auto what = parse_resource(name);
  if (!what) {
    return error{errc::unreachable,
                 "unknown alarm " + std::string{name.substr(0, 64)} + ": expected memory or disk"};
  }
  auto& alarms = running->alarms();
  if (alarms.raised_by_hand(*what, is_raised)) {
    announce_alarm(running->context(), to_string(*what), is_raised);
    running->context().log(node_context::severity::warning,
                           "an operator has " + std::string{is_raised ? "raised" : "cleared"} +
                               " the alarm for " + std::string{to_string(*what)} +
                               (is_raised ? ": publishers are blocked until it is cleared manually" : ""));
  }
  if (!is_raised && alarms.of(*what).is_low) {
    return overloaded("the alarm for " + std::string{to_string(*what)} +
                      " remains set because the resource really is low: it clears when enough is free");
  }
  return {};
}

}  // namespace posthorn
