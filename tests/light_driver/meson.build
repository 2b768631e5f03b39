# A light client that does what tests/e2e/cluster/messaging/cluster_light_client.py tells it. Its messages are those of examples/bank.
executable('light_driver', 'main.cpp', dependencies: bank_example_deps, override_options: 'optimization=0')
