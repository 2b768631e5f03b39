// The test node: posthorn/slim/testing.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "durable/testing/test_node.hpp"
#include "posthorn/activity.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/router.hpp"
#include "posthorn/slim/testing.hpp"
