// A place where nodes are listed: DNS, etcd, or the API of Kubernetes.
//
// Threads   the discovery thread, which may block. Only `stop_signal::raise` is called from another thread.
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
  // Returns true as soon as the signal is raised, or false after the timeout.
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
  // Called after a successful `look`. A source that can notify of changes returns early.
  virtual void await_change(std::chrono::milliseconds wait_max, const stop_signal& stop) {
    stop.wait_for(wait_max);
  }
  // Called when the node stops. It blocks only briefly.
  virtual void sign_off() {}
};

// An error means that a setting is invalid. The source is not contacted yet.
[[nodiscard]] result<std::unique_ptr<source>> make_source(const dns_name& name, own_entry self,
                                                          const discovery_settings& settings);
[[nodiscard]] result<std::unique_ptr<source>> make_source(const srv_name& name, const own_entry& self,
                                                          const discovery_settings& settings);
[[nodiscard]] result<std::unique_ptr<source>> make_source(const etcd_prefix& where, own_entry self,
                                                          const discovery_settings& settings);
[[nodiscard]] result<std::unique_ptr<source>> make_source(const kubernetes_service& service, own_entry self,
                                                          const discovery_settings& settings);

}  // namespace posthorn::cluster::discovering
