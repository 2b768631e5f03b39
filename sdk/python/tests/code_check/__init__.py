"""The check of a workflow's code at the start."""
