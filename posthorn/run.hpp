// The main function of a service: posthorn/slim/run.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/node.hpp"
#include "posthorn/service.hpp"
#include "posthorn/slim/run.hpp"
