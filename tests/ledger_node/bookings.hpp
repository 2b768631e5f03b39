// The service that tests/e2e/cluster/replication/cluster_workflows.py audits.
#pragma once

#include "posthorn/service.hpp"

#include <cstdint>

// From release 2 on, the workflow has one more step.
posthorn::service booking_service(std::uint32_t shards, std::uint32_t release);
