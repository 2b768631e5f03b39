# Builds the core of the raft library, unchanged: no libuv, no compression, and assertions in every kind of build.
project('raft', 'c', version: '0.22.1', license: 'LGPL-3.0-only WITH LGPL-3.0-linking-exception')

subdir('include')
sources = []
foreach name : ['byte', 'client', 'configuration', 'convert', 'election', 'entry', 'err', 'heap', 'membership', 'message',
  'progress', 'raft', 'random', 'recv', 'recv_append_entries', 'recv_append_entries_result', 'recv_install_snapshot',
  'recv_request_vote', 'recv_request_vote_result', 'recv_timeout_now', 'replication', 'restore', 'state', 'timeout',
  'tracing', 'trail']
  sources += 'src' / name + '.c'
endforeach

# No symbol is exported, so a program may use another version of the library beside this one.
raft_core = static_library('raft_core', sources, include_directories: 'include', pic: true,
  c_args: ['-w', '-UNDEBUG', '-D_GNU_SOURCE', '-DRAFT_API=', '-fno-strict-aliasing'], gnu_symbol_visibility: 'hidden',
  override_options: ['c_std=gnu11', 'unity=off', 'werror=false'])
raft_inc = include_directories('.', 'include', is_system: true)
