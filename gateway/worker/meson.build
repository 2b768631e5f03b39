gateway_sources += files('calling.cpp', 'effect_rights.cpp', 'item_output.cpp', 'serving.cpp', 'session.cpp')
gateway_cold_sources += files('actor_searches.cpp', 'gateway.cpp', 'worker_tree.cpp')
