subdir('actors')
subdir('micro')

rdkafka_dep = dependency('rdkafka', method: 'pkg-config', required: false, include_type: 'system')
if rdkafka_dep.found()
  executable('kafka_load', 'kafka_load.cpp', build_by_default: false, dependencies: rdkafka_dep)
endif
