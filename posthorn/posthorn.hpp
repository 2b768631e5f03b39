// All that a service needs: actors, workflows, activities, their handles, the client, the node, and the function that `main` calls.
//
// Tests also include posthorn/slim/testing.hpp.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/slim/activity.hpp"
#include "posthorn/slim/actor_map.hpp"
#include "posthorn/slim/client.hpp"
#include "posthorn/slim/durable.hpp"
#include "posthorn/slim/handles.hpp"
#include "posthorn/slim/node.hpp"
#include "posthorn/slim/run.hpp"
#include "posthorn/slim/service.hpp"
#include "posthorn/slim/tokens.hpp"
#include "posthorn/slim/workflow_kind.hpp"
