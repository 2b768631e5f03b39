// Schedules: posthorn/slim/schedules.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/durable.hpp"
#include "posthorn/slim/schedules.hpp"
