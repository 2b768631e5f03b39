// A place where nodes are listed: DNS, etcd, or the API of Kubernetes.
//
// Threads   that of discovery, which may wait. Only `stop_signal::raise` is called from another.
#pragma once

#include "cluster/discovery/listing.hpp"
#include "cluster/discovery/source_name.hpp"
#include "cluster/settings.hpp"

#include <chrono>
#include <future>
#include <memory>

namespace posthorn::cluster::discovering {

class stop_signal {
public:
  void raise() { raised_.set_value(); }
  // It returns true as soon as the signal is raised, and false after the time.
  bool wait_for(std::chrono::milliseconds time) const {
    return seen_.wait_for(time) == std::future_status::ready;
  }
  [[nodiscard]] bool is_raised() const { return wait_for({}); }

private:
  std::promise<void> raised_;
  std::future<void> seen_ = raised_.get_future();
};

class source {
public:
  source() = default;
  virtual ~source() = default;
  source(const source&) = delete;
  source& operator=(const source&) = delete;

  [[nodiscard]] virtual result<listing> look(const stop_signal& stop) = 0;
  // This follows a look that has succeeded. A source that tells of changes returns early.
  virtual void await_change(std::chrono::milliseconds wait_max, const stop_signal& stop) {
    stop.wait_for(wait_max);
  }
  // The node stops. This takes a moment at most.
  virtual void sign_off() {}
};

// An error is a wrong setting. Nobody is asked yet.
[[nodiscard]] result<std::unique_ptr<source>> make_source(const dns_name& name, own_entry self,
                                                          const discovery_settings& settings);
[[nodiscard]] result<std::unique_ptr<source>> make_source(const srv_name& name, const own_entry& self,
                                                          const discovery_settings& settings);
[[nodiscard]] result<std::unique_ptr<source>> make_source(const etcd_prefix& where, own_entry self,
                                                          const discovery_settings& settings);
[[nodiscard]] result<std::unique_ptr<source>> make_source(const kubernetes_service& service, own_entry self,
                                                          const discovery_settings& settings);

}  // namespace posthorn::cluster::discovering
