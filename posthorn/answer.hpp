// Replies, states and consumed messages: posthorn/slim/answer.hpp, together with CAF and the runtime's headers.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/slim/answer.hpp"
#include "posthorn/turn.hpp"
