// Gives the management API the tracer of a broker.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "management/local/node_status.hpp"
#include "management/views/trace_view.hpp"

#include <atomic>

namespace posthorn {

class node_trace final : public http::trace_view {
public:
  // The broker must live until the HTTP server no longer calls its handler.
  void attach(broker& running) noexcept { node_ = &running.context(); }

  result<void> start(const trace_watch& watch) override {
    node_context* const node = node_;
    if (node == nullptr) return not_yet();
    return node->tracer.start(watch, node->clock.date());
  }
  void stop() override {
    if (node_context* const node = node_) node->tracer.stop();
  }
  [[nodiscard]] trace_report report(wanted_stations which) const override {
    node_context* const node = node_;
    return node == nullptr ? trace_report{} : node->tracer.report(which);
  }

private:
  std::atomic<node_context*> node_ = nullptr;  // null while the store is read
};

}  // namespace posthorn
