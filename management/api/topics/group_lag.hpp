// Measures how far Kafka consumer groups are behind the ends of their partitions.
//
// Threads   a `topic_job`'s.
#pragma once

#include "management/api/topics/topic_job.hpp"
#include "management/views/group_progress.hpp"

#include <boost/json/object.hpp>

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace posthorn::http {

struct group_position {
  std::int64_t committed = -1;  // -1 if the partition is only assigned.
  std::string member{};
  probe_result log{};
  std::int64_t committed_at = 0;
};

struct measured_group {
  kafka::group_description group;
  std::map<std::string, std::map<std::int32_t, group_position>> topics{};
};

[[nodiscard]] std::vector<measured_group> measure_groups(topic_job& job, const topology& where,
                                                         std::vector<kafka::group_description> groups);

struct coordinated_groups {
  std::vector<kafka::group_description> groups{};
  std::size_t coordinator_count = 0;  // The coordinators that answered.
};
// Returns the groups whose coordinators run on this node, with their offsets.
[[nodiscard]] coordinated_groups groups_of_this_node(const topic_job& job, const topology& where,
                                                     bool with_members = false);

// The details are the members and the partitions.
[[nodiscard]] boost::json::object consumer_group_as_json(const measured_group& measured,
                                                         const std::string& vhost, const std::string& node,
                                                         bool with_details);

// Starts a job that measures this node's groups, if a measurement is due. Any thread may call this.
void refresh_group_progress(const call& asked, const std::shared_ptr<group_progress>& progress);

// Responds with the metrics in `text`, followed by the lag of this node's groups if that is chosen.
void answer_with_group_metrics(const call& asked, const metrics_choice& chosen, std::string text,
                               const responder& answer);

}  // namespace posthorn::http
