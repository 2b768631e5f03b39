// Routers: posthorn/slim/router.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/kinds/router.hpp"
#include "posthorn/slim/router.hpp"
