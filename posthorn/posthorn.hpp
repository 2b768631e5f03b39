// All that a service needs: actors, workflows, activities, their handles, the client, the node with its listeners, and the
// function that `main` calls. It includes neither CAF, Asio nor Boost.JSON.
//
// Tests also include testing.hpp, test_cluster.hpp or deploy_check.hpp. Plain CAF actors need supervision.hpp, and an AMQP
// client needs light_client.hpp.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/activity.hpp"
#include "posthorn/actor_map.hpp"
#include "posthorn/client.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/events.hpp"
#include "posthorn/handles.hpp"
#include "posthorn/lease.hpp"
#include "posthorn/listen.hpp"
#include "posthorn/node.hpp"
#include "posthorn/router.hpp"
#include "posthorn/run.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/service.hpp"
#include "posthorn/stored_states.hpp"
#include "posthorn/tokens.hpp"
#include "posthorn/workflow_kind.hpp"
