// All that a service needs: actors, workflows, activities, their handles, the client, the node, and the function that `main` calls.
//
// Tests also include posthorn/testing.hpp.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/activity.hpp"
#include "posthorn/actor_map.hpp"
#include "posthorn/client.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/handles.hpp"
#include "posthorn/node.hpp"
#include "posthorn/run.hpp"
#include "posthorn/service.hpp"
#include "posthorn/tokens.hpp"
#include "posthorn/workflow_kind.hpp"
