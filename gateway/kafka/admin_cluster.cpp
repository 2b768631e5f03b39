// The administrative requests that change nothing: DescribeLogDirs, ListPartitionReassignments and the ACL calls.
#include "broker/kafka/mailbox_call.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "gateway/kafka/admin_changes.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "persist/segments/segment_reader.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace posthorn::kafka {

namespace {

failure no_acls() {
  return {error_code::security_disabled,
          "ACLs are not supported: set the user's permissions in the virtual host"};
}

template <class Response>
void refuse_acl_changes(call& c, std::size_t count) {
  Response response;
  response.results.resize(count);
  for (auto& one : response.results) set_admin_outcome(one, no_acls());
  c.respond(std::move(response));
}

std::map<std::string, std::set<std::int32_t>> log_dir_partitions(const topology& where,
                                                                 const describe_log_dirs_request& request) {
  std::map<std::string, std::set<std::int32_t>> out;
  if (request.topics) {
    for (const auto& topic : *request.topics)
      out[topic.name].insert(topic.partitions.begin(), topic.partitions.end());
    return out;
  }
  where.for_each_exchange([&out](const exchange_state& exchange) {
    for (std::int32_t index = 0; exchange.topic && index < exchange.topic->partition_count; ++index)
      out[exchange.definition.name].insert(index);
  });
  return out;
}

// A replica that this node does not lead, and its place in the response.
struct followed_replica {
  mailbox_id id;
  std::size_t topic = 0, partition = 0;
};

bool is_placed_here(const hub& shared, const cluster_outline& cluster, const queue_definition& partition) {
  if (shared.config.single_address) return true;
  const auto voters = cluster.voters.find(partition.group);
  return voters != cluster.voters.end() &&
         std::count(voters->second.begin(), voters->second.end(), shared.node.number) != 0;
}

// Runs on a reader thread.
void add_replica_sizes(const store& from, const std::vector<followed_replica>& replicas,
                       describe_log_dirs_response& to) {
  auto& directory = to.directories.front();
  for (const auto& replica : replicas) {
    const auto segments = list_segments(from, replica.id);
    if (!segments) {
      directory.error = error_code::storage_error;
      continue;
    }
    auto& entry = directory.topics[replica.topic].partitions[replica.partition];
    for (const auto& segment : *segments) entry.size += static_cast<std::int64_t>(segment.size);
  }
}

}  // namespace

// Each node reports the replicas that Metadata places on it. The path is relative, since any user may ask.
void handle(call& c, describe_log_dirs_request& request) {
  auto& shared = c.shared();
  const auto cluster = shared.links != nullptr ? shared.links->outline() : cluster_outline{};
  std::vector<followed_replica> followed;
  describe_log_dirs_response response;
  auto& directory = response.directories.emplace_back();
  directory.path = "partitions";
  for (const auto& [name, indexes] : log_dir_partitions(c.snapshot(), request)) {
    if (!c.may_describe(name)) continue;
    describe_log_dirs_response_topic topic{.name = name};
    for (const auto index : indexes) {
      const auto partition = find_partition(c.snapshot(), name, index);
      if (!partition) continue;
      if (const auto port = leading_port(*partition)) {
        topic.partitions.push_back(
            {.index = index, .size = static_cast<std::int64_t>(port->ready_size.load())});
      } else if (is_placed_here(shared, cluster, *partition)) {
        followed.push_back({partition->id, directory.topics.size(), topic.partitions.size()});
        topic.partitions.push_back({.index = index, .size = 0});
      }
    }
    if (!topic.partitions.empty()) directory.topics.push_back(std::move(topic));
  }
  if (followed.empty()) return c.respond(std::move(response));
  const auto then = c.later<describe_log_dirs_response>(
      [&c](describe_log_dirs_response sized) { c.respond(std::move(sized)); });
  shared.node.readers->post(
      [then, &from = shared.node.store, replicas = std::move(followed), out = std::move(response)]() mutable {
        add_replica_sizes(from, replicas, out);
        then(std::move(out));
      });
}

void handle(call& c, list_partition_reassignments_request&) {
  c.respond(list_partition_reassignments_response{});
}

void handle(call& c, describe_acls_request&) {
  describe_acls_response response;
  set_admin_outcome(response, no_acls());
  c.respond(std::move(response));
}

void handle(call& c, create_acls_request& request) {
  refuse_acl_changes<create_acls_response>(c, request.acls.size());
}

void handle(call& c, delete_acls_request& request) {
  refuse_acl_changes<delete_acls_response>(c, request.filters.size());
}

}  // namespace posthorn::kafka
