// The settings with which a node starts. posthorn/slim/ includes this header, so it must not include CAF.
#pragma once

#include "access/password.hpp"
#include "base/result.hpp"
#include "broker/fault_plan.hpp"
#include "broker/log_severity.hpp"

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>

namespace posthorn {

class other_nodes;
class simulation;
struct recovery_progress;

// The administrator of a new node, and the virtual host of that user. Without a name, a new node has no user.
struct first_user {
  std::string name = "guest";             // as the user logs in
  secret password{std::string{"guest"}};  // only its hash is stored
  std::string vhost = "/";                // made, if it is another
};

// How a node is started. The defaults suit a node that has its machine to itself.
struct broker_settings {
  std::string node_name = "posthorn";             // as operators see it
  std::filesystem::path data_directory{};         // made if it is not there; of one node at a time
  std::uint64_t map_size = 0;                     // bytes; 0: as much as the file system has
  std::uint64_t disk_free_min = 0;                // bytes; 0: the smaller of 50 MB and 5 % of the file system
  std::chrono::milliseconds consumer_timeout{0};  // of quorum queues that say nothing else; 0: none [amqp 54]
  std::chrono::milliseconds dead_letter_retry{5000};  // of dead letters that found no way [amqp 64]
  std::uint64_t memory_messages_max = std::uint64_t{128} << 20;  // bytes that messages may take of memory
  std::uint64_t memory_publishes_max = std::uint64_t{32} << 20;  // the same on their way in
  // Publishers wait while the process has more bytes of its own than this; 0: never.
  std::uint64_t memory_high_watermark = 0;
  // Threads that run the node's actors, and as many for those of the program; 0: as there are processors.
  unsigned threads = 0;
  password_cost passwords{};  // of those that are hashed from now on
  // Passwords are hashed by this from now on. RabbitMQ reads SHA-256, too.
  password_hash::scheme password_scheme = password_hash::scheme::argon2id;
  // Asked once, when the store is new; an error ends the start. None: guest.
  std::function<result<first_user>()> find_first_user{};
  fault_plan faults{};  // for tests: where the node fails on purpose
  // Called on any thread. None: what matters goes to the standard error stream.
  std::function<void(log_severity, const std::string&)> log{};
  // Called again and again while the store is read at the start, on the thread that starts the broker.
  std::function<void(const recovery_progress&)> on_progress{};
  // Set for a test's node (posthorn/testing.hpp), which runs on the test's thread, in virtual time. Outlives the broker.
  simulation* simulated = nullptr;
  // Set by cluster_node::prepare. Null: the node is alone.
  std::shared_ptr<other_nodes> others{};
  // If the store has more bytes of messages, its queues are read after the start, and those that are wanted first.
  std::uint64_t read_at_start_max = std::uint64_t{64} << 20;
};

}  // namespace posthorn
