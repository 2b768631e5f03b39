#include "management/peers/cluster_metrics.hpp"

#include "access/group_record.hpp"
#include "broker/telemetry/metrics_text.hpp"

namespace posthorn::peers {
namespace {

void add_group_metrics(const http::cluster_summary& cluster, metrics_text& out) {
  std::uint64_t led = 0, leaderless = 0, lacking = 0, alone = 0, lag_max = 0, terms = 0;
  for (const auto& group : cluster.groups) {
    terms += group.term;
    if (!group.leader) ++leaderless;
    if (group.lacks_replicas()) ++lacking;
    if (group.has_one_replica()) ++alone;
    if (const auto* const leader = cluster.find(group.leader); leader == nullptr || !leader->is_self)
      continue;
    ++led;
    for (const auto& one : group.replicas) lag_max = std::max(lag_max, one.lag);
  }
  out.gauge("posthorn_cluster_groups", "Raft groups of replicated queues and actors.", cluster.groups.size());
  out.gauge("posthorn_cluster_groups_led", "Raft groups that this node leads.", led);
  out.gauge("posthorn_cluster_groups_without_leader", "Raft groups without a leader known to this node.",
            leaderless);
  out.gauge("posthorn_cluster_groups_short_of_replicas", "Raft groups with an unreachable voting replica.",
            lacking);
  out.gauge("posthorn_cluster_groups_with_one_replica",
            "Raft groups that have one replica and should have more.", alone);
  out.gauge("posthorn_cluster_group_terms", "Increases with each leader election in a Raft group.", terms);
  out.gauge("posthorn_cluster_replica_lag_max",
            "Entries that the slowest replica lacks, in the groups that this node leads.", lag_max);
  double lease = 0;
  for (const auto& group : cluster.groups) lease = std::max(lease, group.lease_seconds);
  out.begin("posthorn_cluster_lease_seconds", "gauge", "Longest lease of the groups that this node leads.");
  out.add_fraction(lease, {});
}

}  // namespace

std::string discovery_metrics(const std::optional<cluster::discovery_figures>& found) {
  if (!found) return {};
  metrics_text out;
  out.gauge("posthorn_cluster_discovery_up", "1 while the discovery source responds.",
            found->answers ? 1 : 0);
  out.gauge("posthorn_cluster_discovery_nodes", "Nodes in the discovery source's latest list.",
            found->listed_count);
  return out.text();
}

std::string lease_metrics(bool has_lease) {
  metrics_text out;
  out.gauge("posthorn_cluster_metadata_lease",
            "1 while this node holds a metadata lease, so it has every confirmed declaration.",
            has_lease ? 1 : 0);
  return out.text();
}

std::string cluster_metrics(const http::cluster_summary& cluster, const http::member_report& own) {
  metrics_text out;
  const auto* const leader = cluster.leader ? cluster.find(*cluster.leader) : nullptr;
  out.gauge("posthorn_cluster_members", "Nodes that belong to the cluster.", cluster.members.size());
  out.begin("posthorn_cluster_member_up", "gauge", "1 while this node reaches the member.");
  for (const auto& one : cluster.members) out.add(one.is_running ? 1 : 0, {{"member", one.name}});
  out.begin("posthorn_cluster_member_drained", "gauge", "1 while the member is being drained.");
  for (const auto& one : cluster.members) out.add(one.is_drained ? 1 : 0, {{"member", one.name}});
  out.begin("posthorn_cluster_clock_skew_seconds", "gauge",
            "How far the member's wall clock differs from this node's.");
  for (const auto& one : cluster.members) {
    if (!one.clock_skew) continue;
    out.add_fraction(std::chrono::duration<double>{std::chrono::abs(*one.clock_skew)}.count(),
                     {{"member", one.name}});
  }
  out.gauge("posthorn_cluster_spreading", "1 while leaders or replicas may still be rebalanced.",
            cluster.is_spreading ? 1 : 0);
  out.gauge("posthorn_cluster_majority", "1 while this node reaches a majority of the voters.",
            cluster.spare_voters() >= 0 ? 1 : 0);
  out.gauge("posthorn_cluster_leader", "1 on the leader of the cluster metadata.",
            leader != nullptr && leader->is_self ? 1 : 0);
  out.gauge("posthorn_cluster_term", "Raft term of the cluster metadata; increases with each election.",
            cluster.term);
  out.gauge("posthorn_cluster_schema_index", "Index of the cluster metadata log that this node has reached.",
            own.schema_index);
  out.gauge("posthorn_cluster_outbox_messages",
            "Messages in this node's outboxes for queues and actors on other nodes.", own.outbox);
  add_group_metrics(cluster, out);
  using link = http::link_summary;
  const auto of_links = [&](const char* name, const char* type, const char* help, auto field) {
    out.begin(name, type, help);
    for (const auto& one : own.links) out.add(one.*field, {{"peer", one.peer}});
  };
  of_links("posthorn_cluster_link_connected", "gauge", "1 while the link has its connections.",
           &link::is_connected);
  of_links("posthorn_cluster_link_sent_bytes_total", "counter", "Bytes sent to the peer.", &link::bytes_sent);
  out.begin("posthorn_cluster_link_sent_frames_total", "counter", "Frames sent to the peer.");
  for (const auto& one : own.links) {
    for (const auto& [topic, count] : one.frames_sent) out.add(count, {{"peer", one.peer}, {"topic", topic}});
  }
  of_links("posthorn_cluster_link_received_bytes_total", "counter", "Bytes received from the peer.",
           &link::bytes_received);
  of_links("posthorn_cluster_link_unacknowledged_bytes", "gauge",
           "Bytes sent that the peer has not yet acknowledged.", &link::bytes_unacknowledged);
  of_links("posthorn_cluster_link_reconnects_total", "counter", "Reconnections of the link.",
           &link::reconnects);
  out.begin("posthorn_cluster_link_round_trip_seconds", "gauge", "Round-trip time to the peer.");
  for (const auto& one : own.links)
    out.add_fraction(std::chrono::duration<double>{one.round_trip}.count(), {{"peer", one.peer}});
  return out.text();
}

std::string recovery_metrics(const access_registry& access) {
  std::size_t count = 0;
  for (const auto& group : access.groups()) count += group->recoveries.size();
  metrics_text out;
  out.gauge("posthorn_cluster_recoveries_open",
            "Recovered queues for which other nodes may still have messages.", count);
  const auto groups = access.groups();
  out.gauge("posthorn_cluster_shards_splitting",
            "Shards of durable actors that are being split, or wait for that.",
            static_cast<std::size_t>(std::count_if(groups.begin(), groups.end(),
                                                   [](const auto& one) { return one->pieces != 0; })));
  return out.text();
}

std::string standby_metrics(const http::cluster_summary& cluster,
                            const std::optional<cluster::promotion_figures>& promotion) {
  using seconds = std::chrono::duration<double>;
  metrics_text out;
  if (promotion) {
    out.begin("posthorn_cluster_promotion_seconds", "gauge",
              "Time from the promote command until this node served clients (RTO).");
    out.add_fraction(seconds{promotion->took}.count(), {});
  }
  if (promotion && promotion->lag) {
    out.begin("posthorn_cluster_promotion_lag_seconds", "gauge",
              "The lag of this node when it was promoted (RPO).");
    out.add_fraction(seconds{*promotion->lag}.count(), {});
  }
  if (cluster.standbys.empty()) return out.text();
  out.begin("posthorn_cluster_standby_up", "gauge", "1 while this node reaches the standby.");
  for (const auto& one : cluster.standbys) out.add(one.is_running ? 1 : 0, {{"standby", one.name}});
  out.begin("posthorn_cluster_standby_complete", "gauge",
            "1 while the standby is known to have a complete copy.");
  for (const auto& one : cluster.standbys) out.add(one.lag.age ? 1 : 0, {{"standby", one.name}});
  out.begin(
      "posthorn_cluster_standby_lag_seconds", "gauge",
      "Replication lag of the standby: it has every message confirmed before this many seconds ago (RPO).");
  for (const auto& one : cluster.standbys) {
    if (one.lag.age) out.add_fraction(seconds{*one.lag.age}.count(), {{"standby", one.name}});
  }
  out.begin("posthorn_cluster_standby_lag_entries", "gauge",
            "Entries of all logs that the standby is known to lack.");
  for (const auto& one : cluster.standbys) {
    if (one.lag.entries) out.add(*one.lag.entries, {{"standby", one.name}});
  }
  return out.text();
}

}  // namespace posthorn::peers
