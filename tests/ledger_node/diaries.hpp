// Kinds that store a string in each place where durable actors and workflows store anything.
// tests/e2e/storage/actor_markers.py uses them.
#pragma once

#include "posthorn/service.hpp"

[[nodiscard]] posthorn::service diary_service();
