// Knows which I/O threads and which nodes have connected subscribers for a topic, and passes messages to them.
//
// Routing sees all subscribers of a virtual host as one pseudo queue (mailbox/routing/live_subscriptions.hpp). That
// settles a publish when each of these threads has handed it to its connections, so a publisher cannot outrun them.
//
// Threads   any.
#pragma once

#include "broker/messages.hpp"
#include "gateway/mqtt/completion.hpp"
#include "gateway/mqtt/records.hpp"

#include <map>
#include <shared_mutex>

namespace posthorn::mqtt {

class hub;

// A persistent session gets its messages of QoS 1 and 2 from its queue.
enum class live_scope : std::uint8_t { all = 0, qos_0 = 1 };

class live_routes {
public:
  explicit live_routes(hub& shared) : hub_{shared} {}

  // An I/O thread has got its first subscriber for a filter, or has lost its last.
  void change(std::size_t thread, const peer_change& what);
  // The same for another node. With `replaces`, these are all of its filters.
  void follow(node_number node, std::span<const peer_change> changes, bool replaces);
  // Appends the filters of this node.
  void list(std::vector<peer_change>& into);
  // Virtual hosts may have been added.
  void attach_all();
  void detach_all();

  void dispatch(const std::string& vhost, std::span<const envelope_ptr> messages, const completion& done,
                bool is_from_peer);

private:
  struct target {
    bool is_node = false;
    std::uint64_t number = 0;  // of the node or the thread
    live_scope scope = live_scope::all;
    friend auto operator<=>(const target&, const target&) = default;
  };
  struct vhost_routes;

  // These two need the lock.
  vhost_routes& update(target to, const peer_change& what);
  void attach(const std::string& vhost, const std::shared_ptr<vhost_routes>& routes);
  [[nodiscard]] queue_ptr make_queue(const std::string& vhost) const;
  bool on_message(const std::string& vhost, queue_message& message);

  hub& hub_;
  // Routing may still hold the routes of a virtual host when the server has stopped, so they share the lock.
  const std::shared_ptr<std::shared_mutex> mutex_ = std::make_shared<std::shared_mutex>();
  std::map<std::string, std::shared_ptr<vhost_routes>, std::less<>> vhosts_;
  // Bytes on their way from actors and queues, which cannot be slowed down.
  const std::shared_ptr<std::atomic<std::size_t>> unawaited_size_ =
      std::make_shared<std::atomic<std::size_t>>();
};

}  // namespace posthorn::mqtt
