#include "cluster/consensus/stored_roster.hpp"

#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/consensus/member_table.hpp"
#include "cluster/consensus/schema_replica.hpp"

namespace posthorn::cluster {
namespace {

// Entries that may be uncommitted count too, because a member that has started with a release cannot return to an older one.
result<member_table> members_at_end_of(const group_state& log) {
  member_table table;
  if (log.snapshot && log.snapshot->index != 0) {
    if (const auto restored = table.restore(log.snapshot->data); !restored) return restored.error();
  }
  for (const auto& entry : log.entries) {
    if (const auto applied = table.apply(*entry); !applied) return applied.error();
  }
  return table;
}

}  // namespace

result<void> check_stored_roster(const std::filesystem::path& data_directory) {
  const auto stored = read_group_log(data_directory, schema_group_id);
  // Damage to the log has its own remedy, so it must not count as damage to the store.
  if (!stored) return refused(stored.error().text);
  const auto table = members_at_end_of(stored->log);
  if (!table) return refused("cannot read the cluster's log: " + table.error().text);
  const auto obstacle = table->too_old_for(stored->owner);
  if (!obstacle) return {};
  return refused(*obstacle + ". This data directory is unchanged");
}

}  // namespace posthorn::cluster
