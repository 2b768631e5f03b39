#include "gateway/link_service.hpp"

#include "access/held_copy.hpp"
#include "actors/supervisor.hpp"
#include "base/exception_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/queues/vhost.hpp"
#include "gateway/links/link_placement.hpp"
#include "gateway/links/link_runner.hpp"
#include "gateway/links/wanted_links.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

namespace posthorn::gateway {

class link_service::impl {
public:
  explicit impl(server_context& server) : server_{server}, node_{server.node.context()} {
    node_.access->listen(this, [this] { wake(); });
    thread_ = std::thread{[this] { serve(); }};
    wake();
  }
  ~impl() {
    node_.access->listen(this, nullptr);
    io_.stop();
    thread_.join();
    node_.links.store({});
    if (!shared_.tree) return;
    shared_.tree->shut_down();
    shared_.tree->wait_until_finished(std::chrono::seconds{1});
  }
  impl(const impl&) = delete;
  impl& operator=(const impl&) = delete;

private:
  static constexpr std::chrono::milliseconds closing_time_max{300};

  struct vhost_links {
    vhost_entry_ptr entry{};
    std::shared_ptr<const topology> followed{};  // the source of `links`; null if all are outdated
    std::map<std::uint64_t, link_spec> links{};
  };

  void serve() {
    pthread_setname_np(pthread_self(), "shovels");
    for (const auto guard = boost::asio::make_work_guard(io_); !io_.stopped();) {
      try {
        io_.run();
      } catch (...) {
        node_.log(node_context::severity::error,
                  "the link service failed, and continues: " + current_exception_text());
        wake();
      }
    }
    is_stopping_ = true;
    timer_.cancel();
    runners_.clear();
    io_.restart();
    io_.run_for(closing_time_max);
  }

  // A tick costs about 7 µs for each idle link, so 1,000 links would take a seventh of a core at the shortest interval.
  [[nodiscard]] std::chrono::milliseconds tick_interval() const {
    return std::chrono::milliseconds{std::clamp<std::size_t>(runners_.size() / 5, 50, 150)};
  }

  // Any thread. A node without links has no timer running.
  void wake() {
    if (is_awake_.exchange(true)) return;
    boost::asio::post(io_, [this] {
      if (is_stopping_) return;
      timer_.expires_after(tick_interval());
      timer_.async_wait([this](const auto&) {
        is_awake_ = false;
        if (!is_stopping_) tick();
      });
    });
  }

  void tick() {
    // The lease is read first, so that it vouches for the definitions. A node that was away may know a deleted link.
    const auto lease = lease_of(node_.schema);
    follow_definitions();
    std::erase_if(runners_,
                  [&](const auto& one) { return lease == lease_state::lost || !keep(*one.second); });
    if (lease == lease_state::held && !is_held_copy_) start_missing();
    for (const auto& [id, runner] : runners_) runner->tick();
    publish_reports();
    if (!vhosts_.empty() || !runners_.empty()) wake();
  }

  void follow_definitions() {
    const auto access = server_.node.access();
    if (std::exchange(access_version_, access->version()) != access->version()) {
      const bool is_renamed = std::exchange(given_name_, access->cluster_name()) != access->cluster_name();
      is_held_copy_ = held_since(*access).has_value();
      auto known = std::exchange(vhosts_, {});
      for (const auto& entry : access->vhosts()) {
        if (entry->closing || !has_links(*entry)) continue;
        auto& one = vhosts_[entry->what.name] = std::move(known[entry->what.name]);
        if (std::exchange(one.entry, entry) != entry || is_renamed) one.followed = nullptr;
      }
    }
    for (auto& [name, one] : vhosts_) {
      const auto port = server_.node.find_vhost(name);
      const auto where = port ? port->snapshot() : nullptr;
      if (where && where != one.followed) follow_topology(one, where);
    }
  }

