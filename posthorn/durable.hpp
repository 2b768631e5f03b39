// Kinds of durable actors: posthorn/slim/durable.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "broker/durable/actor_kind.hpp"
#include "broker/durable/equal_values.hpp"
#include "broker/durable/schema_fields.hpp"
#include "posthorn/slim/durable.hpp"
#include "posthorn/turn.hpp"
