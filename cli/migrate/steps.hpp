// The steps of a migration. Each reads both brokers, asks the pure functions what to do, and does it.
//
//   plan --copy_definitions, link--> linked --drain--> empty --unlink, drain, forget--> finished
//
// The record is written before the first link and deleted after the last, so a later run finds every link.
//
// Threads   each call blocks the calling thread.
#pragma once

#include "cli/command.hpp"
#include "cli/migrate/backlog.hpp"
#include "cli/migrate/plan.hpp"
#include "cli/migrate/source_broker.hpp"
#include "cli/migrate/tally.hpp"
#include "cli/migrate/target_broker.hpp"

namespace posthorn::migration {

struct session {
  const command_context& context;
  source_broker source;
  target_broker target;
  vhost_names vhosts;
};

// Prints a line of progress, unless the output is quiet or JSON.
void announce(const command_context& context, const std::string& text);

// Returns what the node skipped or warned of, beyond the plan's warnings.
[[nodiscard]] result<std::vector<std::string>> copy_definitions(const session& run, const plan& planned);
// Stores the records, starts the deferred links that are due, and federates the queues.
[[nodiscard]] result<void> link(const session& run, const snapshot& source);
// Returns a sentence for each link that has failed or has not started in time.
[[nodiscard]] result<std::vector<std::string>> await_links(const session& run, const snapshot& source);
[[nodiscard]] result<backlog> read_backlog(const session& run);

struct drain_options {
  finish_options allowed{};
  std::chrono::seconds settle_time{};  // The source has to stay empty for this long.
  bool awaits_disconnect = false;      // It also must have no connection of a link.
};
// Runs shovels until the source is empty. Returns the last step, which is refused or still awaits something
// if that did not succeed.
[[nodiscard]] result<drain_step> drain(const session& run, const drain_options& options, tally& counts);
// Call this after stalled shovels were deleted. It counts the source until their messages are back, or are overdue.
[[nodiscard]] result<void> await_returns(const session& run, std::chrono::seconds settle_time, tally& counts);

// Deletes the links, and restores the policies.
[[nodiscard]] result<void> unlink(const target_broker& target, const vhost_names& vhosts);
[[nodiscard]] result<void> forget(const target_broker& target, const vhost_names& vhosts);

}  // namespace posthorn::migration
