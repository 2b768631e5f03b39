// Whether this daemon belongs to a cluster, and how that changes. A node's number is fixed before its broker starts, so a node
// that joins, leaves or was forgotten stops in order and starts anew with another store (node/store_change.hpp).
//
// Threads   the one that starts and stops the node, except for `join`, `leave`, `promote` and `stop_app`, which run on that of HTTP.
#pragma once

#include "broker/broker.hpp"
#include "cluster/cluster_node.hpp"
#include "cluster/standby/standby_watch.hpp"
#include "management/api/call.hpp"
#include "management/views/membership_view.hpp"
#include "node/config/log.hpp"
#include "node/store_change.hpp"

#include <atomic>
#include <thread>

namespace posthorn {

// A node knows this of itself while it is stopped and its store is closed.
struct node_standing {
  access_registry_ptr access;
  std::optional<cluster::cluster_id> shared_cluster{};  // nothing: the node has no fellow members
  std::string residents{};  // names the durable queues and actors that no other node can take over
};

// Says why a node of this name cannot join the cluster at `address`, where a probe has found this.
[[nodiscard]] result<void> check_probed(const std::string& address,
                                        const result<cluster::node_identity>& found,
                                        const std::string& own_name);
[[nodiscard]] error no_cluster_settings();

class node_membership final : public http::membership_view {
public:
  // `on_change` is called on HTTP's thread, and has the node stopped.
  node_membership(const settings& chosen, node_log& log, http::run_later later,
                  std::function<void()> on_change);
  ~node_membership() override;

  // Completes a change of the store that was decided, and reads what the last change chose.
  result<void> settle_store();
  // Makes the broker one of a cluster, if it is to be. An error is a wrong setting.
  result<void> prepare(broker_settings& wanted);
  // Null: the node is alone.
  [[nodiscard]] cluster::cluster_node* part() const noexcept { return part_.get(); }
  // Other nodes reach this one there. Empty: it is alone.
  [[nodiscard]] std::string address() const;
  // The store has its users from a cluster, so the node makes no first one.
  [[nodiscard]] bool has_changed_store() const noexcept { return choice_.has_value(); }
  // The broker could not start. If that was to complete a join, the old store is to come back, and this says so.
  [[nodiscard]] bool gives_up_joining(const std::string& why);
  // Waits for the cluster, if there is one.
  void serve(broker& running);
  [[nodiscard]] bool is_removed() const noexcept { return is_removed_; }
  // The node was forgotten before this start, and no operator has reset it since.
  [[nodiscard]] bool is_forgotten() const noexcept { return choice_ && choice_->is_forgotten; }
  [[nodiscard]] bool is_standby() const { return part_ != nullptr && part_->standbys().is_standby(); }
  // Reads the cluster's certificate files again, if the node uses any. Runs on the thread of HTTP.
  void reload_certificates();
  // Is called when HTTP has stopped, and before the broker does. True: the next start has another store or cluster.
  result<bool> record_change();
  // Is called at the same time. Nothing: nobody has given `stop_app`.
  [[nodiscard]] std::optional<node_standing> standing_if_stopped() const;
  [[nodiscard]] bool stops_app() const noexcept { return stops_app_; }

  void join(const std::string& address, outcome answer) override;
  void leave(bool is_forced, outcome answer) override;
  void stop_app(std::function<void(const result<void>&)> answer) override;
  void promote(bool is_forced, promotion_outcome answer) override;

private:
  // Dates and times are in milliseconds.
  struct ordered_promotion {
    std::int64_t date = 0, lag = -1;  // the lag is negative if it is unknown
  };

  [[nodiscard]] bool is_changing() const noexcept { return asked_ || next_ || stops_app_ || promotion_; }
  [[nodiscard]] bool has_heir() const;
  [[nodiscard]] bool is_joining() const;
  [[nodiscard]] result<void> may_join() const;
  void on_probed(const std::string& address, const result<cluster::node_identity>& found);
  void remove_self();
  [[nodiscard]] cluster_choice choice_after_removal() const;
  void on_removed();
  void refuse(const error& why);
  void change_to(cluster_choice next);

  // These are in membership_promotion.cpp.
  void on_verdict(const result<cluster::promotion_verdict>& verdict, std::int64_t ordered_at,
                  const promotion_outcome& answer);
  [[nodiscard]] result<void> record_promotion() const;
  void read_promotion();
  void tell_of_standby();
  void follow_promoted(const std::string& address);

  const std::filesystem::path directory_;
  std::optional<cluster_settings> cluster_;
  node_log& log_;
  const http::run_later later_;
  const std::function<void()> on_change_;
  std::optional<cluster_choice> choice_;
  std::optional<ordered_promotion> completed_;  // this start completes it
  std::shared_ptr<cluster::cluster_node> part_;
  broker* broker_ = nullptr;  // is set before HTTP lets anybody in
  std::atomic<bool> is_removed_ = false;
  std::atomic<bool> was_asked_to_leave_ = false;

  // These belong to HTTP's thread for as long as it serves.
  outcome asked_;
  std::optional<cluster_choice> next_;
  bool stops_app_ = false;
  std::optional<ordered_promotion> promotion_;
  std::thread prober_;
};

}  // namespace posthorn
