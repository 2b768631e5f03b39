// One node's broker: the store, the actor system and the actors on it. Doors to the outside stand on top of it.
//
// Ownership   owns everything below the gateways. Gateways stop before it does.
// Threads     start and stop from one thread; everything else from any.
// Errors      a broker that cannot start says why in one sentence.
//
// `node::broker()` exposes this class to programs, so this header only declares the runtime's types, and must not include CAF,
// Boost.JSON or LMDB. The runtime includes broker/broker.hpp, which defines them.
#pragma once

#include "access/access_command.hpp"
#include "access/login_origin.hpp"
#include "access/password.hpp"
#include "actors/caf_declarations.hpp"
#include "base/persistent_map.hpp"
#include "base/result.hpp"
#include "broker/broker_settings.hpp"
#include "broker/limits/alarms.hpp"
#include "broker/telemetry/problems.hpp"

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class access_registry;
class auth_chain;
class event_bus;
class health_history;
class identity;
class key_ring;
class load_history;
class node_totals;
class password_checker;
class queue_problems;
class store;
class supervisor;
class vhost_port;
struct node_context;
struct recovered_store;
struct store_space;
struct supervision_event;
struct tree_event;

// Counts what the broker has done since it was started.
struct broker_totals {
  std::uint64_t published = 0;     // messages that came to queues and actors
  std::uint64_t confirmed = 0;     // to publishers, as durable or gone
  std::uint64_t delivered = 0;     // to consumers, each time that they were
  std::uint64_t acknowledged = 0;  // by consumers
  std::uint64_t commits = 0;       // of the store, whatever was in them
};

// The store, the actor system and the actors of one node.
class broker {
public:
  // Opens the store and brings back what it holds. Returns when every durable queue can be asked.
  static result<std::unique_ptr<broker>> start(broker_settings settings);
  ~broker();
  broker(const broker&) = delete;
  broker& operator=(const broker&) = delete;

  // Writes what the queues still have to write, ends all actors and closes the store. Gateways have stopped before.
  // `how` completes "it was stopped" in the events.
  void stop(std::string_view how = "by its program");
  // For a test's node: drops everything at once, as a crash does. The store stays as the last commit left it.
  void abandon();

  // CAF's, where all actors of the node run.
  [[nodiscard]] caf::actor_system& system() noexcept;
  // The state that the node's own actors share. Programs have no use for it.
  [[nodiscard]] node_context& context() const noexcept;
  // Everything that runs.
  [[nodiscard]] supervisor& tree() const noexcept;
  // The events of the node and of its actors, the newest first.
  [[nodiscard]] result<std::vector<tree_event>> events(std::size_t count_max) const;
  // Those between two times, in milliseconds since 1970.
  [[nodiscard]] result<std::vector<tree_event>> events(std::size_t count_max, std::int64_t from,
                                                       std::int64_t to) const;
  // The same as it happens.
  [[nodiscard]] event_bus& bus() noexcept;
  // As it was started with.
  [[nodiscard]] const std::string& node_name() const noexcept { return settings_.node_name; }
  // Where its store is.
  [[nodiscard]] const std::filesystem::path& data_directory() const noexcept {
    return settings_.data_directory;
  }

  // Null when there is none.
  [[nodiscard]] std::shared_ptr<vhost_port> find_vhost(std::string_view name) const;
  // All of them, by name.
  [[nodiscard]] std::vector<std::shared_ptr<vhost_port>> vhosts() const;

  // The outcome of a login. `loopback_only`: this user may not log in from another machine. `overloaded`: too many passwords
  // wait to be checked.
  enum class login : std::uint8_t { accepted, refused, loopback_only, overloaded };
  // Checks a local user, whatever the back ends are; listeners use `log_in`.
  // The user guest may log in from this machine only [amqp 69]. Checking a password takes tens of milliseconds on a thread
  // of its own: the answer comes there, or at once on this thread, if the user has shown the password lately. Nobody is
  // answered after `stop`.
  void authenticate(std::string user, secret password, bool from_loopback, std::function<void(login)> answer,
                    login_origin from = {}) const;
  // The same for a user whom the client's certificate names, so that no password is needed.
  [[nodiscard]] login authenticate_certified(std::string_view user, bool from_loopback) const;

  // The outcome of `log_in`.
  struct login_result {
    login verdict = login::refused;              // also `overloaded` if a provider is down
    std::shared_ptr<const identity> external{};  // null for a local user; otherwise it has the user's name
    std::string reason{};                        // why the login failed; for the log, not for the client
    bool is_provider_down = false;               // an external back end could not be asked
  };
  // Logs a user in through the chain of back ends (docs/operating/logins.md). Without a password, a client certificate names the user.
  // The answer comes at once or on a back end's thread, and never after `stop`.
  void log_in(std::string user, std::optional<secret> password, bool from_loopback,
              std::function<void(login_result)> answer, login_origin from = {}) const;
  // The same for a local user whom the protocol has authenticated itself.
  void log_in_verified(std::string user, bool from_loopback, std::function<void(login_result)> answer,
                       login_origin from = {}) const;
  // The settings of the back ends; null if the node was started without any.
  [[nodiscard]] const auth_settings* auth() const noexcept { return settings_.auth.get(); }
  // Returns true if one of the back ends is oauth2.
  [[nodiscard]] bool accepts_tokens() const noexcept;

