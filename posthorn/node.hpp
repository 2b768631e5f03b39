// A node in your own program: posthorn/slim/node.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "cluster/actors/remote_actors.hpp"
#include "cluster/cluster_node.hpp"
#include "durable/actor_registry.hpp"
#include "durable/client/client.hpp"
#include "durable/client/queue_consumer.hpp"
#include "durable/state/history.hpp"
#include "durable/turns/actor_port.hpp"
#include "management/local/http_door.hpp"
#include "posthorn/activity.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/events.hpp"
#include "posthorn/router.hpp"
#include "posthorn/slim/node.hpp"
#include "posthorn/supervision.hpp"
