// A broker in virtual time, and a connection to it. Everything happens in `run` and `advance` of its node, on the thread of
// the test.
#pragma once

#include "durable/testing/test_node.hpp"
#include "tests/broker/probed_broker.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::probed {

class virtual_broker {
public:
  explicit virtual_broker(std::uint64_t seed = 1) : node{settings_of(seed)} { connect(); }

  // A connection that was there before a crash is gone with it.
  void connect() { c = std::make_unique<client>(node.broker()); }
  void crash_and_restart() {
    c.reset();
    node.crash_and_restart();
    connect();
  }
  queue_handle declare(const std::string& name, const field_table& arguments = {}) {
    const auto token = c->ask_vhost(c->a_queue(name, arguments));
    node.run();
    const auto declared = c->answer<queue_declared>(token);
    return port_of(*declared.queue).shared_from_this();
  }
  consumer_id consume_from(const queue_handle& queue, std::uint32_t prefetch = 0) {
    const auto id = c->start_consuming(queue, prefetch);
    node.run();
    c->answer<done>(c->last_asked);
    return id;
  }
  // The deliveries that have come by now and were not looked at.
  std::vector<delivery> taken() {
    node.run();
    const std::lock_guard guard{c->heard->mutex};
    return std::exchange(c->heard->deliveries, {});
  }
  std::size_t settled() {
    node.run();
    return c->heard->settled_count;
  }

  raw_test_node node;
  std::unique_ptr<client> c;

private:
  static test_settings settings_of(std::uint64_t seed) {
    test_settings settings;
    settings.seed = seed;
    return settings;
  }
};

}  // namespace posthorn::probed