  // Users, virtual hosts and policies as they are now: the snapshot has every change that was answered.
  [[nodiscard]] std::shared_ptr<const access_registry> access() const noexcept;
  // Changes it. The answer comes in the access registry's actor, when the change is durable and holds.
  void administrate(access_command command,
                    std::function<void(const result<access_answer>&)> answer = nullptr);
  // The hash of a new password; on the thread of the passwords, in tens of milliseconds.
  [[nodiscard]] bool offers_scram() const noexcept { return settings_.passwords.scram_iterations != 0; }
  // Without a scheme, by the one of the settings.
  void hash(secret password, std::optional<password_hash::scheme> how,
            std::function<void(result<password_hash>)> answer) const;

  // Clients that have to go, with the reason that they are told.
  struct eviction {
    std::optional<std::string> vhost{};  // of this one; of any, if there is none
    std::optional<std::string> user{};   // the same
    std::string reason;                  // as they are told
    bool spares_external = false;        // `user` means only the local user of that name
  };
  // Tells them, soon.
  void evict(const eviction& who) const;
  // Called on any thread.
  void on_eviction(std::function<void(const eviction&)> listener);

  // Reads the master keys again, and blocks until then. If a key that is in use is missing, nothing changes.
  result<void> reload_keys(const key_sources& from, const std::atomic<bool>* is_cancelled = nullptr);

  // Whether publishers have to wait, and why.
  [[nodiscard]] resource_alarms& alarms() noexcept { return alarms_; }
  // Bytes that the process may take before they have to; 0: any number.
  [[nodiscard]] std::uint64_t memory_high_watermark() const noexcept {
    return settings_.memory_high_watermark;
  }

  // Lists the problems of the node and its actors: the worst first, and one entry for each reason.
  [[nodiscard]] std::vector<problem> problems() const;
  // Gives only the alarms and the problems of single actors, which takes no look at all queues.
  [[nodiscard]] std::vector<problem> actor_problems() const;
  // The node notes its figures here, for 24 hours.
  [[nodiscard]] const health_history& history() const noexcept;
  // The rates, depth and latency of the node, its queues and its kinds, for 24 hours.
  [[nodiscard]] load_history& load() const noexcept;

  // How many queues are still to be read from the store.
  [[nodiscard]] std::size_t unread_queue_count() const noexcept;
  // How many messages the node has read from the store when it started.
  [[nodiscard]] std::uint64_t message_count_at_start() const noexcept { return messages_at_start_; }
  // Counted since the start, over all queues.
  [[nodiscard]] broker_totals totals() const;
  // The same and more, with how fast it changes.
  [[nodiscard]] const node_totals& numbers() const noexcept;
  // How much of the disk the store takes, and how much is left.
  [[nodiscard]] store_space space() const;
  // All metrics in the Prometheus text format.
  [[nodiscard]] std::string metrics() const;

private:
  struct runtime;
  explicit broker(broker_settings settings);

  // The steps of the start, in this order.
  result<void> open_store();
  result<void> prepare(const recovered_store& recovered);
  result<void> join_cluster(const recovered_store& recovered);
  result<void> start_tree(recovered_store recovered);

  void listen_to_actors();
  result<access_registry> first_access(const recovered_store& recovered);
  result<void> start_auth_chain();
  void start_vhost(const std::string& name);
  void stop_vhost(const std::string& name);
  void on_supervision_event(const supervision_event& event);
  void note_problem(const supervision_event& event);
  [[nodiscard]] queue_problems& piles() const noexcept;
  void watch_clock();
  void watch_memory();
  void ensure_scram_key();
  [[nodiscard]] std::optional<problem> durability_problem() const;
  [[nodiscard]] const node_context& shared() const noexcept;

  std::atomic<bool> awaits_scram_key_{false};
  broker_settings settings_;
  std::shared_ptr<key_ring> keys_;
  std::unique_ptr<store> store_;
  std::unique_ptr<runtime> runtime_;
  using vhost_map = persistent_map<std::shared_ptr<vhost_port>>;
  // Changed by the access registry's actor, and before it.
  std::atomic<std::shared_ptr<const vhost_map>> vhosts_ = std::make_shared<const vhost_map>();
  std::unique_ptr<password_checker> logins_;
  std::unique_ptr<auth_chain> auth_chain_;
  mutable std::mutex eviction_mutex_;
  std::function<void(const eviction&)> eviction_listener_;
  resource_alarms alarms_;
  std::uint64_t messages_at_start_ = 0;
};

}  // namespace posthorn
