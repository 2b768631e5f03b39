# Catch2 programs, out of every tests/<layer>/**/*_test.cpp: a new test file needs no line here. Meson looks for files when it
# configures: after adding one, `touch tests/meson.build` (bootstrap.sh notices by itself). Neighbouring layers share a program,
# because each program costs a precompiled header and a link.
#
# Suites: `unit` is all of them; `concurrency` are those worth the time under ThreadSanitizer.
catch2_dep = dependency('catch2-with-main', version: '>= 3', include_type: 'system')

list_tests = find_program('list_tests.sh')

configure_file(output: 'replay_folder.hpp',
  configuration: {'POSTHORN_REPLAY_FOLDER': '"@0@"'.format(meson.current_source_dir() / 'replay')})

bank_capnp = custom_target('bank.capnp', input: 'actors/bank.capnp', output: ['bank.capnp.c++', 'bank.capnp.h'],
  command: [capnp, 'compile', '-oc++:@OUTDIR@', '--src-prefix=' + meson.current_source_dir() / 'actors',
    '--import-path=' + meson.project_source_root(), '@INPUT@'])
bank_schema = static_library('bank_schema', bank_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
bank_dep = declare_dependency(link_with: bank_schema, sources: bank_capnp[1],
  include_directories: include_directories('.', is_system: true), dependencies: [posthorn_api_dep])
simulator_sources = files(  # whole nodes: tests/README.md
  'simulator/client.cpp', 'simulator/fake_file_system.cpp', 'simulator/ledger.cpp', 'simulator/storm.cpp', 'simulator/trial.cpp')
simulated_worker_dep = declare_dependency(link_whole: static_library('simulated_worker', 'simulated_worker/simulated_worker.cpp',
  include_directories: root_inc, dependencies: durable_dep, override_options: ['optimization=0']))
# The API without the libraries that a whole node needs: cluster/, gateway/, client/ and management/.
below_cluster_deps = []
if not is_unity
  api_alone = static_library('posthorn_api_alone', build_by_default: false,
    objects: [posthorn_api.extract_all_objects(recursive: false), client.extract_objects('saved_stream.cpp')])
  below_cluster_deps = [declare_dependency(link_with: [api_alone, bank_schema]), durable_dep, simulated_worker_dep, catch2_dep]
endif
programs = [
  # name, folders, dependencies, uses CAF, suites
  ['mailbox', ['base', 'mailbox'], [mailbox_dep], false, ['unit']],
  ['access', ['access'], [access_dep], false, ['unit']],
  ['persist', ['persist'], [persist_dep], false, ['unit', 'concurrency']],
  ['actors', ['actors', 'broker', 'durable'], [durable_dep, simulated_worker_dep], true, ['unit', 'concurrency']],
  ['cluster', ['cluster'], [cluster_core_dep], false, ['unit', 'concurrency']],
  ['gateway', ['net', 'gateway', 'client', 'management'], [management_dep, client_dep], true, ['unit', 'concurrency']],
  ['node', ['node', 'cli'], [node_dep, cli_dep], true, ['unit']],
  ['simulator', ['simulator', 'scenarios'], [cluster_simulator_dep, simulated_worker_dep], true, ['unit']],
]

recorded_tests = ['[#turn_recorder_test]', '[#durable_test]', '[#lifecycle_test]', '[#history_test]', '[#timers_test]',
  '[#conversation_test]', '[#replies_test]', '[#stash_test]']
worker_tests = ['[#limited_calls_test]', '[#lifecycle_test]', '[#key_epochs_test]', '[#lease_test]', '[#failing_test]~"a service that is away*"',
  '[#sender_order_test]',
  '[#conversation_test]~[threads]~"activities wait on threads*"~"of an answer and its deadline*"',
  '[workflow]~"a crash at any fault point*"~"cancelled calls are not made*"~"thousands of*"']
two_actors_tests = {'actors': '[generated]',
  'simulator': '[scenarios],[saga-node],[saga-cluster],[saga-worker-node],[saga-worker-cluster],[workers-node],[workers-cluster],[splits],[#workflow_storm_test]'}

unit_tests = []
concurrency_tests = []
foreach row : programs
  program = row[0]
  sources = run_command(list_tests, row[1], check: true).stdout().strip().split('\n')
  shared_sources = program == 'simulator' ? simulator_sources : []
  arguments = {'dependencies': [row[2], catch2_dep], 'cpp_pch': core_pch}
  if row[3]
    arguments = {
      'dependencies': [row[2], catch2_dep, caf_dep, boost_dep, bank_dep],
      'cpp_pch': broker_pch,
    }
  endif
  simulates_much = program in ['cluster', 'simulator'] and get_option('optimization') not in ['0', 'g'] and get_option('sanitize') == 'none'
  if program == 'cluster'
    arguments += {'cpp_args': '-DPOSTHORN_SIMULATOR_COUNT=' + (simulates_much ? '250' : '8')}
  elif program == 'simulator'
    arguments += {'cpp_args': ['-DPOSTHORN_SIMULATOR_COUNT=' + (simulates_much ? '300' : '4'),
      '-DPOSTHORN_SCENARIOS="@0@"'.format(meson.current_source_dir() / 'scenarios/scenarios.json')]}
  endif
  # The code under test is optimized. The tests are compiled in half the time without, but the models of mailbox/ and the
  # cluster's simulator would then run for minutes longer.
  test_binary = executable(program + '_test', sources, shared_sources,
    include_directories: root_inc,
    override_options: ['optimization=' + (program == 'mailbox' or simulates_much ? '1' : '0')],
    kwargs: arguments)
  unit_tests += test_binary
  # For `./bootstrap.sh dev`, each file is also a program of its own, such as tests/durable-turns-stash_test.
  foreach source : is_unity ? [] : sources
    name = source.replace('.cpp', '').replace('/', '-')
    alone = {'objects': test_binary.extract_objects(source, shared_sources), 'link_language': 'cpp', 'build_by_default': false}
    executable(name, dependencies: arguments['dependencies'], kwargs: alone)
    if program == 'actors'
      executable(name + '-small', dependencies: below_cluster_deps, kwargs: alone)
    endif
  endforeach
  if 'concurrency' in row[4]
    concurrency_tests += test_binary
  endif
  runs = {program: []}
  if program == 'actors'
    # They take longest, mostly waiting, so four processes share them. A fifth repeats the tests of turns on the recorder,
    # and a sixth repeats tests in a simulated worker.
    runs = {'recorded': ['--filenames-as-tags', '~[in-process],'.join(recorded_tests) + '~[in-process]']}
    runs += {'in-worker': ['--filenames-as-tags', '~[in-process],'.join(worker_tests) + '~[in-process]']}
    foreach share : [0, 1, 2, 3]
      runs += {'actors-@0@'.format(share + 1): ['--shard-count', '4', '--shard-index', share.to_string()]}
    endforeach
  endif
  if program == 'simulator'
    # One process would come close to the time limit on a slow machine.
    runs = {}
    foreach share : [0, 1]
      runs += {'simulator-@0@'.format(share + 1): ['--shard-count', '2', '--shard-index', share.to_string()]}
    endforeach
  endif
  # These runs repeat tests with memory for two actors, so that each wake and each eviction races with something.
  if program in ['actors', 'simulator']
    runs += {program + '-two-actors': ['--filenames-as-tags', two_actors_tests[program]]}
  endif
  foreach name, selection : runs
    budget = name.endswith('-two-actors') ? {'POSTHORN_MEMORY_ACTORS_MAX': '24576'} : {}
    # The report is what bootstrap.sh counts.
    test(name, test_binary,
      args: ['--order', 'decl', selection,
        '--reporter', 'console', '--reporter', 'xml::out=' + meson.project_build_root() / 'meson-logs' / name + '.catch2.xml'],
      suite: name in ['recorded', 'in-worker'] or budget != {} ? ['unit'] : row[4],
      timeout: 600,
      is_parallel: true,
      priority: program in ['simulator', 'cluster', 'gateway'] ? 1 : 0,  # The longest start first.
      env: budget + {
        'RECORD_TURNS': name == 'recorded' ? '1' : '',
        'IN_WORKER': name == 'in-worker' ? '1' : '',
        'ASAN_OPTIONS': 'detect_stack_use_after_return=1:strict_string_checks=1',
        'UBSAN_OPTIONS': 'print_stacktrace=1:halt_on_error=1',
        'TSAN_OPTIONS': 'halt_on_error=0:second_deadlock_stack=1:suppressions='
          + meson.current_source_dir() / 'tsan.supp',
      })
  endforeach
endforeach

# `ninja unit_tests` and `ninja concurrency_tests` build the programs of a suite and no more.
if unit_tests.length() > 0
  alias_target('unit_tests', unit_tests)
endif
if concurrency_tests.length() > 0
  alias_target('concurrency_tests', concurrency_tests)
endif

subdir('ledger_node')
subdir('theatre_node')
subdir('languages')
subdir('light_driver')
subdir('traced_node')
subdir('cpp_worker')
subdir('run_service')
subdir('attempt_service')

# The end-to-end tests bring their own programs: a load driver, and the layers that cut the power and move clocks. Preloading
# mixes with no sanitizer.
if get_option('sanitize') == 'none'
  foreach folder : ['e2e', 'powercut', 'clockshift', 'stores', 'dashboard']
    if fs.exists(folder / 'meson.build')
      subdir(folder)
    endif
  endforeach
endif
