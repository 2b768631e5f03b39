# What every layer uses: results, containers, text, JSON, and the limits of the process.
sodium_dep = dependency('libsodium', include_type: 'system')
# A library, because Boost.URL has no header-only form after 1.81.
boost_url_dep = dependency('boost', modules: ['url'], version: '>= ' + boost_version_min, include_type: 'system')

# gcc's libbacktrace gives a crash report its names and lines. Without it, a report has only exported names and offsets.
backtrace_dep = cpp.find_library('backtrace', required: false)
backtrace_args = []
if backtrace_dep.found()
  # clang finds gcc's library, but does not search the folder of its header.
  backtrace_header = run_command(cpp.cmd_array(), '-print-file-name=include/backtrace.h', check: false).stdout().strip()
  if not fs.is_absolute(backtrace_header)
    backtrace_header = 'backtrace.h'
  endif
  if cpp.has_header(backtrace_header)
    backtrace_args += '-DPOSTHORN_BACKTRACE_HEADER="' + backtrace_header + '"'
  endif
endif

base = static_library('base',
  'allocator.cpp', 'answer_field.cpp', 'crash_report.cpp', 'error_info.cpp', 'exception_text.cpp', 'hook.cpp',
  'base64.cpp', 'closest_word.cpp', 'control_groups.cpp', 'cron_schedule.cpp', 'downtime.cpp', 'json.cpp', 'json_members.cpp', 'json_numbers.cpp', 'json_arena.cpp', 'json_parse.cpp', 'json_text.cpp',
  'json_writing.cpp', 'memory.cpp', 'processors.cpp', 'program_hash.cpp', 'quantity.cpp', 'readable_text.cpp', 'result.cpp', 'saved_text.cpp',
  'password_text.cpp', 'pem_file.cpp', 'secret_file.cpp', 'typed_text.cpp', 'url.cpp', 'utf8.cpp',
  'cipher.cpp', 'key_ring.cpp', 'key_sources.cpp', 'master_keys.cpp', 'secret.cpp', 'secret_key.cpp', 'wrapped_key.cpp',
  'type_trailer.cpp',
  include_directories: root_inc, dependencies: [boost_dep, boost_url_dep, sodium_dep, capnp_dep, backtrace_dep],
  cpp_args: backtrace_args, override_options: hot_code)
base_dep = declare_dependency(link_with: base, include_directories: root_inc,
  dependencies: [boost_dep, boost_url_dep.partial_dependency(link_args: true, links: true), sodium_dep])
