# The supervisor's value needs no CAF, and neither does anything else here: one source instead of the whole floor.
executable('bench_micro', 'envelope.cpp', 'mailbox.cpp', 'main.cpp', 'routing.cpp', 'store.cpp', 'supervision.cpp',
  'wire.cpp', '../../actors/child_list.cpp',
  '../../actors/supervisor_checks.cpp', '../../actors/supervisor_rules.cpp',
  '../../actors/supervisor_state.cpp', build_by_default: false, include_directories: root_inc,
  dependencies: [mailbox_dep, persist_dep, amqp091_codec_dep])
