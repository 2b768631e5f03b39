executable('steady', 'steady.cpp', build_by_default: get_option('tests'), override_options: 'optimization=0',
  dependencies: [posthorn_api_dep, cli11_dep, caf_dep, boost_dep])
