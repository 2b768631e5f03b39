"""Runs the tasks that the node sends for a run."""
