# Shovels and federation.
gateway_sources += files(
  'amqp10_converter.cpp', 'amqp10_end.cpp', 'link_client.cpp', 'link_headers.cpp', 'link_runner.cpp', 'link_service.cpp',
  'link_session.cpp', 'link_socket.cpp', 'parcel_transfer.cpp', 'plain_transfer.cpp', 'position_client.cpp')
gateway_cold_sources += files(
  'declarations.cpp', 'link_placement.cpp', 'link_spec.cpp', 'wanted_links.cpp')
