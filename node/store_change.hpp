// A node that joins or leaves a cluster continues with another store. The old one is moved aside, and never
// deleted.
//
//   next-store/            holds the new store. The change is committed when the folder gets this name.
//   next-store/former/     receives the old store, file by file, and is then renamed:
//   former-store-N/        is a data directory as the node left it.
//   cluster-choice         says "alone" or "join HOST:PORT", and overrides cluster.nodes. "empty" after it
//                          says that the node was reset before, and has no store to go back to. "serve HOST:PORT" joins
//                          whatever cluster.standby says. "forgotten" is "alone" for a node that must serve no client.
//
// Each step is a rename, so the next start can complete a change wherever a crash interrupted it.
//
// Threads   the one that starts and stops the node; it waits for the disk.
#pragma once

#include "access/access_registry.hpp"
#include "base/result.hpp"

#include <filesystem>
#include <optional>
#include <string>

namespace posthorn {

struct cluster_choice {
  static constexpr const char* file_name = "cluster-choice";
  // Used in place of an address when the node finds its cluster through its settings.
  static constexpr const char* by_discovery = "discovered";

  std::string joins{};  // is empty if the node has left
  bool was_empty = false;
  bool ends_standby = false;  // the node follows its site's promotion
  bool is_forgotten = false;  // the node was removed without having asked for it
};

// Returns nullopt if no command has ever made the node join or leave.
[[nodiscard]] result<std::optional<cluster_choice>> read_cluster_choice(
    const std::filesystem::path& directory);

// Returns the folder to which the next change moves the store.
[[nodiscard]] std::filesystem::path place_for_former_store(const std::filesystem::path& directory);

// A node that leaves keeps the users and virtual hosts of `access`. A node that joins starts empty.
[[nodiscard]] result<void> decide_store_change(const std::filesystem::path& directory,
                                               const cluster_choice& choice, const access_registry& access);
// Arranges that the store that was last moved aside is restored.
[[nodiscard]] result<void> decide_store_return(const std::filesystem::path& directory);

// Moves the store aside; no store may be open. The next start is a first start, or joins as `choice` says.
// Returns the store's new path, or nullopt if there was no store.
[[nodiscard]] result<std::optional<std::filesystem::path>> put_store_aside(
    const std::filesystem::path& directory, const std::optional<cluster_choice>& choice);

// Performs the pending change; no store may be open. Returns the old store's new path, if it moved one.
[[nodiscard]] result<std::optional<std::filesystem::path>> complete_store_change(
    const std::filesystem::path& directory);

}  // namespace posthorn
