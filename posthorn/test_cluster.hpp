// The test cluster: posthorn/slim/test_cluster.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/slim/test_cluster.hpp"
#include "posthorn/testing.hpp"
