# The actor runtime: supervisors, inboxes, scheduler, clock.
actors = static_library('actors',
  'child_list.cpp', 'deferred_wakeups.cpp', 'event_bus.cpp',
  'fair_sharing.cpp', 'node_clock.cpp', 'node_scheduler.cpp', 'own_actors.cpp',
  'plain_actors.cpp', 'run_here.cpp', 'simulation.cpp', 'supervisor.cpp', 'supervisor_checks.cpp', 'supervisor_effects.cpp',
  'supervisor_overruns.cpp', 'supervisor_rules.cpp', 'supervisor_state.cpp', 'supervisor_tree.cpp', 'type_ids.cpp',
  'woken_together.cpp',
  include_directories: root_inc, dependencies: [persist_dep, caf_dep], override_options: hot_code, cpp_pch: small_pch['caf'])
actors_dep = declare_dependency(link_with: actors, include_directories: root_inc, dependencies: [persist_dep, caf_dep])
