# Posthorn's build. The folders are entered from the lowest layer up, so that a lower layer cannot name a
# higher one: it does not exist yet.
#
# A folder's meson.build defines `<folder>_dep`, and uses from here
#
#   root_inc        every #include is written from the root of the tree: "mailbox/message/envelope.hpp"
#   capnp_cpp       the command of a custom_target that compiles a schema, see below
#   warnings_off    override_options for generated code
#   hot_code        override_options for the paths of messages and turns
#   cold_code       override_options for code that runs once per request or less. -Dquick=true does not optimize it.
#                   A layer that has both kinds has two libraries, `NAME` and `NAME_cold`.
#   core_pch, json_pch, caf_pch, broker_pch, command_pch
#                   what a target's sources read first, compiled once: cpp_pch: core_pch. Each says what it is for. A path
#                   as seen from a folder of the top level; one level deeper it is '../' + core_pch.
#   small_pch       the same for a target of one or two units: cpp_pch: small_pch['core']. A unity build leaves it out.
#   capnp_dep, capnp_json_dep, lmdb_dep, xxhash_dep, boost_dep, threads_dep, caf_dep, cli11_dep, toml_dep, spdlog_dep, openssl_dep
#
# A schema becomes C++ like this, and is included as "mailbox/envelope.capnp.h":
#
#   envelope_capnp = custom_target('envelope.capnp', input: 'envelope.capnp',
#     output: ['envelope.capnp.c++', 'envelope.capnp.h'], command: capnp_cpp)
#   mailbox_schema = static_library('mailbox_schema', envelope_capnp, include_directories: root_inc,
#     dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
#   mailbox_schema_dep = declare_dependency(link_with: mailbox_schema, sources: envelope_capnp[1],
#     include_directories: root_inc, dependencies: capnp_dep)
project('posthorn', 'cpp',
  version: '0.5.0',
  license: 'BSD-3-Clause',
  meson_version: '>= 1.0.0',
  default_options: [
    'cpp_std=c++20',
    'warning_level=3',
    'werror=true',
    'buildtype=debugoptimized',
    'unity=on',
    'unity_size=30',
  ])

fs = import('fs')
pkgconfig = import('pkgconfig')
cpp = meson.get_compiler('cpp')
fuzz = get_option('fuzz')

# Meson ignores a subproject's defaults for unity, so each target has to ask for it. The project's user cannot fix our warnings.
subproject_options = meson.is_subproject() ? ['unity=on', 'werror=false'] : []
is_unity = meson.is_subproject() or get_option('unity') == 'on'

add_project_arguments('-Wconversion', '-Wshadow', language: 'cpp')
if is_unity
  # Files that are compiled as one see each other's names, which shadow nothing. clang-tidy looks at each file alone.
  add_project_arguments('-Wno-shadow', language: 'cpp')
else
  # CI lints only changed files, so it misses a name in an unchanged file that a changed header now shadows.
  add_project_arguments('-Wno-error=shadow', language: 'cpp')
endif
if cpp.get_id() == 'gcc'
  # CI enforces only the warnings of clang 14, so those of gcc must not stop a user's build.
  add_project_arguments('-Wno-error', language: 'cpp')
  if cpp.version().version_compare('< 13') and get_option('tests') and not meson.is_subproject()
    error('g++ 12 miscompiles the workflows of the tests and examples. Set CXX=clang++, or pass -Dtests=false.')
  endif
endif
root_inc = include_directories('.')
# For what includes base/version.hpp.
version_args = ['-DPOSTHORN_VERSION="' + meson.project_version() + '"']
warnings_off = subproject_options + ['warning_level=0', 'werror=false']
is_quick = get_option('quick')
hot_code = subproject_options
cold_code = subproject_options
if meson.is_subproject() or get_option('unity_size') == 30
  # These replace the default size. No library then ends in a small unit, and each unit spends 6 s on headers.
  hot_code += 'unity_size=35'
  cold_code += 'unity_size=50'
endif
if is_quick
  # A unit then compiles in less than half the time.
  cold_code += 'optimization=0'
endif

if get_option('debug')
  # Functions and lines are all that a back trace or a report needs, and a quarter faster to build than all that a debugger
  # can use, which -Dcpp_args=-g brings back.
  add_project_arguments('-g1', language: 'cpp')
