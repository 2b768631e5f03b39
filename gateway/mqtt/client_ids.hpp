// The client ids that are connected to this node. Of two connections with one id, the higher epoch survives [mqtt 8].
// If their users differ, an accepted connection survives instead, and its node rejects the later claim.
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
  // A rejection reaches the connection before that.
  std::uint64_t claim(const std::string& key, std::string account, client& owner,
                      gateway::connection_handle handle, const completion& done);
  // Only an accepted connection rejects other users, so a client that is being refused cannot lock out the owner.
  void accept(const std::string& key, std::uint64_t epoch);
  // The connection has ended. Later claims of its id wait until the token is dropped.
  [[nodiscard]] completion release(const std::string& key, std::uint64_t epoch);
  void on_remote_claim(const peer_change& claim, const completion& done);
  // Ignores the claims of other nodes.
  void on_remote_rejection(const peer_change& claim);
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
    std::string account;
    bool is_accepted = false;
    std::vector<completion> successors{};

    void notify() const;
    void reject() const;
  };

  using entry_map = std::unordered_multimap<std::string, entry>;

  // These two need the lock. The first returns false if another user keeps the id.
  [[nodiscard]] bool take_over(const peer_change& claim, const completion& done);
  [[nodiscard]] entry_map::iterator find(const std::string& key, std::uint64_t epoch);

  hub& hub_;
  std::mutex mutex_;
  entry_map entries_;
};

}  // namespace posthorn::mqtt
