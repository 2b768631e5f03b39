// The HTTP server of a node: posthorn/slim/http.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "management/local/http_door.hpp"
#include "posthorn/amqp.hpp"
#include "posthorn/node.hpp"
#include "posthorn/slim/http.hpp"
