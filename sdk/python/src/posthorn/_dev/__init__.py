"""The command `dev` runs a node and a worker, and restarts the worker when one of its files changes."""
