# One Catch2 program per floor, out of every tests/<floor>/*_test.cpp: a new test file needs no line here, so that two
# people never edit one list. Meson looks for files when it configures: after adding one, `touch tests/meson.build`
# (bootstrap.sh notices by itself). A floor's tests may use that floor and all below it.
#
# Suites: `unit` is all of them; `concurrency` are those worth the time under ThreadSanitizer.
catch2_dep = dependency('catch2-with-main', version: '>= 3', include_type: 'system')

list_tests = find_program('list_tests.sh')

bank_capnp = custom_target('bank.capnp', input: 'actors/bank.capnp', output: ['bank.capnp.c++', 'bank.capnp.h'],
  command: [capnp, 'compile', '-oc++:@OUTDIR@', '--src-prefix=' + meson.current_source_dir() / 'actors',
    '--import-path=' + meson.project_source_root(), '@INPUT@'])
bank_schema = static_library('bank_schema', bank_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
bank_dep = declare_dependency(link_with: bank_schema, sources: bank_capnp[1],
  include_directories: include_directories('.', is_system: true), dependencies: [posthorn_api_dep])
cluster_core_dep = declare_dependency(  # the parts of the cluster that need no CAF
  dependencies: [cluster_links_dep, cluster_groups_dep, cluster_discovery_dep, cluster_schema_value_dep, cluster_standby_value_dep])
simulator_dep = declare_dependency(dependencies: cluster_dep, sources: files(  # whole nodes: docs/testing.md
  'simulator/client.cpp', 'simulator/disk.cpp', 'simulator/ledger.cpp', 'simulator/network.cpp', 'simulator/process.cpp',
  'simulator/storm.cpp', 'simulator/trial.cpp', 'simulator/world.cpp'))
floors = [
  # floor, the dependency it declares, uses CAF, suites
  ['mailbox', 'mailbox_dep', false, ['unit']],
  ['access', 'access_dep', false, ['unit']],
  ['persist', 'persist_dep', false, ['unit', 'concurrency']],
  ['actors', 'actors_dep', true, ['unit', 'concurrency']],
  ['cluster', 'cluster_core_dep', false, ['unit', 'concurrency']],
  ['gateway', 'gateway_dep', true, ['unit']],
  ['node', 'node_dep', true, ['unit']],
  ['simulator', 'simulator_dep', true, ['unit']],
]

unit_tests = []
concurrency_tests = []
foreach row : floors
  floor = row[0]
  sources = run_command(list_tests, floor, check: true).stdout().strip()
  if sources != '' and is_variable(row[1])
    arguments = {'dependencies': [get_variable(row[1]), catch2_dep], 'cpp_pch': core_pch}
    if row[2]
      arguments = {
        'dependencies': [get_variable(row[1]), catch2_dep, caf_dep, boost_dep, bank_dep],
        'cpp_pch': broker_pch,
      }
    endif
    simulates_much = floor in ['cluster', 'simulator'] and get_option('optimization') not in ['0', 'g'] and get_option('sanitize') == 'none'
    if floor == 'cluster'
      arguments += {'cpp_args': '-DPOSTHORN_SIMULATOR_COUNT=' + (simulates_much ? '1000' : '8')}
    elif floor == 'simulator'
      arguments += {'cpp_args': '-DPOSTHORN_SIMULATOR_COUNT=' + (simulates_much ? '300' : '4')}
    endif
    # The code under test is optimized. The tests are compiled in half the time without, but the models of mailbox/ and the
    # cluster's simulator would then run for minutes longer.
    test_program = executable(floor + '_test', sources.split('\n'),
      include_directories: root_inc,
      override_options: ['optimization=' + (floor == 'mailbox' or simulates_much ? '1' : '0')],
      kwargs: arguments)
    unit_tests += test_program
    if 'concurrency' in row[3]
      concurrency_tests += test_program
    endif
    # Those of the actors take longest, mostly waiting: they are shared by four processes.
    shares = floor == 'actors' ? [0, 1, 2, 3] : [0]
    foreach share : shares
      name = shares.length() == 1 ? floor : '@0@-@1@'.format(floor, share + 1)
      # The report is what bootstrap.sh counts.
      test(name, test_program,
        args: ['--order', 'decl', '--shard-count', shares.length().to_string(), '--shard-index', share.to_string(),
          '--reporter', 'console', '--reporter', 'xml::out=' + meson.project_build_root() / 'meson-logs' / name + '.catch2.xml'],
        suite: row[3],
        timeout: 600,
        is_parallel: true,
        env: {
          'ASAN_OPTIONS': 'detect_stack_use_after_return=1:strict_string_checks=1',
          'UBSAN_OPTIONS': 'print_stacktrace=1:halt_on_error=1',
          'TSAN_OPTIONS': 'halt_on_error=0:second_deadlock_stack=1:suppressions='
            + meson.current_source_dir() / 'tsan.supp',
        })
    endforeach
  endif
endforeach

# `ninja unit_tests` and `ninja concurrency_tests` build the programs of a suite and no more.
if unit_tests.length() > 0
  alias_target('unit_tests', unit_tests)
endif
if concurrency_tests.length() > 0
  alias_target('concurrency_tests', concurrency_tests)
endif

subdir('ledger_node')
subdir('light_driver')

# The end-to-end tests bring their own programs: a load driver, and the layers that cut the power and move clocks. Preloading
# mixes with no sanitizer.
if get_option('sanitize') == 'none'
  foreach folder : ['e2e', 'powercut', 'clockshift', 'stores', 'dashboard']
    if fs.exists(folder / 'meson.build')
      subdir(folder)
    endif
  endforeach
endif
