// The precompiled header of what stands above actors/: see caf_pch.hpp.
#ifndef POSTHORN_PCH_BROKER_PCH_HPP
#define POSTHORN_PCH_BROKER_PCH_HPP

#include "caf_pch.hpp"

#include "broker/broker.hpp"

#endif
