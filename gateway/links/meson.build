# Shovels and federation.
link_service = static_library('link_service',
  'declarations.cpp', 'link_client.cpp', 'link_headers.cpp', 'link_session.cpp', 'link_spec.cpp', 'parcel_transfer.cpp',
  'plain_transfer.cpp', 'position_client.cpp', 'wanted_links.cpp',
  'link_placement.cpp', 'link_runner.cpp', 'link_service.cpp', 'link_socket.cpp', 'amqp10_converter.cpp', 'amqp10_end.cpp',
  include_directories: root_inc, dependencies: [gateway_core_dep, amqp10_codec_dep])
link_service_dep = declare_dependency(link_with: link_service, dependencies: [gateway_core_dep, amqp10_codec_dep])
gateway_libraries += link_service
