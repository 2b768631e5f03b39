// The administrative requests that change nothing: DescribeLogDirs, ListPartitionReassignments and the ACL calls.
#include "broker/kafka/mailbox_call.hpp"
#include "gateway/kafka/admin_changes.hpp"
#include "gateway/kafka/handlers.hpp"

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

}  // namespace

// Each node reports the partitions that it leads. The path is relative, since any user may ask.
void handle(call& c, describe_log_dirs_request& request) {
  describe_log_dirs_response response;
  auto& directory = response.directories.emplace_back();
  directory.path = "partitions";
  for (const auto& [name, indexes] : log_dir_partitions(c.snapshot(), request)) {
    if (!c.may_describe(name)) continue;
    describe_log_dirs_response_topic topic{.name = name};
    for (const auto index : indexes) {
      const auto partition = find_partition(c.snapshot(), name, index);
      if (const auto port = partition ? leading_port(*partition) : nullptr)
        topic.partitions.push_back(
            {.index = index, .size = static_cast<std::int64_t>(port->ready_size.load())});
    }
    if (!topic.partitions.empty()) directory.topics.push_back(std::move(topic));
  }
  c.respond(std::move(response));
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