endif
if cpp.get_id() == 'clang'
  if cpp.version().version_compare('>= 15')
    # Each has warnings that the one before did not know.
    add_project_arguments('-Wno-error', language: 'cpp')
  endif
  # Two builds of one precompiled header are then the same for ccache.
  add_project_arguments('-Xclang', '-fno-pch-timestamp', language: 'cpp')
  if get_option('b_pch')
    # The templates that a precompiled header needs are then instantiated once, there.
    add_project_arguments('-fpch-instantiate-templates', language: 'cpp')
  endif
endif

# Sanitizers for our own code. AddressSanitizer and UndefinedBehaviorSanitizer need no help from dependencies, so CAF
# is then the same code as in a normal build, and comes out of ccache. ThreadSanitizer sees false alarms unless CAF is
# instrumented too.
sanitizer = {
  'none': [],
  'address': ['-fsanitize=address,undefined', '-fno-sanitize-recover=undefined', '-fno-omit-frame-pointer'],
  'thread': ['-fsanitize=thread', '-fno-omit-frame-pointer'],
}[get_option('sanitize')]
add_project_arguments(sanitizer, language: 'cpp')
add_project_link_arguments(sanitizer, language: 'cpp')

profile = get_option('profile')
if profile != '' and cpp.get_id() != 'clang'
  error('-Dprofile needs clang')
elif profile == 'record'
  # These counters refer to the source, so an unoptimized build can record them.
  add_project_arguments('-fprofile-instr-generate', language: 'cpp')
  add_project_link_arguments('-fprofile-instr-generate', language: 'cpp')
elif profile != ''
  if not fs.is_absolute(profile) or not fs.is_file(profile)
    error('-Dprofile is "record" or the absolute path of a file, but not ' + profile)
  endif
  # A profile lacks the code that did not run, and several programs have a function of the same name.
  add_project_arguments('-fprofile-instr-use=' + profile, '-Wno-profile-instr-unprofiled', '-Wno-profile-instr-out-of-date',
    language: 'cpp')
endif

if fuzz
  # Fuzzers need clang, and the pure parts are all that they reach: CAF, the store and the node are left out below.
  if cpp.get_id() != 'clang'
    error('-Dfuzz=true needs clang: CXX=clang++ meson setup -Dfuzz=true build-fuzz')
  endif
  # Instrumented code takes much longer to compile at -O2.
  add_project_arguments('-O1', '-fsanitize=fuzzer-no-link', '-fno-sanitize-recover=all', language: 'cpp')
endif

# Cap'n Proto's compiler finds its C++ plugin on the PATH.
capnp = find_program('capnp')
find_program('capnpc-c++')
capnp_cpp = [capnp, 'compile', '-oc++:@OUTDIR@', '--src-prefix=@CURRENT_SOURCE_DIR@',
  '--import-path=' + meson.current_source_dir(), '@INPUT@']

# Relative, so that ccache knows them again in another checkout.
core_pch = '../pch/core_pch.hpp'
json_pch = '../pch/json_pch.hpp'
command_pch = '../pch/command_pch.hpp'
caf_pch = '../pch/caf_pch.hpp'
broker_pch = '../pch/broker_pch.hpp'
# Precompiling broker_pch.hpp takes 12 s, and saves 6 s in each unit.
small_pch = {}
foreach name : ['core', 'json', 'command', 'caf', 'broker']
  small_pch += {name: is_unity ? [] : get_variable(name + '_pch')}
endforeach

threads_dep = dependency('threads')
boost_version_min = '1.81'
boost_dep = dependency('boost', version: '>= ' + boost_version_min, include_type: 'system')
capnp_dep = dependency('capnp', include_type: 'system')
capnp_json_dep = dependency('capnp-json', include_type: 'system')
xxhash_dep = dependency('libxxhash').partial_dependency(includes: true, compile_args: true).as_system('system')

subdir('base')
subdir('mailbox')

if fuzz
  subdir('gateway/amqp091')
  subdir('gateway/mqtt')
  subdir('gateway/stomp')
  subdir('gateway/kafka')
  subdir('gateway/amqp10')
  subdir('gateway/zmtp')
  subdir('tests/fuzz')
  subdir_done()
