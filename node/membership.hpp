// Tracks whether this daemon belongs to a cluster, and changes that. A node's number is fixed before its
// broker starts, so a node that joins, leaves or was forgotten shuts down cleanly and restarts with another
// store (node/store_change.hpp).
//
// Threads   the one that starts and stops the node; `join`, `leave`, `promote` and `stop_app` run on the HTTP
//           thread.
#pragma once

#include "broker/broker.hpp"
#include "cluster/cluster_node.hpp"
#include "cluster/standby/standby_watch.hpp"
#include "management/api/core/call.hpp"
#include "management/views/membership_view.hpp"
#include "node/config/log.hpp"
#include "node/store_change.hpp"

#include <atomic>
#include <thread>

namespace posthorn {

// A node's own state, as known while it is stopped and its store is closed.
struct node_standing {
  access_registry_ptr access;
  std::optional<cluster::cluster_id> shared_cluster{};  // nullopt if there are no other members
  std::string residents{};  // names the durable queues and actors that no other node can take over
};

// Checks that a node named `own_name` can join the cluster at `address`. `found` is the result of probing it.
[[nodiscard]] result<void> check_probed(const std::string& address,
                                        const result<cluster::node_identity>& found,
                                        const std::string& own_name);
[[nodiscard]] error no_cluster_settings();

class node_membership final : public http::membership_view {
public:
  // `on_change` is called on the HTTP thread, and has to stop the node.
  node_membership(const settings& chosen, node_log& log, http::run_later later,
                  std::function<void()> on_change);
  ~node_membership() override;

  // Completes a pending store change, and reads the cluster choice of the last change.
  result<void> settle_store();
  // Configures the broker as a cluster member, if it is to be one. An error means an invalid setting.
  result<void> prepare(broker_settings& wanted);
  // Returns null on a standalone node.
  [[nodiscard]] cluster::cluster_node* part() const noexcept { return part_.get(); }
  [[nodiscard]] std::shared_ptr<cluster::cluster_node> shared_part() const noexcept { return part_; }
  // Returns the address at which other nodes reach this one. It is empty on a standalone node.
  [[nodiscard]] std::string address() const;
  // Returns true if the store's users come from a cluster, so that the node must not create an initial user.
  [[nodiscard]] bool has_changed_store() const noexcept { return choice_.has_value(); }
  // Call this if the broker failed to start. If that start was to complete a join, it arranges the return to
  // the former store, and returns true.
  [[nodiscard]] bool gives_up_joining(const std::string& why);
  // Waits for the cluster, if there is one.
  void serve(broker& running);
  [[nodiscard]] bool is_removed() const noexcept { return is_removed_; }
  // Returns true if the node was forgotten before this start, and no operator has reset it since.
  [[nodiscard]] bool is_forgotten() const noexcept { return choice_ && choice_->is_forgotten; }
  [[nodiscard]] bool is_standby() const { return part_ != nullptr && part_->standbys().is_standby(); }
  // Reloads the cluster's certificate files, if the node uses any. Runs on the HTTP thread.
  void reload_certificates();
  // Call this after HTTP has stopped, and before the broker stops. Returns true if the next start uses
  // another store or cluster.
  result<bool> record_change();
  // Call this at the same point as `record_change`. Returns nullopt unless `stop_app` was requested.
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
  void finish_transactions(bool is_forced);
  void refuse_to_leave(const error& why);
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
  std::optional<ordered_promotion> completed_;  // the promotion that this start completes
  std::shared_ptr<cluster::cluster_node> part_;
  broker* broker_ = nullptr;  // set before HTTP serves any request
  std::atomic<bool> is_removed_ = false;
  std::atomic<bool> was_asked_to_leave_ = false;

  // These belong to the HTTP thread for as long as it serves.
  outcome asked_;
  std::optional<cluster_choice> next_;
  bool stops_app_ = false;
  std::optional<ordered_promotion> promotion_;
  std::thread prober_;
};

}  // namespace posthorn
