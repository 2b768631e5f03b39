// The numbers of connections and channels of each user, and of connections in each virtual host, which have limits
// (access/limits.hpp).
//
// Threads   any; a look takes less than a microsecond, and happens when a connection or a channel opens or ends.
#pragma once

#include "access/limits.hpp"
#include "access/user.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::gateway {

class connection_counts {
public:
  using counts = std::map<std::string, std::uint64_t, std::less<>>;
  struct all_counts {
    counts vhosts, connections, channels;

    friend bool operator==(const all_counts&, const all_counts&) = default;
  };

  [[nodiscard]] all_counts own() {
    const std::lock_guard guard{mutex_};
    return {vhosts_, connections_, channels_};
  }
  // The other nodes of the cluster have so many together, which count towards the same limits.
  void set_elsewhere(all_counts now) {
    const std::lock_guard guard{mutex_};
    elsewhere_ = std::move(now);
  }

  // New clients are sent to other nodes with these words, until they are taken back by an empty text.
  void turn_away_while_drained(std::string reason) {
    const std::lock_guard guard{mutex_};
    drained_ = std::move(reason);
  }
  void turn_away_while_busy(std::string reason) {
    const std::lock_guard guard{mutex_};
    busy_ = std::move(reason);
  }
  void turn_away_while_fenced(std::string reason) {
    const std::lock_guard guard{mutex_};
    fenced_ = std::move(reason);
  }
  // Empty: new clients are welcome.
  [[nodiscard]] std::string reason_to_turn_away(bool ignores_busy = false) {
    const std::lock_guard guard{mutex_};
    if (!fenced_.empty()) return fenced_;
    return drained_.empty() && !ignores_busy ? busy_ : drained_;
  }

  // Counts a connection that opens a virtual host, or says why it may not [amqp 70].
  std::optional<refusal> enter(std::string_view vhost, const vhost_limits& of_vhost, const user& who) {
    return enter(vhost, of_vhost, who, who.name);
  }
  // The same under the user's `account_name` (access/account_name.hpp), which `leave` then takes.
  std::optional<refusal> enter(std::string_view vhost, const vhost_limits& of_vhost, const user& who,
                               std::string_view account) {
    const std::lock_guard guard{mutex_};
    const auto in_vhost = number(vhosts_, vhost) + number(elsewhere_.vhosts, vhost);
    const auto of_user = number(connections_, account) + number(elsewhere_.connections, account);
    if (auto full = check_connection(of_vhost, in_vhost, vhost, who.name)) return full;
    if (auto full = check_connection(who.limits, of_user, who.name)) return full;
    ++entry_of(vhosts_, vhost);
    ++entry_of(connections_, account);
    return std::nullopt;
  }
  void leave(std::string_view vhost, std::string_view user) {
    const std::lock_guard guard{mutex_};
    take(vhosts_, vhost, 1);
    take(connections_, user, 1);
  }

  // Counts a channel that is opened, or says why it may not be [amqp 70].
  std::optional<refusal> open_channel(const user& who) { return open_channel(who, who.name); }
  std::optional<refusal> open_channel(const user& who, std::string_view account) {
    const std::lock_guard guard{mutex_};
    const auto of_user = number(channels_, account) + number(elsewhere_.channels, account);
    if (auto full = check_channel(who.limits, of_user, who.name)) return full;
    ++entry_of(channels_, account);
    return std::nullopt;
  }
  void close_channels(std::string_view user, std::uint64_t count) {
    const std::lock_guard guard{mutex_};
    take(channels_, user, count);
  }

private:
  static std::uint64_t number(const counts& of, std::string_view name) {
    const auto found = of.find(name);
    return found == of.end() ? 0 : found->second;
  }
  static std::uint64_t& entry_of(counts& of, std::string_view name) {
    const auto found = of.find(name);
    return found == of.end() ? of[std::string{name}] : found->second;
  }
  static void take(counts& of, std::string_view name, std::uint64_t count) {
    const auto found = of.find(name);
    if (found == of.end()) return;
    if (found->second <= count) {
      of.erase(found);
    } else {
      found->second -= count;
    }
  }

  std::mutex mutex_;  // guards all
  counts vhosts_, connections_, channels_;
  all_counts elsewhere_;
  std::string drained_, busy_, fenced_;
};

}  // namespace posthorn::gateway