endif

lmdb_dep = dependency('lmdb', include_type: 'system')
openssl_dep = dependency('openssl', include_type: 'system')
cli11_dep = dependency('CLI11', include_type: 'system')
toml_dep = dependency('tomlplusplus', include_type: 'system')
spdlog_dep = dependency('spdlog', include_type: 'system')

# CAF from the system when it is new enough; else it is built in the tree, once, in two to four CPU minutes.
caf_dep = dependency('caf_core', version: '>= 0.18.7', method: 'pkg-config', required: false,
  include_type: 'system')
caf_bundled = not caf_dep.found()
if caf_bundled
  cmake = import('cmake')
  caf_options = cmake.subproject_options()
  caf_options.add_cmake_defines({
    'BUILD_SHARED_LIBS': false,
    'CMAKE_POSITION_INDEPENDENT_CODE': true,
    'CAF_ENABLE_IO_MODULE': false,
    'CAF_ENABLE_OPENSSL_MODULE': false,
    'CAF_ENABLE_EXAMPLES': false,
    'CAF_ENABLE_TESTING': false,
    'CAF_ENABLE_TOOLS': false,
  })
  caf_options.set_override_option('cpp_std', 'c++17')
  caf_options.set_override_option('warning_level', '0')
  caf_options.set_override_option('werror', 'false')
  is_for_debugging = get_option('optimization') == '0' and get_option('sanitize') == 'none'
  caf_options.set_override_option('optimization', is_for_debugging ? '0' : '2')
  # Its functions have names in a back trace all the same, and it takes a fifth less time.
  caf_options.set_override_option('debug', 'false')
  caf_options.append_compile_args('cpp', '-w')
  # In a third of the time. Other numbers than 7, 14 and 28 bring two files together that name the same thing.
  caf_options.set_override_option('unity', 'on')
  caf_options.set_override_option('unity_size', '28')
  if cpp.get_id() == 'gcc' and cpp.version().version_compare('>= 13')
    # CAF relied on other headers for it; those of gcc 13 no longer bring it.
    caf_options.append_compile_args('cpp', '-include', 'cstdint')
  endif
  if get_option('sanitize') == 'thread'
    caf_options.append_compile_args('cpp', sanitizer)
  endif
  caf_options.set_install(false)
  caf_project = cmake.subproject('caf', options: caf_options)
  caf_core = caf_project.target('libcaf_core')
  caf_dep = declare_dependency(
    dependencies: [
      # Without CAF's own warning flags, which would change ours.
      caf_project.dependency('libcaf_core').partial_dependency(includes: true, links: true).as_system('system'),
      threads_dep,
    ])
endif

# The layers, from the bottom up. A project that has this one as a subproject wants the library alone.
is_product = not meson.is_subproject()
layers = ['access', 'persist', 'actors', 'net', 'broker', 'durable', 'cluster', 'dashboard', 'gateway', 'client', 'management', 'node',
  'posthorn']
layers += is_product ? ['cli', 'deploy', 'bench', 'examples'] : ['deploy']
foreach layer : layers
  subdir(layer)
endforeach

if get_option('tests') and not meson.is_subproject()
  subdir('tests')
endif

# For a project that has this one as a subproject: dependency('posthorn'), and a generator for its own schemas. An installed
# Posthorn gives the same dependency, with the same variable; docs/internals/building.md has both.
posthorn_dep = declare_dependency(dependencies: [posthorn_api_dep.as_system('system'), caf_dep, boost_dep],
  link_with: [posthorn_run, cluster_simulator], variables: {'schemas': posthorn_schemas})
meson.override_dependency('posthorn', posthorn_dep)
posthorn_capnp = generator(capnp, output: ['@PLAINNAME@.c++', '@PLAINNAME@.h'], arguments: ['compile',
  '-oc++:@BUILD_DIR@', '--src-prefix=@CURRENT_SOURCE_DIR@', '--import-path=' + posthorn_schemas, '@INPUT@'])

# ninja -C build docs: the documentation of the library's interface, in build/api/html.
if find_program('doxygen', required: false).found()
  run_target('docs', command: [files('docs/doxygen/make.sh'), meson.project_build_root() / 'api'])
endif
