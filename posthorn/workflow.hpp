// Workflows: posthorn/slim/workflow_kind.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/durable.hpp"
#include "posthorn/slim/workflow_kind.hpp"
