// Carries the frames of gateways over the links between nodes.
//
// Threads   see broker/interfaces/gateway_links.hpp. It is constructed before the links serve.
#pragma once

#include "broker/interfaces/gateway_links.hpp"
#include "cluster/links/links.hpp"

#include <cstring>
#include <mutex>
#include <set>

namespace posthorn::cluster {

class gateway_relay final : public gateway_links {
public:
  gateway_relay(links& network, topic which, std::function<cluster_outline()> describe)
      : links_{network}, topic_{which}, describe_{std::move(describe)} {
    links_.listen(topic_,
                  {.on_frame = [this](node_number from, frame what) { on_frame(from, std::move(what)); },
                   .on_up = [this](node_number node) { report(node, true); },
                   .on_down = [this](node_number node) { report(node, false); },
                   .on_refused = [this](node_number node) { on_refused(node); }});
  }

  void listen(listener told) override {
    const std::lock_guard guard{mutex_};
    listener_ = std::move(told);
    if (!listener_.on_up) return;
    links_.post([this] {
      for (const auto node : up_) report(node, true);
    });
  }

  void send(node_number to, std::vector<std::byte> head, std::vector<envelope_ptr> envelopes) override {
    const auto made = std::make_shared<frame>(
        frame{kj::heapArray<capnp::word>(head.size() / sizeof(capnp::word)), std::move(envelopes)});
    std::memcpy(made->head.asBytes().begin(), head.data(), made->head.asBytes().size());
    links_.post([this, to, made] { links_.send(to, topic_, std::move(*made)); });
  }

  [[nodiscard]] cluster_outline outline() const override { return describe_(); }

private:
  void report(node_number node, bool is_up) {
    if (is_up) {
      up_.insert(node);
    } else {
      up_.erase(node);
    }
    const std::lock_guard guard{mutex_};
    if (const auto& tell = is_up ? listener_.on_up : listener_.on_down) tell(node);
  }

  // The process has probably exited, so no client should wait for it. If the session goes on, the gateways start anew.
  void on_refused(node_number node) {
    if (!up_.contains(node)) return;
    report(node, false);
    report(node, true);
  }

  void on_frame(node_number from, frame what) {
    const std::lock_guard guard{mutex_};
    if (!listener_.on_frame) return;
    listener_.on_frame(from, std::as_bytes(std::span{what.head.begin(), what.head.size()}),
                       std::move(what.envelopes));
  }

  links& links_;
  const topic topic_;
  const std::function<cluster_outline()> describe_;
  std::set<node_number> up_;  // Only the cluster's thread uses it.
  std::mutex mutex_;          // guards the listener
  listener listener_;
};

}  // namespace posthorn::cluster
