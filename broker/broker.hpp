// The class `broker`, with the definitions of the types that its functions take and return.
#pragma once

#include "broker/broker_class.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
