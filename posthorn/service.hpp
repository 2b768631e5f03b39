// Services: posthorn/slim/service.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/activity.hpp"
#include "posthorn/slim/service.hpp"
