// The client ids that are connected to this node. Of two connections with one id, the higher epoch survives [mqtt 8].
//
// Threads   any.
#pragma once

#include "gateway/core/connection.hpp"
#include "gateway/mqtt/completion.hpp"
#include "gateway/mqtt/records.hpp"

#include <mutex>
#include <unordered_map>

namespace posthorn::mqtt {

class client;
class hub;

// A `key` is the name of the session's actor, whether or not that exists.
class client_ids {
public:
  explicit client_ids(hub& shared) : hub_{shared} {}

  // Returns the new connection's epoch. `done` ends when earlier ones are closed on all nodes, and their wills are published.
  std::uint64_t claim(const std::string& key, client& owner, gateway::connection_handle handle,
                      const completion& done);
  // The connection has ended. Later claims of its id wait until the token is dropped.
  [[nodiscard]] completion release(const std::string& key, std::uint64_t epoch);
  void on_remote_claim(const std::string& key, std::uint64_t epoch, const completion& done);
  // Appends the claims of the open connections.
  void list(std::vector<peer_change>& into);
  // Makes one connection, or each, ask its session's actor for news.
  void notify(const std::string& key);
  void notify_all();

private:
  struct entry {
    std::uint64_t epoch = 0;
    client* owner = nullptr;  // Valid in work that is posted to the handle. Null after `release`.
    gateway::connection_handle handle;
    std::vector<completion> successors{};

    void notify() const;
  };

  // Needs the lock.
  void take_over(const std::string& key, std::uint64_t epoch, const completion& done);

  hub& hub_;
  std::mutex mutex_;
  std::unordered_multimap<std::string, entry> entries_;
};

}  // namespace posthorn::mqtt
