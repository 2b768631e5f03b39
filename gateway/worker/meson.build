gateway_sources += files('calling.cpp', 'effect_rights.cpp', 'holder_guard.cpp', 'item_output.cpp', 'polling.cpp', 'serving.cpp', 'session.cpp')
gateway_cold_sources += files('actor_searches.cpp', 'gateway.cpp', 'worker_tree.cpp')