  void follow_topology(vhost_links& vhost, const std::shared_ptr<const topology>& where) const {
    const auto& cluster = given_name_.empty() ? server_.default_cluster_name : given_name_;
    const auto& entry = *vhost.entry;
    const auto before = std::exchange(vhost.followed, nullptr);
    if (before) {
      for (const auto& spec : unshared_links(entry, *before, *where, cluster)) vhost.links.erase(spec.id);
    } else {
      vhost.links.clear();
    }
    for (auto& spec :
         before ? unshared_links(entry, *where, *before, cluster) : wanted_links(entry, *where, cluster)) {
      spec.is_faulty = node_.faults.links_drop;
      vhost.links.emplace(spec.id, std::move(spec));
    }
    vhost.followed = where;
  }

  [[nodiscard]] const link_spec* find_wanted(const link_spec& like) const {
    const auto vhost = vhosts_.find(like.vhost);
    if (vhost == vhosts_.end()) return nullptr;
    const auto found = vhost->second.links.find(like.id);
    return found != vhost->second.links.end() ? &found->second : nullptr;
  }

  // A link that moves to another node, or only changes its settings, leaves its source as it is [link 6].
  bool keep(link_runner& runner) {
    const auto* const wanted = find_wanted(runner.spec());
    if (wanted != nullptr && *wanted == runner.spec())
      return !runner.is_retiring() && placement_.runs_here(*wanted);
    if (wanted != nullptr && has_same_source(runner.spec(), *wanted)) return false;
    runner.retire(/*is_replaced=*/wanted != nullptr);
    // A corrected link does not wait until its wrong source can be reached.
    return !runner.has_ended() && (wanted == nullptr || !runner.cannot_clean_up());
  }

  void start_missing() {
    for (const auto& [name, vhost] : vhosts_) {
      for (const auto& [id, spec] : vhost.links) {
        if (runners_.contains(id) || !placement_.runs_here(spec)) continue;
        if (spec.kind == link_kind::federated_exchange && given_name_.empty()) {
          pin_cluster_name();
          continue;
        }
        if (!shared_.tree) join_tree();
        runners_.emplace(id, std::make_unique<link_runner>(shared_, spec));
      }
    }
  }

  // The default name changes when the oldest member leaves, and upstream queues are named after it.
  void pin_cluster_name() {
    constexpr std::int64_t retry_delay = 5000;
    if (node_.now() < pin_at_) return;
    pin_at_ = node_.now() + retry_delay;
    server_.node.administrate(put_parameter{std::nullopt,
                                            {},
                                            std::string{cluster_name_parameter},
                                            boost::json::value(server_.default_cluster_name.c_str())});
  }

  void join_tree() {
    shared_.tree =
        supervisor::make(node_.system, {.how = strategy::dynamic, .intensity = node_context::restart_limit},
                         {}, node_.on_supervision_event)
            .value();
    child_definition all;
    all.spec.name = "links";
    all.spec.restart = restart_kind::transient;
    all.as_supervisor = shared_.tree;
    server_.node.tree().add(std::move(all));
  }

  void publish_reports() {
    auto reports = std::make_shared<link_reports>();
    for (const auto& [id, runner] : runners_) {
      if (!runner->is_retiring()) reports->all.push_back(runner->report());
    }
    std::ranges::sort(reports->all, {},
                      [](const link_report& one) { return std::tie(one.vhost, one.kind, one.name, one.id); });
    node_.links.store(reports->all.empty() ? nullptr : std::move(reports));
  }

  server_context& server_;
  node_context& node_;
  boost::asio::io_context io_{1};
  boost::asio::steady_timer timer_{io_};
  link_context shared_{server_, io_};
  link_placement placement_{server_};
  std::uint64_t access_version_ = 0;
  std::string given_name_;  // of the cluster
  std::int64_t pin_at_ = 0;
  std::map<std::string, vhost_links> vhosts_;  // those that have links
  std::map<std::uint64_t, std::unique_ptr<link_runner>> runners_;
  std::atomic<bool> is_awake_{false};
  bool is_stopping_ = false, is_held_copy_ = false;
  std::thread thread_;
};

link_service::link_service(server_context& server) : impl_{std::make_unique<impl>(server)} {}

link_service::~link_service() = default;

}  // namespace posthorn::gateway
