bank_example_capnp = custom_target('bank.capnp', input: 'bank.capnp', output: ['bank.capnp.c++', 'bank.capnp.h'],
  command: capnp_cpp)
bank_example_schema = static_library('bank_example_schema', bank_example_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
bank_example_deps = [posthorn_api_dep, cli11_dep, caf_dep, boost_dep,
  declare_dependency(link_with: bank_example_schema, sources: bank_example_capnp[1],
    include_directories: include_directories('.', is_system: true))]
executable('bank', 'bank.cpp', dependencies: bank_example_deps, build_by_default: get_option('tests'))
# The same with defects on demand, for tests/e2e/interop/bank.py: proof that its checker can fail.
executable('bank_with_faults', 'bank.cpp', dependencies: bank_example_deps, cpp_args: '-DBANK_FAULTS',
  override_options: 'optimization=0', build_by_default: get_option('tests'))
executable('teller', 'teller.cpp', dependencies: bank_example_deps, override_options: 'optimization=0',
  build_by_default: get_option('tests'))
