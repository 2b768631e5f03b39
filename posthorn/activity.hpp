// Activities: posthorn/slim/activity.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/durable.hpp"
#include "posthorn/router.hpp"
#include "posthorn/slim/activity.hpp"
