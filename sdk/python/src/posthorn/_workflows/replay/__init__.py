"""Runs the code of a workflow against its history."""
