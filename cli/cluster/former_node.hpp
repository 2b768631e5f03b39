// Reads the queues in the data directory of a stopped node, from its store and from its Raft log. It opens
// both as a starting node does, and removes no message.
//
// Threads   one; it waits for the disk.
#pragma once

#include "persist/replicas/mailbox_salvage.hpp"
#include "persist/store.hpp"

#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {

class former_node {
public:
  struct queue {
    std::string vhost, name;
    mailbox_id id{};
    group_id group{};
  };
  [[nodiscard]] static result<former_node> open(const std::filesystem::path& directory);

  // Both are 0 if the directory has no folder `cluster`.
  [[nodiscard]] std::uint64_t cluster() const noexcept { return cluster_; }
  [[nodiscard]] std::uint64_t store_id() const noexcept { return store_id_; }
  [[nodiscard]] const std::vector<queue>& queues() const noexcept { return queues_; }
  // Returns nullopt if the node's log of that group is incomplete.
  [[nodiscard]] std::optional<std::uint64_t> last_index(group_id group) const;
  // Returns true if the node has durable actors, delayed messages, or messages in outboxes between groups.
  [[nodiscard]] bool has_more_than_queues() const noexcept { return has_more_; }

  // Each queue can be read once.
  [[nodiscard]] result<mailbox_salvage> read(const queue& one, sequence_set taken);
  [[nodiscard]] const replicas& content() const noexcept { return store_->replicas(); }

private:
  result<void> list_queues();
  result<void> read_log(const std::filesystem::path& directory);

  std::unique_ptr<store> store_;
  std::uint64_t cluster_ = 0, store_id_ = 0;
  std::vector<queue> queues_;
  std::map<group_id, std::uint64_t> last_indices_;
  std::map<mailbox_id, log_remains> of_log_;
  bool has_more_ = false;
};

}  // namespace posthorn
