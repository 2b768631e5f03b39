// The turn of a durable actor: posthorn/slim/turn.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/slim/actor_map.hpp"
#include "posthorn/slim/turn.hpp"

#include <capnp/compat/json.h>
