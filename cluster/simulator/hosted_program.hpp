// A user's program in one simulated process. It adds kinds and routers as `posthorn::node` does, but never
// blocks: it polls on the process's cluster thread until the cluster has decided.
//
// Ownership   made when the process is ready, and destroyed right before it crashes.
#pragma once

#include "cluster/simulator/raw_test_cluster.hpp"
#include "cluster/simulator/world.hpp"
#include "durable/client/client.hpp"
#include "durable/testing/kind_host.hpp"

namespace posthorn::cluster::simulated {

class hosted_program {
public:
  explicit hosted_program(process& on);
  ~hosted_program();
  hosted_program(const hosted_program&) = delete;
  hosted_program& operator=(const hosted_program&) = delete;

  // Begins to add these. Call it only while `is_adding` returns false.
  void add(program_parts parts);
  [[nodiscard]] bool is_adding() const { return pending_.has_value(); }
  // Returns the error of the last `add`, once.
  [[nodiscard]] std::optional<error> take_failure() { return std::exchange(failure_, std::nullopt); }
  [[nodiscard]] client& calls() { return *client_; }

private:
  void poll();
  // These return false if they have to be called again later.
  [[nodiscard]] result<bool> add_pending();
  [[nodiscard]] bool claim_pending_kinds();
  [[nodiscard]] bool declare_worker_queues();
  [[nodiscard]] result<bool> finish_request();

  process& on_;
  std::unique_ptr<client> client_;
  std::unique_ptr<kind_host> host_;  // null unless the kinds run outside of the node
  std::optional<program_parts> pending_;
  std::future<result<void>> request_;  // a claim or a declaration, if valid
  std::optional<error> failure_;
};

}  // namespace posthorn::cluster::simulated
