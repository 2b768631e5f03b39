// A node that joins or leaves a cluster goes on with another store. The old one is moved aside, and never deleted.
//
//   next-store/            holds what is to take the store's place. The change is decided when the folder gets this name.
//   next-store/former/     takes the old store, file by file, and is then renamed:
//   former-store-N/        is a data directory as the node left it.
//   cluster-choice         says "alone" or "join HOST:PORT", and counts more than cluster.nodes. "empty" behind the address
//                          says that the node was reset before, and has no store to go back to. "serve HOST:PORT" joins
//                          whatever cluster.standby says. "forgotten" is "alone" for a node that must serve no client.
//
// Each step is a rename, so the next start completes a change wherever a crash has cut it off.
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
  // This stands for an address when the node joins whomever its settings lead it to.
  static constexpr const char* by_discovery = "discovered";

  std::string joins{};  // is empty if the node has left
  bool was_empty = false;
  bool ends_standby = false;  // the node follows its site's promotion
  bool is_forgotten = false;  // the node was removed without having asked for it
};

// Nothing: the node has never joined or left by a command.
[[nodiscard]] result<std::optional<cluster_choice>> read_cluster_choice(
    const std::filesystem::path& directory);

// The next change moves the store to this folder.
[[nodiscard]] std::filesystem::path place_for_former_store(const std::filesystem::path& directory);

// A node that leaves takes the users and virtual hosts of `access` along. One that joins begins with nothing.
[[nodiscard]] result<void> decide_store_change(const std::filesystem::path& directory,
                                               const cluster_choice& choice, const access_registry& access);
// Decides that the store which was last moved aside comes back.
[[nodiscard]] result<void> decide_store_return(const std::filesystem::path& directory);

// Leaves the directory without a store, while none is open: its next start is a first one, or joins as `choice` says.
// Returns where it has moved a store, if there was one.
[[nodiscard]] result<std::optional<std::filesystem::path>> put_store_aside(
    const std::filesystem::path& directory, const std::optional<cluster_choice>& choice);

// Carries out what was decided, while no store is open. Returns where it has moved a store, if it has.
[[nodiscard]] result<std::optional<std::filesystem::path>> complete_store_change(
    const std::filesystem::path& directory);

}  // namespace posthorn
