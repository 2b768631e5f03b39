// Connects to a list of addresses whenever a lane has no connection: immediately after a disconnect, then
// with increasing backoff.
//
// Threads   the cluster's. A host name is resolved on a separate thread, which is never waited for.
#pragma once

#include "cluster/links/connection.hpp"
#include "cluster/links/loop.hpp"
#include "cluster/links/warning_limiter.hpp"

namespace posthorn::cluster::linking {

class dialer {
public:
  struct hooks {
    std::function<bool(store_id, std::size_t lane_index)> lacks_connection;
    // Called when the result of dialing an address differs from the previous one.
    std::function<void(const std::string& address, const result<store_id>&)> on_outcome;
    // Called each time a connection is refused at the address where this store was last found.
    std::function<void(store_id)> on_refused;
  };

  dialer(loop& thread, connection_context& context, const node_identity& self, logger log, hooks told);
  ~dialer() { close(); }
  dialer(const dialer&) = delete;
  dialer& operator=(const dialer&) = delete;

  void set_addresses(const std::vector<std::string>& addresses);
  // In the next event loop iteration, dials every lane that has no connection.
  void look_soon();
  void pass_time(std::chrono::microseconds passed, std::chrono::microseconds silence_max);
  void close();

private:
  struct target;
  using target_ptr = std::shared_ptr<target>;
  // DNS lookups reach the event loop through this, for as long as the dialer is open.
  struct cluster_executor {
    std::mutex mutex;
    loop* thread = nullptr;
  };

  void look(const target_ptr& at);
  void look_up(const target_ptr& at);
  void dial(const target_ptr& at, std::size_t lane_index);
  void on_outcome(const target_ptr& at, std::size_t lane_index, const result<store_id>& outcome);
  void report(target& at, const result<store_id>& outcome);

  loop& loop_;
  connection_context& context_;
  const node_identity& self_;
  warning_limiter complaints_;
  hooks told_;
  std::map<std::string, target_ptr> targets_;
  std::vector<connection_ptr> handshakes_;
  std::shared_ptr<cluster_executor> way_back_ = std::make_shared<cluster_executor>();
  bool will_look_ = false;
};

}  // namespace posthorn::cluster::linking
