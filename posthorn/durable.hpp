// Kinds of durable actors: posthorn/slim/durable.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/encoding/equal_values.hpp"
#include "durable/encoding/schema_fields.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "posthorn/slim/durable.hpp"
#include "posthorn/turn.hpp"
