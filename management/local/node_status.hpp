// This node, as the management API shows it: read from the broker's snapshots, counters and tree, without waiting. It also stops
// and restarts actors of the tree, and sets alarms.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "base/log_rate_limiter.hpp"
#include "broker/broker.hpp"
#include "gateway/amqp091/server.hpp"
#include "management/views/actor_tree_view.hpp"
#include "management/views/alarm_view.hpp"
#include "management/views/broker_view.hpp"
#include "management/views/cluster_view.hpp"

#include <atomic>
#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// Why there is nothing to show before `attach`.
[[nodiscard]] error not_yet();

class node_status final : public http::broker_view, public http::actor_tree_view, public http::alarm_view {
public:
  explicit node_status(std::string node_name) : node_name_{std::move(node_name)} {}

  // From here on there is something to show. Both stay until the HTTP server no longer calls its handler; there need
  // not be an AMQP door.
  void attach(broker& running, const amqp091::server* door, http::cluster_view* cluster = nullptr) noexcept {
    service_ = cluster;
    cluster_ = http::if_member(cluster);
    door_ = door;
    broker_ = &running;
  }

  // Where the node's doors are. Before `attach`.
  void tell_listeners(std::vector<http::listener_summary> all) { listeners_ = std::move(all); }

  // The node serves nobody while it waits for its cluster, and from when it has agreed to join or leave one, or to stop.
  enum class stage : std::uint8_t { reading_store, waiting_for_cluster, changing_cluster, stopping_app };
  void tell_stage(stage now) noexcept { stage_ = now; }

  // Tells how far the store is read, until there is a broker to attach.
  void reading(const recovery_progress& now) noexcept {
    read_ = now.read;
    to_read_ = now.total;
  }

  [[nodiscard]] std::optional<listed_queues> list_queues(std::optional<std::string_view> vhost,
                                                         range which) const override;
  [[nodiscard]] std::optional<http::queue_summary> show_queue(std::string_view vhost,
                                                              std::string_view name) const override;
  [[nodiscard]] http::node_summary overview(
      const std::function<bool(std::string_view vhost)>& is_seen) const override;
  [[nodiscard]] std::string node_name() const override { return node_name_; }
  [[nodiscard]] std::string oldest_node_name() const override;
  void check_login(std::string user, std::string password, bool remote_is_loopback,
                   std::function<void(http::login)> answer, login_origin from) const override;
  [[nodiscard]] http::login check_certified(std::string_view user, bool remote_is_loopback) const override;
  [[nodiscard]] bool has_auth_backend(std::string_view name) const override;
  void check_in_chain(const std::string& user, const std::optional<std::string>& password,
                      bool remote_is_loopback, const std::function<void(const http::chain_verdict&)>& answer,
                      const login_origin& from) const override;
  [[nodiscard]] http::vhost_totals_summary vhost_totals(std::string_view vhost) const override;
  [[nodiscard]] std::string settings_text() const override { return settings_; }
  // Fixed before the first request.
  void tell_settings(std::string text) { settings_ = std::move(text); }
  [[nodiscard]] std::vector<http::login_attempts_summary> login_attempts() const override;
  void forget_login_attempts() const override;
  [[nodiscard]] std::optional<std::string> unhealthy_reason() const override;
  // Returns true for up to 2 s after the node has lost its lease on the cluster's metadata.
  [[nodiscard]] bool is_catching_up() const;
  [[nodiscard]] std::optional<std::string> unkept_reason() const override;
  [[nodiscard]] std::vector<http::problem_summary> list_problems() const override;
  [[nodiscard]] std::vector<http::problem_summary> list_actor_problems() const override;
  [[nodiscard]] std::vector<link_report> list_links() const override;
  [[nodiscard]] boost::json::object health_since(std::int64_t from) const override;
  void note_refused_login(const std::string& user, const std::string& address) const override;
  [[nodiscard]] std::string metrics() const override;
  [[nodiscard]] std::string metrics_of_queues(const http::metrics_choice& chosen) const override;

  [[nodiscard]] result<std::vector<http::actor_summary>> list_actors(std::string_view path, std::size_t depth,
                                                                     std::size_t children_max,
                                                                     std::size_t count_max) const override;
  [[nodiscard]] result<http::actor_summary> show_actor(std::string_view path) const override;
  [[nodiscard]] result<std::vector<http::actor_event_summary>> list_actor_events(
      const http::event_range& which) const override;
  result<void> kill_actor(std::string_view path) override;
  result<void> restart_actor(std::string_view path) override;

  [[nodiscard]] std::vector<http::alarm_summary> list_alarms() const override;
  result<void> set_alarm(std::string_view resource, bool is_raised) override;

private:
  void add_problem_if_forgotten(std::vector<http::problem_summary>& to) const;
  [[nodiscard]] std::string cluster_name(const broker& running) const;
  [[nodiscard]] http::node_summary own_share(const broker& running) const;

  const std::string node_name_;
  const std::chrono::nanoseconds started_at_ = time_since_boot();
  const amqp091::server* door_ = nullptr;              // set before `broker_`
  std::vector<http::listener_summary> listeners_;      // the same
  const http::cluster_view* cluster_ = nullptr;        // the same; null: the node is alone
  const http::cluster_view* service_ = nullptr;        // the same, but also set for a node alone
  std::string settings_;                               // fixed before the first request
  std::atomic<broker*> broker_ = nullptr;              // null while the store is read
  std::atomic<std::uint64_t> read_ = 0, to_read_ = 0;  // records of messages
  std::atomic<stage> stage_ = stage::reading_store;
  // Shared with the logins that are pending.
  const std::shared_ptr<log_rate_limiter> refusal_lines_ = std::make_shared<log_rate_limiter>();
};

}  // namespace posthorn
