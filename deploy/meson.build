# What an installation needs besides programs: the service for systemd, a configuration to start from, manual pages, and what a
# shell needs to complete a command. `meson install --tags runtime,devel` leaves out all that has the tag `node`.
if is_product
  service_user = get_option('service_user')
  configure_file(input: 'posthorn.service.in', output: 'posthorn.service', configuration: {
      'bindir': get_option('prefix') / get_option('bindir'),
      'sysconfdir': get_option('prefix') / get_option('sysconfdir'),
      'user': service_user == '' ? 'DynamicUser=yes' : 'User=' + service_user,
    },
    install: true, install_dir: get_option('prefix') / 'lib/systemd/system', install_tag: 'node')
  install_data('posthorn.toml', install_dir: get_option('sysconfdir') / 'posthorn', install_tag: 'node')
  install_data('completion.bash', rename: 'posthorn', install_tag: 'node',
    install_dir: get_option('datadir') / 'bash-completion/completions')
  install_data('completion.zsh', rename: '_posthorn', install_tag: 'node',
    install_dir: get_option('datadir') / 'zsh/vendor-completions')
  install_data('completion.fish', rename: 'posthorn.fish', install_tag: 'node',
    install_dir: get_option('datadir') / 'fish/vendor_completions.d')
  install_symlink('posthornd.fish', pointing_to: 'posthorn.fish', install_tag: 'node',
    install_dir: get_option('datadir') / 'fish/vendor_completions.d')
  install_data('monitoring/alerts.yaml', 'monitoring/board.json', install_tag: 'node',
    install_dir: get_option('datadir') / 'posthorn/monitoring')
  install_data('kubernetes/deployment-etcd.yaml', 'kubernetes/statefulset.yaml', install_tag: 'node',
    install_dir: get_option('datadir') / 'posthorn/kubernetes')
  install_subdir('front', install_tag: 'node', install_dir: get_option('datadir') / 'posthorn')
  install_symlink('posthornd', pointing_to: 'posthorn', install_tag: 'node',
    install_dir: get_option('datadir') / 'bash-completion/completions')
  # For whoever wants to call it by the names of the tools whose words it understands: a folder to put on the PATH.
  foreach name : ['rabbitmqctl', 'rabbitmqadmin', 'rabbitmq-diagnostics', 'rabbitmq-queues', 'rabbitmq-upgrade', 'rabbitmq-plugins']
    install_symlink(name, pointing_to: '..' / '..' / '..' / get_option('bindir') / 'posthorn', install_tag: 'node',
      install_dir: get_option('prefix') / 'lib/posthorn/rabbitmq')
  endforeach
  # The manual's own words and the programs' --help, so that nothing is written twice.
  lowdown = find_program('lowdown', required: false)
  if lowdown.found()
    programs = meson.is_cross_build() ? {} : {'posthorn.1': posthorn_program, 'posthornd.8': posthornd_program}
    foreach page, source : {'posthorn.1': 'cli.md', 'posthornd.8': 'cli.md', 'posthorn.toml.5': 'configuration.md'}
      custom_target(page, input: ['manual_page.py', '../docs/reference' / source], output: page, build_by_default: true,
        command: [find_program('python3'), '@INPUT0@', lowdown, page, '@INPUT1@', '@OUTPUT@', programs.get(page, [])],
        install: true, install_tag: 'node', install_dir: get_option('mandir') / 'man' + page.split('.')[-1])
    endforeach
  endif
endif

# libposthorn: the runtime for programs of one's own, whose actors then have durable mailboxes and supervisors. CAF is
# whole inside of it, so that such a program uses the very CAF that the runtime uses, and needs no other.
if is_variable('actors_dep')
  posthorn_parts = [hot_libraries, amqp_client, client, worker_client, posthorn_api, cluster_simulator, durable_controls, actor_lines,
    access_cold, persist_cold, broker_cold, durable_cold, cluster_core_cold, cluster_cold, gateway_cold, management_api_cold, management_cold,
    mailbox_schema, persist_schema, lease_schema, cluster_messages, link_actor_schema, mqtt_schema, management_schema,
    posthorn_run, node, node_base, test_server]
  header_folders = ['base', 'mailbox', 'access', 'persist', 'actors', 'net', 'broker', 'durable', 'cluster', 'gateway', 'client', 'management',
    'posthorn']
  posthorn_schemas = meson.project_source_root()
  foreach folder : header_folders
    header_folders += meson.project_build_root() + ':' + folder
  endforeach
  public_requires = ['capnp', 'capnp-json']
  if caf_bundled
    # Global: where Posthorn is itself a subproject, the two stand side by side.
    caf_source = meson.global_source_root() / 'subprojects/actor-framework-0.18.7/libcaf_core'
    caf_build = meson.global_build_root() / 'subprojects/actor-framework-0.18.7/__CMake_build/libcaf_core'
    header_folders += [caf_source + ':caf', caf_build + ':caf']
  else
    public_requires += 'caf_core'
  endif
  posthorn_library = shared_library('posthorn',
    link_whole: posthorn_parts,
    dependencies: [resolver_dep, capnp_dep, capnp_json_dep, lmdb_dep, openssl_dep, sodium_dep, re2_dep, compression_deps, threads_dep,
      cctz_dep, cjose_dep, ldap_deps, toml_dep, spdlog_dep, backtrace_dep, caf_dep.partial_dependency(compile_args: true)],
    link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'libposthorn.map',
    link_depends: 'libposthorn.map',
    version: meson.project_version(),
    soversion: '0',
    install: true)
  pkgconfig.generate(posthorn_library,
    name: 'posthorn',
    description: 'Actors with durable mailboxes and supervisors, and CAF that carries them',
    subdirs: 'posthorn',
    requires: public_requires,
    # As headers of the system: whoever asks for warnings wants those of his own code, not CAF's. The standard is a variable,
    # because a flag would overrule a later one that a project has chosen.
    extra_cflags: '-isystem${includedir}/posthorn',
    variables: {'schemas': '${includedir}/posthorn', 'CXXFLAGS': '-std=c++20'})

  # The same for CMake, beside it.
  cmake_folder = get_option('libdir') / 'cmake/posthorn'
  cmake_prefix = get_option('prefix')
  if not fs.is_absolute(cmake_folder)
    cmake_prefix = '${CMAKE_CURRENT_LIST_DIR}'
    foreach part : cmake_folder.split('/')
      cmake_prefix = cmake_prefix / '..'
    endforeach
  endif
  cmake_values = {
    'prefix': cmake_prefix,
    'include_folder': '${_posthorn_prefix}' / get_option('includedir') / 'posthorn',
    'boost_version': boost_version_min,
    'caf_bundled': caf_bundled ? 'TRUE' : 'FALSE',
    'version': meson.project_version(),
    'major': meson.project_version().split('.')[0],
  }
  foreach name : ['posthorn-config.cmake', 'posthorn-config-version.cmake']
    configure_file(input: meson.project_source_root() / 'cmake' / name + '.in', output: name,
      configuration: cmake_values, install: true, install_dir: cmake_folder, install_tag: 'devel')
  endforeach
  meson.add_install_script('install_headers.py', get_option('includedir'), meson.project_source_root(), header_folders,
    install_tag: 'devel')
  meson.add_install_script('split_debug.py', get_option('bindir'), get_option('libdir'), install_tag: 'debug')
endif
